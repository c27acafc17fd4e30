package catalog

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// deadlineOf returns the deadline that a worker applies to an execution. c is its claim, or nil. A pause of the
// task type can extend the deadline. If the pauses cannot be read, they are ignored.
func (cat *Catalog) deadlineOf(ctx context.Context, s execution.Stored, c *claim.Claim) time.Time {
	var fleet registry.Fleet
	var states typestate.States
	if status := s.Execution.Status; status == execution.Running || status == execution.Failed {
		states, _ = cat.cachedTypeStates(ctx)
		fleet = cat.readFleet(ctx)
	}
	return cat.Orchestrator.DeadlinesOf(s.Execution, fleet, states).DeadlineOf(c, orchestrator.StoreTime(s))
}

// firstDeadline returns the deadline of a new execution. It uses only the cached worker registrations, so that a
// submission costs no extra read.
func (cat *Catalog) firstDeadline(s execution.Stored) time.Time {
	return cat.Orchestrator.DeadlinesOf(s.Execution, cat.fleetCache.last(""), typestate.States{}).DeadlineOf(nil, orchestrator.StoreTime(s))
}

// readFleet returns the workers' registrations, or the last known ones if they cannot be read.
func (cat *Catalog) readFleet(ctx context.Context) registry.Fleet {
	if read := cat.Orchestrator.Fleet; read != nil {
		// The error is ignored, because the relay and the reconciler already log a Cosmos DB outage.
		_, _ = cat.fleetCache.get("", workersTTL, func() (registry.Fleet, error) { return read(ctx) })
	}
	return cat.fleetCache.last("")
}

// fleetPeriod is the pause between two reads of the worker registrations, which contain each handler's deadline.
// It leaves a second for the read, so that new executions show a changed deadline within a minute.
const fleetPeriod = 59 * time.Second

// WatchFleet refreshes the cached worker registrations until ctx is cancelled. The deadline that is shown for a
// new execution comes from them.
func (cat *Catalog) WatchFleet(ctx context.Context) error {
	for ctx.Err() == nil {
		cat.readFleet(ctx)
		_ = message.Pause(ctx, fleetPeriod) // the loop checks ctx
	}
	return nil
}
