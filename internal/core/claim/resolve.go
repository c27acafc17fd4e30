package claim

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// ResolveRequest is an operator's statement that a step of a failed run did take effect in the downstream.
type ResolveRequest struct {
	Run   int
	Step  string // empty: the step at which the run failed
	All   bool   // the failed step and all later steps were applied; Step must be empty
	Ref   string
	Value jsontext.Value     // the step's result; may be nil
	Large message.LargeValue // stands for Value when a stored resolve is repeated
	Force bool               // accept Value even if it sets none of the fields that the handler expects

	By, Reason string
	Now        time.Time
}

// Validate checks the operator's input.
func (r ResolveRequest) Validate() error {
	switch {
	case r.All && r.Step != "":
		return fmt.Errorf("a resolve covers either step %q or all remaining steps, not both", message.Clip(r.Step, message.MaxName))
	case len(r.Value) > message.MaxStepResult:
		return fmt.Errorf("the value has %d bytes: the limit is %d, so include only what later steps read", len(r.Value), message.MaxStepResult)
	case r.Value != nil:
		if err := message.CheckCanonical(r.Value); err != nil {
			return fmt.Errorf("the value cannot be stored: %w", err)
		}
	}
	if r.Step == "" {
		return nil
	}
	return message.CheckText("the step", r.Step, message.MaxName)
}

// WithoutNull returns the request without its value if that is JSON null, which normally means "no value". Do not
// use it for the result of a workflow's step, whose function may really have returned nil.
func (r ResolveRequest) WithoutNull() ResolveRequest {
	if r.Value.Kind() == 'n' {
		r.Value = nil
	}
	return r
}

// stepResult returns the operator's result as the journal records it.
func (r ResolveRequest) stepResult() message.StepResult {
	if len(r.Value) > journal.MaxValue {
		return message.StepResult{Ref: r.Ref, Large: message.LargeValueOf(r.Value)}
	}
	return message.StepResult{Ref: r.Ref, Value: r.Value, Large: r.Large}
}

// ResolveError explains why the stored claim does not allow a resolve.
type ResolveError string

func (e ResolveError) Error() string { return string(e) }

func cannotResolve(format string, args ...any) error {
	return ResolveError(fmt.Sprintf(format, args...))
}

// needs returns a ResolveError that a request with the field would not get.
func needs(field, format string, args ...any) error {
	return wire.Fix{Set: field}.For(cannotResolve(format, args...))
}

// Resolve decides how to store the result of a failed run's step (C15). After the last
// step, or with r.All, the claim is COMPLETED. Otherwise it stays FAILED with a partial
// effect, so that a worker of any version runs the remaining steps in the next run.
// A repeated request returns the claim unchanged. A child can also be completed while it waits (C37).
func Resolve(current Claim, r ResolveRequest, owner string, p Policy) (next Claim, write bool, err error) {
	result, err := NewResult(r.Ref, r.WithoutNull().Value, "") // used only if the resolve completes the task
	if err != nil {
		return current, false, err
	}
	if current.Workflow == nil {
		r = r.WithoutNull()
	}
	if earlier := current.Repeats(r); earlier != nil && earlier.Step != current.LackedValue() {
		return resolveAgain(current, earlier.Step, r, p)
	}
	switch {
	case current.Status == StatusCompleted:
		return current, false, nil
	case current.Status == StatusInProgress && current.Parent != nil && current.Run == r.Run:
		if err := current.checkUnfailed(r); err != nil {
			return current, false, err
		}
		return completeByOperator(current, result, r, owner, p)
	case current.Status != StatusFailed || current.Run != r.Run:
		return current, false, cannotResolve("its claim is %s in run %d, want FAILED in run %d", current.Status, current.Run, r.Run)
	case current.Children.Open > 0:
		return current, false, ErrChildrenOpen
	case current.Restored() && current.Workflow != nil && current.Workflow.Undoing != "":
		return current, false, cannotResolve("its compensations had started before the restore, so it can never complete: finish them yourself, and cancel it")
	case r.All && current.Workflow != nil && current.Workflow.Undoing != "":
		return current, false, wire.Fix{Omit: wire.FieldAll}.For(cannotResolve("its compensations have started, so it can never complete: only a failed compensation can be resolved"))
	case r.All:
		return completeByOperator(current, result, r, owner, p)
	}
	step, err := current.resolvable(r)
	switch {
	case err != nil:
		return current, false, err
	case step == "" || current.AtLastStep() && step != current.LackedValue():
		return completeByOperator(current, result, r, owner, p)
	case current.HasStaleRead():
		return current, false, needs(wire.FieldAll, "%v: to finish it by hand, apply its remaining steps too, and resolve every step at once", ErrStaleRead)
	}
	return storeResolved(current, step, r, p), true, nil
}

