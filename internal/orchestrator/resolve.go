package orchestrator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Resolution is the result of Resolve.
type Resolution struct {
	execution.Stored
	Claim claim.Claim // the claim after the resolve
	NoRun error       // why the remaining steps cannot run, or nil
}

// Resolve stores the result of the step at which an execution failed (E7). It writes the
// claim first. After a crash, the same request or the reconciler updates the execution.
func (o *Orchestrator) Resolve(ctx context.Context, id string, req claim.ResolveRequest, match Precondition) (Resolution, error) {
	op := resolving{Orchestrator: o, request: req}
	stored, err := op.run(ctx, id, match)
	return Resolution{Stored: stored, Claim: op.claim, NoRun: op.noRun}, err
}

// resolving holds the state of one call of Resolve.
type resolving struct {
	*Orchestrator
	request claim.ResolveRequest
	claim   claim.Claim // the claim after the resolve
	noRun   error       // why the remaining steps cannot run

	completed bool // the failed run's claim is now COMPLETED, so the execution must complete too

	repairable bool           // the claim allows a repair, so execution.BarRepair must be stored before the claim is written
	barred     execution.ETag // the execution's ETag after the write that forbids a repair of its payload
}

func (r *resolving) run(ctx context.Context, id string, match Precondition) (execution.Stored, error) {
	op := operation{
		name: "resolve", match: match, apply: r.apply,
		next: func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
			return r.decide(ctx, current, now)
		},
	}
	if match != nil {
		op.match = func(etag execution.ETag) bool { return etag == r.barred || match(etag) }
	}
	stored, written, err := r.operate(ctx, id, op)
	if _, rejected := errors.AsType[tasks.Error](err); rejected && r.completed {
		// The claim is now COMPLETED, so the execution must complete even if it has changed meanwhile. The caller's
		// ETag matched before the claim was written, so retry without checking it.
		op.match = nil
		stored, written, err = r.operate(ctx, id, op)
	}
	if err != nil {
		return stored, err
	}
	e := stored.Execution
	r.clearing.add(e)
	if written && e.Status == execution.Running {
		return r.startRun(ctx, stored), nil
	}
	ctx, stop := r.followUp(ctx)
	defer stop()
	if err := r.joinChild(ctx, e); err != nil {
		r.Log.LogAttrs(ctx, slog.LevelWarn, parentNotUpdated, slog.String("task", e.ExecutionID), slog.String("type", e.Type), slog.Any("err", err))
	}
	return stored, nil
}

// decide works out what the resolve would do to the claim, without writing, and returns the change that the
// execution then needs.
func (r *resolving) decide(ctx context.Context, e execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
	r.request.Run, r.request.Now, r.noRun, r.repairable = e.Run, now, nil, false
	result, err := claim.NewResult(r.request.Ref, r.request.WithoutNull().Value, "") // used only if the resolve completes the task
	if err != nil {
		return execution.Change{}, 0, err
	}
	by := execution.Operator{Name: r.request.By, Reason: r.request.Reason}
	done := message.Completed{ExecutionID: e.ExecutionID, Run: e.Run, ResultRef: result.Ref, ResultDigest: result.Digest}
	if r.completed && e.Status == execution.Running {
		return execution.CompleteResolved(e, done, by, now), execution.Transition, nil
	}
	completion, decision, refusal := execution.Resolve(e, done, by, now)
	if decision == execution.NoOp {
		return completion, decision, nil
	}
	c, err := r.ReadClaim(ctx, e.ExecutionID)
	if err != nil {
		return execution.Change{}, 0, err
	}
	if c == nil {
		return execution.Change{}, execution.Refusal, cmp.Or[error](refusal, claim.ErrNoClaim)
	}
	next, write, err := claim.Resolve(*c, r.request, "", r.Claims.Policy)
	r.claim, r.repairable = next, c.Repairable() == nil && e.ResolvingRun != e.Run
	earlier := c.Repeats(r.request)
	switch {
	case err == nil && !write && earlier != nil && (earlier.Run < e.Run || e.Status != execution.Failed):
		return execution.Change{}, execution.NoOp, nil
	case refusal != nil || err != nil:
		return execution.Change{}, execution.Refusal, cmp.Or(refusal, err)
	case len(e.Repairs) > 0 && !r.request.All && c.Repairable() == nil && !c.Matches(e.Type, e.Payload):
		return execution.Change{}, execution.Refusal, wire.Fix{Set: wire.FieldAll}.For(errors.New("no worker has run its repaired payload: replay it or, if you have applied the whole task yourself, resolve every step at once"))
	case next.Status == claim.StatusCompleted:
		return completion, decision, nil
	case next.AwaitsRun() == nil:
		return execution.Change{}, 0, fmt.Errorf("resolve %s: %w: read a stale version at run %d", e.ExecutionID, message.ErrTransient, e.Run)
	}
	return r.decideRun(ctx, e, &next, now)
}

