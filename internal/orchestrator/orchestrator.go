package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Orchestrator stores executions, sends their tasks and records their results. Package orchestratorsvc sets its
// dependencies and settings.
type Orchestrator struct {
	Store execution.Store
	Send  func(ctx context.Context, m message.Message) error // sends to the task queue

	SendTimeout time.Duration // the timeout of one dispatch, including its Cosmos DB requests; T_send in package constraints
	RelayAge    time.Duration // the age at which the relay sends an outbox entry that its creator has not sent
	RelayPeriod time.Duration
	MaxMessage  int // the largest task message that the queue accepts, in bytes

	Claims          *claim.Manager   // must have the same policy as the workers
	DeadLetters     deadletter.Queue // the task queue's dead-letter queue
	ReconcileAge    time.Duration    // the reconciler checks executions that have run for longer than this (orchestrator/E5)
	ReconcilePeriod time.Duration
	ReconcileRU     int // request units per second; 0: DefaultReconcileRU

	// TypeStates reports the task types that are paused, or whose tasks workers are postponing. It may be nil.
	TypeStates func(context.Context) (typestate.States, error)
	// Fleet returns the registered workers, from which the orchestrator learns the deadlines of the handlers for
	// Queue. It may be nil.
	Fleet func(context.Context) (registry.Fleet, error)
	Queue string // the task queue

	// An erase removes messages through these fields, which may be unset.
	Timers     delivery.Unscheduler
	Events     string             // the subscription of the task events; requires the other two
	DeadEvents deadletter.Queue   // its dead letters
	Bookmarks  delivery.Bookmarks // lets a repeated erase continue
	sweeps     deadletter.Sweeps

	// Attached returns an error while the orchestrator cannot receive task events, which indicates a Service Bus
	// outage. The function may be nil.
	Attached func(context.Context) error

	Log      *slog.Logger
	Counters Counters // zero: nothing is counted

	ReplaySettle time.Duration // the least time between an unknown outcome and its replay

	SendLater func(ctx context.Context, m message.Message, at time.Time) error // schedules a task

	// Pace blocks until bulk or background work may use this many Service Bus throttling credits. It may be nil.
	Pace func(ctx context.Context, credits int) error

	// Wake is called with the ID of an execution that an event or an operator may have
	// finished. It must not block, and may be nil.
	Wake func(id string)

	publish     func(context.Context, message.Message) error // set by Notify
	notices     chan queuedNotice                            // set by Notify
	sendFailing atomic.Bool                                  // the last send timed out

	seen     seen
	marks    ownMarks
	clearing clearing
}

func (o *Orchestrator) wake(id string) {
	if o.Wake != nil {
		o.Wake(id)
	}
}

func (o *Orchestrator) pace(ctx context.Context, credits int) error {
	if o.Pace == nil {
		return nil
	}
	return o.Pace(ctx, credits)
}

// forever is an age that no document reaches.
const forever = 100 * 365 * 24 * time.Hour

// maxConflicts limits the attempts of one conditional write.
const maxConflicts = 8

// needsRead reports whether reading the execution can resolve a write's error: another
// process wrote first, the response was lost, or the execution may not exist.
func needsRead(err error) bool {
	return errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrUnknown) || errors.Is(err, message.ErrNotFound)
}

// errNotReplicated is returned for a 404 that may come from a lagging Cosmos DB replica. Only a 404 from the primary
// replica proves that an execution does not exist.
var errNotReplicated = fmt.Errorf("%w: the execution does not exist or has not replicated yet", message.ErrTransient)

const (
	dispatchConcurrency = 64 // concurrent sends for one page of the outbox, or one fan-out
	readConcurrency     = 16 // concurrent Cosmos DB operations of one command
)

// readOnce returns a function that calls read once and gives every caller that result.
// Concurrent callers wait on a channel. With sync.OnceValues they would wait on a mutex,
// which stops the virtual time that read needs under testing/synctest.
func readOnce[T any](read func() (T, error)) func() (T, error) {
	var (
		lock  = make(chan struct{}, 1)
		done  bool
		value T
		err   error
	)
	return func() (T, error) {
		lock <- struct{}{}
		defer func() { <-lock }()
		if !done {
			value, err = read()
			done = true
		}
		return value, err
	}
}