// resolvable returns the step of a failed claim that a request resolves, or why there is none.
func (c *Claim) resolvable(r ResolveRequest) (string, error) {
	step, known := c.failedStep()
	if pending, ok := c.PendingStep(); ok && r.Step != "" && journal.StoredName(r.Step) == pending.Name {
		step = pending // an operator may also apply the step that lacks an earlier step's value
	}
	_, finished := c.Steps[r.Step]
	switch {
	case c.Workflow == nil && c.Failure.Reason == message.ClaimMissing:
		return "", needs(wire.FieldAll, "the workflow's journal is lost, so no single step can be resolved: finish the workflow yourself, and resolve every step at once")
	case c.Restored():
		return "", needs(wire.FieldAll, "every remaining step is in doubt since a restore, so no single one can be resolved: finish the task yourself, and resolve every step at once")
	case c.AwaitsRun() != nil:
		return "", needs(wire.FieldAll, "step %q of run %d is already resolved: if its verdict is safe, replay the task to run its remaining steps; or apply them yourself and resolve every step at once", c.AwaitsRun().Step, r.Run)
	case c.Workflow != nil && step.Name == "":
		return "", cannotResolve("run %d did not fail at a step, so there is none to resolve: a replay continues it once the workflow is corrected", r.Run)
	case !known && r.Step == "":
		return "", needs(wire.FieldStep, "its claim does not list the handler's steps: resolve every step at once if the whole task was applied, or name the applied step")
	case !known && finished:
		return "", needs(wire.FieldStep, "step %q already has a result: name the step after it", r.Step)
	case !known:
		step.Name = r.Step
	case r.Step != "" && step.Name == "":
		return "", wire.Fix{Omit: wire.FieldStep}.For(cannotResolve("the task has no step %q to resolve: its only step has no name", r.Step))
	case r.Step != "" && journal.StoredName(r.Step) != step.Name:
		return "", cannotResolve("run %d failed at step %q, not at %q", r.Run, step.Name, r.Step)
	case c.ResolvedEarlier(step.Name, r.Ref):
		return "", cannotResolve("step %q of an earlier round was resolved with this result reference, and round %d has failed at it again: if this round's call was applied, use its own reference", step.Name, c.Round())
	case r.Step == "" && c.ResolvedEarlier("", r.Ref):
		return "", cannotResolve("a step of an earlier round was resolved with this result reference, and round %d has failed at step %q: if that call was applied, use its own reference or name the step", c.Round(), step.Name)
	case step.NeedsValue && r.Value == nil:
		return "", needs(wire.FieldValue, "the handler reads the result of step %q: supply it as the value, in JSON", step.Name)
	}
	_, pending := c.PendingStep()
	if meant := c.Repeats(ResolveRequest{Ref: r.Ref}); meant != nil && step.Name != c.LackedValue() && (pending || c.Workflow == nil) && c.Effect() != journal.EffectUnknown {
		return "", cannotResolve("step %q was not applied, and the result reference is that of step %q: to correct that step's value, name it; if you have applied step %q yourself, use its own reference",
			step.Name, meant.Step, step.Name)
	}
	return step.Name, c.checkValue(step.Name, r)
}

// Repeats returns the earlier resolve that the request repeats or corrects, or nil. It finds that resolve by the
// step's name or, if the request names no step, by the result reference.
func (c *Claim) Repeats(r ResolveRequest) *journal.Resolution {
	for _, earlier := range slices.Backward(c.Resolutions) {
		if !r.All && (earlier.Step == journal.StoredName(r.Step) || r.Step == "" && c.ResultOf(earlier.Step).Ref == r.Ref) {
			return &earlier
		}
	}
	return nil
}

// resolveAgain handles a resolve of a step that is already resolved. The step's result reference never changes.
// Its value can be corrected, unless a call of a later step may have been applied.
func resolveAgain(current Claim, step string, r ResolveRequest, p Policy) (Claim, bool, error) {
	stored, given := current.ResultOf(step), r.stepResult()
	was, err := NewResult(stored.Ref, stored.Value, stored.Large.Digest)
	is, err2 := NewResult(given.Ref, given.Value, given.Large.Digest)
	switch err = cmp.Or(err, err2); {
	case err != nil, was.Digest == is.Digest:
		return current, false, err
	case r.Step == "":
		return current, false, needs(wire.FieldStep, "step %q was resolved with this result reference and another value: name the step that you mean", step)
	case stored.Ref != r.Ref, r.Value == nil:
		return current, false, cannotResolve("step %q is already resolved with another result", step)
	case current.Status != StatusFailed || current.Run != r.Run || current.Effect() == journal.EffectUnknown:
		return current, false, cannotResolve("the value of step %q can be corrected only after a later step has failed without an effect", step)
	case !current.Correctable(step):
		return current, false, cannotResolve("the workflow has continued with the value of step %q, so it can no longer be corrected", step)
	}
	if err := current.checkValue(step, r); err != nil {
		return current, false, err
	}
	return storeResolved(current, step, r, p), true, nil
}

