package api

import (
	"context"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/registry"
)

// deadlineOf returns the deadline that a worker applies to an execution. c is its claim, or nil. If the
// handler's registration or the pauses cannot be read, it is the deadline without them.
func (srv *Server) deadlineOf(ctx context.Context, s execution.Stored, c *claim.Claim) time.Time {
	e := s.Execution
	schedule := orchestrator.ScheduleOf(e)
	if e.Status != execution.Running && e.Status != execution.Failed {
		return schedule.DeadlineOf(c, e.EndedAt)
	}
	states, _ := srv.cachedTypeStates(ctx)
	if pause := states.Pause(e.Type); e.Status == execution.Running || pause.At.Before(e.EndedAt) && !pause.Paused {
		schedule.Pause = pause
	}
	if srv.Workers.Fleet != nil {
		fleet, _ := srv.fleetCache.get("", workersTTL, func() (registry.Fleet, error) { return srv.Workers.Fleet(ctx) })
		schedule.Length = fleet.Deadline(srv.Queue, e.Type)
	}
	return schedule.DeadlineOf(c, orchestrator.StoreTime(s))
}
