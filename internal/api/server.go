package api

import (
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/typestate"
)

// Options are the dependencies and limits of a Server.
type Options struct {
	Views Views
	Types TypeStore

	FollowPeriod time.Duration // the interval between reads of the change feed
	FollowWindow time.Duration // the most history that the index loads at startup
	MessageTTL   time.Duration // of the task queue, for warnings about paused types

	MaxRequestBytes int // 0: DefaultRequestBytes
	MaxWaiters      int // 0: DefaultWaiters

	// Missing names a queue or container that does not exist, for readiness. It may be nil.
	Missing func() error
}

// Server is the HTTP API of one orchestrator.
type Server struct {
	Options
	Orchestrator *orchestrator.Orchestrator

	// Changed receives the executions that the change feed reports. An empty page means that
	// the index was reloaded, so any may have changed. It must not block, and may be nil.
	Changed func(page []execution.Summary)

	// Watched reports whether Changed has subscribers, in which case the change feed does
	// not back off. It may be nil.
	Watched func() bool

	index      index
	requests   requestBudget
	waiters    waiters
	rowDetails cache[RowDetails]
	olderRows  cache[[]Row]
	expiries   cache[[]Expiry]
	typeCache  cache[typestate.States]
}

// New returns the API of o. It sets o.Wake, so call it before o is used.
func New(o *orchestrator.Orchestrator, options Options) *Server {
	s := &Server{Options: options, Orchestrator: o}
	o.Wake = s.waiters.wake
	return s
}
