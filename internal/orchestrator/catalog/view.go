package catalog

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
)

// readConcurrency limits the parallel Cosmos DB operations of one request.
const readConcurrency = 16

// storedView returns the view of an execution from its own record alone, without reading its claim.
func storedView(s execution.Stored) tasks.Task {
	e := s.Execution
	// Hide these internal fields from the response. They only influence its warnings and advice.
	e.KeyFromValues, e.ResolvingRun = false, 0
	v := tasks.Task{Execution: e, ETag: string(s.Version()), Discarded: e.Discarded()}
	for _, r := range e.Repairs {
		v.Repairs = append(v.Repairs, wire.Repair{Run: r.Run, At: r.At, By: r.By, Reason: r.Reason, Before: []byte(r.Before), After: []byte(r.After)})
	}
	if e.Result != nil {
		v.Result, v.Effect = &tasks.ResultView{Result: *e.Result}, journal.EffectApplied
		v.Warn(e.Result.Warning)
	}
	if e.Status == execution.Running && e.RunAt.After(orchestrator.StoreTime(s)) {
		v.Waiting = scheduledFor(e.RunAt)
	}
	return v
}

// Describe returns an execution together with the details from its claim. After an error it returns the view without
// those details.
func (cat *Catalog) Describe(ctx context.Context, s execution.Stored) (tasks.Task, error) {
	v, e, now := storedView(s), s.Execution, orchestrator.StoreTime(s)
	if len(e.Children) > 0 {
		return cat.parentView(ctx, v)
	}
	stored, err := cat.claimWithResult(ctx, e, now)
	if err != nil {
		return v, err
	}
	var c *claim.Claim
	if stored != nil {
		c = &stored.Claim
		v.AddClaim(c)
	}
	setEffect(&v, orchestrator.EffectOf(e, c))
	v.Deadline = cat.deadlineOf(ctx, s, c)
	switch e.Status {
	case execution.Running:
		justReopened := e.Run > 1 && len(e.History) > 0 && now.Sub(e.History[len(e.History)-1].At) < pickUpTime
		v.Waiting = cat.waitingFor(ctx, execution.Summary{Summary: wire.Summary{Type: e.Type, Run: e.Run, RunAt: e.RunAt}}, stored, now, justReopened)
	case execution.Completed:
		if c == nil || c.Result == nil {
			v.Warn("the result value is unavailable: the claim has expired or is not readable yet")
		}
	case execution.Failed:
		r, err := cat.Orchestrator.ReplayRecord(ctx, e, c, now)
		if err != nil {
			return v, err
		}
		v.Replay = r.Advice()
	}
	warnOfRepair(&v, e, c)
	return v, nil
}

// warnOfRepair adds the warnings that an operator needs before and after replacing an execution's payload.
func warnOfRepair(v *tasks.Task, e execution.Execution, c *claim.Claim) {
	allowed := v.Replay != nil && v.Replay.RepairAllowed
	if e.KeyFromValues && (allowed || len(e.Repairs) > 0) {
		v.Warn("this task is a row of a file, identified by its values: after a repair, leave that row unchanged or delete it, because a corrected row would run as a second task")
	}
	if e.Status == execution.Running {
		v.WarnOfWithheld(c)
	}
}

// Just after a completion, a lagging Cosmos DB replica may return the claim without its result, because this
// process does not have the worker's session token. These constants limit the retries of that read.
const (
	replicaLag     = 10 * time.Second
	replicaRetries = 4
)

var replicaBackoff = backoff.Policy{Min: 25 * time.Millisecond, Max: 200 * time.Millisecond}

// claimWithResult reads an execution's claim. If the execution has just completed, a lagging replica may return the
// claim without its result, so the read is retried.
func (cat *Catalog) claimWithResult(ctx context.Context, e execution.Execution, now time.Time) (*claim.Stored, error) {
	justCompleted := e.Status == execution.Completed && now.Sub(e.EndedAt) < replicaLag
	for retries := 0; ; retries++ {
		c, err := cat.Orchestrator.StoredClaim(ctx, e.ExecutionID)
		if err != nil || !justCompleted || c != nil && c.Claim.Result != nil || retries == replicaRetries {
			return c, err
		}
		if err := message.Pause(ctx, replicaBackoff.Delay(retries)); err != nil {
			return nil, err
		}
	}
}