// decideRun decides whether a new run can continue the task, after an operator has resolved a step in claim c.
// If not, the execution stays FAILED, and r.noRun holds the reason.
func (r *resolving) decideRun(ctx context.Context, e execution.Execution, c *claim.Claim, now time.Time) (execution.Change, execution.Decision, error) {
	resolved := c.AwaitsRun()
	by := execution.Operator{Name: resolved.By, Reason: resolved.Reason}
	change, decision, noRun := execution.Continue(Extended(e, c), resolved.Step, by, now)
	if barred, err := r.barredByCancel(ctx, e, c); err != nil {
		return execution.Change{}, 0, err
	} else if barred {
		noRun = errors.New("its parent was cancelled")
	}
	if r.noRun = noRun; noRun == nil {
		return change, decision, nil
	}
	f := execution.Failure{Reason: c.Failure.Reason, Description: c.Failure.Description, Outcome: c.Failure.Outcome, Fence: c.Fence}
	return execution.KeepFailed(e, resolved.Step, f, by, now)
}

func (r *resolving) apply(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
	id := current.Execution.ExecutionID
	if r.repairable {
		etag, err := r.Store.Change(ctx, id, execution.BarRepair(current.Execution), current.ETag)
		if err != nil {
			return "", err
		}
		r.barred, current.ETag = etag, etag
	}
	c, err := r.Claims.Resolve(ctx, id, r.request)
	if _, rejected := errors.AsType[claim.ResolveError](err); rejected {
		return "", wire.FixOf(err).For(tasks.Refused.Errorf("cannot resolve execution %q: %v", id, err))
	}
	if err != nil {
		return "", err
	}
	switch r.claim = c; {
	case (c.Status == claim.StatusCompleted) != (change.Status == execution.Completed):
		return "", message.ErrConflict // another operator changed the claim: decide again
	case change.Reopened != nil:
		return r.Store.Reopen(ctx, id, *change, runEntry(id, change.Reopened.Run), current.ETag)
	case c.Status != claim.StatusCompleted:
		return r.Store.Change(ctx, id, *change, current.ETag)
	}
	// A later run may have completed the claim since the execution was read. r.completed stays false in that case, so
	// that resolving.run does not retry with the check of the caller's ETag switched off.
	r.completed = c.Run <= current.Execution.Run
	// Use the claim's result, not the operator's. A worker may have completed the claim after all, and its result
	// must not change (claim/C2).
	change.Result = &execution.Result{Ref: c.Result.Ref, Digest: c.Result.Digest, Fence: c.Fence}
	change.Note.Run, change.Note.Fence = c.Run, c.Fence
	return r.Store.Change(ctx, id, *change, current.ETag)
}

// finishResolve continues a resolve that was interrupted after it wrote the claim, by starting the next run.
func (o *Orchestrator) finishResolve(ctx context.Context, c *claim.Claim) error {
	resolved := c.AwaitsRun()
	result := c.ResultOf(resolved.Step)
	op := resolving{Orchestrator: o, request: claim.ResolveRequest{
		Step: resolved.Step, Ref: result.Ref, Value: result.Value, Large: result.Large, By: resolved.By, Reason: resolved.Reason,
	}}
	_, err := op.run(ctx, c.ID, nil)
	if _, rejected := errors.AsType[tasks.Error](err); rejected {
		return nil // another operator has acted since the claim was read
	}
	return err
}
