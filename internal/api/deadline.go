package api

import (
	"context"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/registry"
	"oneeffect/internal/typestate"
)

// deadlineOf returns the deadline that a worker applies to an execution. c is its claim, or nil. If the
// handler's registration or the pauses cannot be read, it is the deadline without them.
func (srv *Server) deadlineOf(ctx context.Context, s execution.Stored, c *claim.Claim) time.Time {
	var fleet registry.Fleet
	var states typestate.States
	o := srv.Orchestrator
	if status := s.Execution.Status; status == execution.Running || status == execution.Failed {
		states, _ = srv.cachedTypeStates(ctx)
		if o.Fleet != nil {
			fleet, _ = srv.fleetCache.get("", workersTTL, func() (registry.Fleet, error) { return o.Fleet(ctx) })
		}
	}
	return o.ScheduleOf(s.Execution, fleet, states).DeadlineOf(c, orchestrator.StoreTime(s))
}
