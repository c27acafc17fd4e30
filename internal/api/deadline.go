package api

import (
	"context"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/registry"
	"oneeffect/internal/typestate"
)

// deadlineOf returns the deadline that a worker applies to an execution. c is its claim, or nil. If the
// pauses cannot be read, it is the deadline without them.
func (srv *Server) deadlineOf(ctx context.Context, s execution.Stored, c *claim.Claim) time.Time {
	var fleet registry.Fleet
	var states typestate.States
	if status := s.Execution.Status; status == execution.Running || status == execution.Failed {
		states, _ = srv.cachedTypeStates(ctx)
		fleet = srv.readFleet(ctx)
	}
	return srv.Orchestrator.ScheduleOf(s.Execution, fleet, states).DeadlineOf(c, orchestrator.StoreTime(s))
}

// firstDeadline is deadlineOf for a new execution. It reads nothing, so that a task costs no more for it.
func (srv *Server) firstDeadline(s execution.Stored) time.Time {
	return srv.Orchestrator.ScheduleOf(s.Execution, srv.fleetCache.last(""), typestate.States{}).DeadlineOf(nil, orchestrator.StoreTime(s))
}

// readFleet returns the workers' registrations, or the last known ones if they cannot be read.
func (srv *Server) readFleet(ctx context.Context) registry.Fleet {
	if read := srv.Orchestrator.Fleet; read != nil {
		// The relay and the reconciler report a Cosmos DB outage.
		_, _ = srv.fleetCache.get("", workersTTL, func() (registry.Fleet, error) { return read(ctx) })
	}
	return srv.fleetCache.last("")
}

// fleetPeriod, with the time of a read, lets firstDeadline know of a changed handler within a minute.
const fleetPeriod = 59 * time.Second

// WatchFleet reads the registrations for the deadlines of new executions, until ctx is cancelled.
func (srv *Server) WatchFleet(ctx context.Context) error {
	for ctx.Err() == nil {
		srv.readFleet(ctx)
		_ = message.Pause(ctx, fleetPeriod) // the loop checks ctx
	}
	return nil
}