func storeResolved(current Claim, step string, r ResolveRequest, p Policy) Claim {
	next := current
	next.Exclusion.Stale = current.HasStaleRead() // the effect becomes partial, which would hide that
	next.supply(step, r.stepResult(), r.Now)
	// No call of the next step was applied, so its key window starts now.
	next.Pending.Unrecorded, next.Pending.FirstCallAt = 0, r.Now
	next.retain(p)
	next.Waiting = nil // the resolve supersedes an earlier discard or replay, which this field records
	next.Failure = &journal.Failure{Reason: message.StepResolved, Outcome: journal.EffectPartial, Description: fmt.Sprintf("an operator resolved step %q; the steps after it have not run", step)}
	next.Resolutions = append(slices.Clip(next.Resolutions), journal.Resolution{Run: r.Run, Step: step, By: r.By, Reason: r.Reason, At: r.Now})
	return next
}

// supply stores an operator's result for a step. If that is the pending step, it also retains the record of the
// step's last call.
func (c *Claim) supply(step string, r message.StepResult, now time.Time) {
	pending, sent, _ := c.PendingSent()
	if c.Supply(step, r, now); pending == step {
		c.NoteSent(c.ID, step, sent)
	}
}

func completeByOperator(current Claim, r Result, request ResolveRequest, owner string, p Policy) (Claim, bool, error) {
	if err := current.checkChildResult(request); err != nil {
		return current, false, err
	}
	next, now := current, request.Now
	if step, pending := next.PendingStep(); pending && next.Workflow != nil {
		next.supply(step.Name, message.StepResult{}, now) // the step's result is empty, because r is the task's result
	}
	if current.Phase().Waits() {
		next.Released, next.NotBefore, next.Waiting = false, time.Time{}, nil
		if next.Workflow != nil {
			next.Edit().Wait = nil
		}
	}
	next.Status, next.Result, next.Failure, next.Pending.Accepted = StatusCompleted, &r, nil, nil
	next.Fence, next.Owner = current.Fence+1, owner
	next.ResolvedBy = &journal.Resolution{Run: current.Run, By: request.By, Reason: request.Reason, At: now}
	next.retain(p)
	// Unrecorded is stored as cleanFence, which is Fence minus Unrecorded. Fence was raised above, so raise Unrecorded
	// too, to leave cleanFence unchanged.
	next.Pending.Unrecorded++
	next.Attempts = append(slices.Clip(next.Attempts), Attempt{Fence: next.Fence, Owner: owner, End: EndResolved})
	return next, true, nil
}

// AwaitsRun returns the newest resolve if it still waits for a worker to start the next run, and otherwise nil.
func (c *Claim) AwaitsRun() *journal.Resolution {
	if n := len(c.Resolutions); n > 0 && c.Status == StatusFailed && c.Resolutions[n-1].Run == c.Run {
		return &c.Resolutions[n-1]
	}
	return nil
}

// failedStep returns the step at which the run failed. Unlike Journal.FailedStep, it also works for a claim that does
// not list its handler's steps, provided that the claim shows a failure at a non-idempotent call.
func (c *Claim) failedStep() (step journal.PlannedStep, known bool) {
	switch step, known = c.FailedStep(); {
	case known:
		return step, true
	case c.Plan.NonIdempotent != "" && c.Pending.CallStarted:
		return journal.PlannedStep{Name: c.Plan.NonIdempotent}, true
	}
	return step, !c.Plan.Idempotent && c.Plan.NonIdempotent == "" && (c.Pending.CallStarted || c.Starts > 0)
}

// StepToResolve returns the name of the step that an operator's resolve marks as done. It returns "" if the
// handler has no steps, or if the claim does not identify the step.
func (c *Claim) StepToResolve() string {
	if resolved := c.AwaitsRun(); resolved != nil {
		return resolved.Step
	}
	step, _ := c.failedStep()
	return step.Name
}

// Unfinished returns the names of the declared steps that have no result, in order.
func (c *Claim) Unfinished() (names []string) {
	if c.Status == StatusCompleted {
		return nil
	}
	for _, step := range c.Plan.Steps {
		if _, done := c.Steps[step.Name]; !done && step.Name != "" {
			names = append(names, step.Name)
		}
	}
	if c.Workflow != nil {
		return append(names, c.Workflow.Later...)
	}
	return names
}

// Resolve stores the result that an operator supplies for a failed run's step, and returns the updated claim.
func (m *Manager) Resolve(ctx context.Context, id string, r ResolveRequest) (Claim, error) {
	return m.resolve(ctx, id, r, func(current Claim, _ time.Duration, owner string) (Claim, bool, error) {
		return Resolve(current, r, owner, m.Policy)
	})
}

func (m *Manager) resolve(ctx context.Context, id string, r ResolveRequest, decide func(current Claim, age time.Duration, owner string) (Claim, bool, error)) (Claim, error) {
	return m.update(ctx, id, func(current *Claim, age time.Duration, owner string) (Claim, bool, error) {
		if current == nil {
			return Claim{}, false, ErrNoClaim
		}
		next, write, err := decide(*current, age, owner)
		if v := r.stepResult().Large; write && v.Digest != "" && !next.Finished() {
			v.Until, err = m.Store.Record(id).StoreValue(ctx, v.Digest, r.Value, next.retention())
			next.UpdateLargeValue(v)
		}
		return next, write, err
	})
}

// ErrNoClaim rejects the resolve of a task whose claim does not exist.
const ErrNoClaim ResolveError = "its claim does not exist"