// parentView sets the effect of a fan-out's failed or cancelled parent, by combining the effects of its children.
func (cat *Catalog) parentView(ctx context.Context, v tasks.Task) (tasks.Task, error) {
	if v.Status != execution.Failed && v.Status != execution.Cancelled {
		return v, nil
	}
	effect, err := cat.Orchestrator.EffectOfChildren(ctx, v.Execution)
	if err == nil {
		setEffect(&v, effect)
	}
	return v, err
}

// setEffect sets the view's effect, and copies it to the failure's outcome. "applied" is not copied, because it is
// not a valid outcome of a failure.
func setEffect(v *tasks.Task, effect string) {
	if v.Effect = effect; v.Failure != nil && effect != journal.EffectApplied {
		v.Failure = new(*v.Failure)
		v.Failure.Outcome = effect
	}
}

func scheduledFor(runAt time.Time) *wire.Cause {
	return &wire.Cause{Reason: tasks.WaitScheduled, Until: runAt}
}

// waitingFor returns why a running execution waits, or nil if a worker has its task.
func (cat *Catalog) waitingFor(ctx context.Context, e execution.Summary, stored *claim.Stored, now time.Time, justReopened bool) *wire.Cause {
	waiting := &wire.Cause{Reason: tasks.WaitQueued, Description: "no worker has started the task yet"}
	// No worker has seen the task. Its claim may exist nevertheless, because a signal can create it.
	if stored == nil || stored.Claim.Fence == 0 && stored.Claim.Waiting == nil {
		if e.RunAt.After(now) {
			return scheduledFor(e.RunAt)
		}
	} else if c := &stored.Claim; c.Run >= e.Run {
		switch recorded := c.WaitingFor(); {
		case recorded != nil && tasks.IsSuspension(recorded.Reason):
			if waiting = tasks.Suspension(c, now); waiting.Reason != tasks.WaitQueued {
				return waiting // the workflow is not due yet, so no pause or circuit breaker is delaying it
			}
		case recorded != nil:
			waiting = &wire.Cause{Reason: recorded.Reason, Description: recorded.Description, Until: c.NotBefore}
			if recorded.Reason == claim.WaitNoHandler && cat.readFleet(ctx).Serves(cat.Orchestrator.Queue, e.Type) {
				waiting.Description = "a live worker has the handler now, and receives the task after its current backoff"
			}
		case c.Status == claim.StatusInProgress && stored.Age > time.Duration(c.LeaseSeconds)*time.Second:
			waiting.Description = "the worker's lease has expired, and no other worker has taken over yet"
		default:
			return nil
		}
	}
	return cat.blockedByType(ctx, e.Type, waiting, justReopened)
}

// AfterChange returns the API's representation of an execution that an operator has just changed. The change has
// succeeded, so a failure to read the claim only adds a warning.
func (cat *Catalog) AfterChange(ctx context.Context, s execution.Stored) tasks.Task {
	v, err := cat.Describe(ctx, s)
	if err != nil {
		v.Warn("the claim could not be read: get the execution again for its effect and attempts")
	}
	return v
}

// Resolve resolves a step of an execution, and describes what follows from that.
func (cat *Catalog) Resolve(ctx context.Context, id string, req claim.ResolveRequest, match orchestrator.Precondition) (tasks.Task, error) {
	result, err := cat.Orchestrator.Resolve(ctx, id, req, match)
	if err != nil {
		return tasks.Task{}, err
	}
	v := cat.AfterChange(ctx, result.Stored)
	v.ETag = string(result.ETag)
	switch earlier := result.Claim.Repeats(req); {
	case v.Status == execution.Running:
		v.RemainingSteps = result.Claim.Unfinished()
	case result.NoRun != nil && result.Claim.Workflow != nil && result.Claim.Workflow.Undoing != "":
		v.Warn(fmt.Sprintf("the compensation is resolved, but no other will run, because %v: any that remain are yours to apply", result.NoRun))
	case result.NoRun != nil:
		v.Warn(fmt.Sprintf("the step is resolved, but the remaining steps will not run, because %v: if you apply them yourself, resolve every step at once", result.NoRun))
	case v.Status == execution.Failed && earlier != nil:
		v.Warn(fmt.Sprintf("nothing was changed, because step %q is already resolved with this result: to resolve a later step, name it", earlier.Step))
	}
	return v, nil
}
