package deadletter

import (
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Task is a dead letter of the task queue.
type Task struct {
	wire.DeadLetter

	ref        delivery.Ref
	body       *message.Task // nil if the message is unreadable
	needsCheck bool          // an operator must check for an effect before a discard
	moved      bool          // its call has moved to another host or path
	noLookup   error         // why a replay with IfNotFound is not possible yet, or nil
}

// OfCurrentRun reports whether the dead letter belongs to the latest run of its execution.
func (t Task) OfCurrentRun() bool { return t.Run == t.CurrentRun && t.Verdict != PayloadConflict }

// OfExecution reports whether the dead letter's execution exists, and has the same payload as the dead letter.
func OfExecution(d wire.DeadLetter) bool { return d.Status != "" && d.Verdict != PayloadConflict }

// Record holds an execution, its claim, and the other facts from which a verdict is computed.
type Record struct {
	Execution       *execution.Execution // nil if none is stored
	Claim           *claim.Claim         // nil if none is stored
	ETag            execution.ETag
	Effect          string        // what is known about the execution's effect
	ParentCancelled bool          // the execution is a failed child of a cancelled parent, and never runs again
	Delay           time.Duration // how long after the failure its last call may still take effect
	Now             time.Time     // by the Cosmos DB clock
}

// judge sets the verdict from the task's execution and claim.
func (t *Task) judge(r Record) {
	if r.Execution != nil {
		t.Status, t.CurrentRun, t.ETag = string(r.Execution.Status), r.Execution.Run, string(r.ETag)
		t.Key = r.Execution.Key
	}
	if r.Claim != nil {
		t.Claim = string(r.Claim.Status)
	}
	if t.Verdict, t.Why = t.verdict(r); OfExecution(t.DeadLetter) {
		t.Effect = r.Effect
	}
	if t.Status == string(execution.Failed) && t.OfCurrentRun() && !r.Execution.Discarded() {
		t.Compensation, t.Warning = CompensationOf(r.Claim), ReplayWarning(r.Claim)
	}
	t.noLookup, t.moved = checkLookup(t.Verdict, r.Claim), r.Claim.FailedAsMoved()
	if t.noLookup == nil && r.Now.Before(r.Execution.SettledAt(r.Delay)) {
		t.noLookup = fmt.Errorf("its last call may still take effect after a lookup: repeat the replay after %s", r.Execution.SettledAt(r.Delay).Format(time.RFC3339))
	}
	t.needsCheck = NeedsCheck(t.Verdict) || t.Verdict == Safe && inDoubt(r.Claim) || t.Compensation.NeedsCheck() ||
		r.ParentCancelled && !r.Execution.Discarded() && t.OfCurrentRun() && r.Effect == journal.EffectUnknown
}

func (t Task) verdict(r Record) (Verdict, string) {
	e := r.Execution
	switch {
	case t.body == nil:
		return Inert, "the message is not a readable task"
	case e == nil:
		return Inert, "no execution has the message's id"
	case !IsTaskOf(*t.body, *e):
		return PayloadConflict, "the execution was created with another type or payload"
	case r.Claim != nil && !e.HadRequest(r.Claim.Fingerprint, r.Claim.Digits):
		return PayloadConflict, "the claim was created with another type or payload"
	}
	verdict, why := r.verdict()
	switch {
	case verdict == AlreadyDone:
	case t.Run < e.Run:
		return Inert, fmt.Sprintf("run %d has replaced run %d", e.Run, t.Run)
	case e.Discarded():
		return Inert, "an operator has discarded it"
	}
	return verdict, why
}

// IsTaskOf reports whether a task has the type and payload that an execution recorded for its run.
func IsTaskOf(task message.Task, e execution.Execution) bool {
	request, digits := e.RequestOf(task.Run)
	fingerprint, err := claim.Fingerprint(task.Type, task.Payload)
	return err == nil && fingerprint == request && message.SameDigits(digits, message.Digits(task.Payload))
}

// Advice reports whether the execution can safely be replayed or repaired, and why. The execution must be FAILED.
func (r Record) Advice() *wire.Eligibility {
	d := r.Decide()
	a := &wire.Eligibility{Verdict: d.Verdict, Why: d.Why, Compensation: d.Compensation, NoClaim: r.Claim == nil, Correction: CorrectionOf(r.Claim)}
	a.Warning, a.Signalled = ReplayWarning(r.Claim), r.Signalled()
	a.RepairAllowed, a.IfNotFoundAllowed = d.Repairable() == nil, d.CheckLookup() == nil
	a.Moved = r.Claim.FailedAsMoved()
	a.Barred = r.ParentCancelled || r.Execution.Run >= execution.MaxRuns || r.Now.After(r.Execution.NotAfter)
	if a.Verdict == OutcomeUnknown || a.Verdict == HandlerChanged && r.Claim.Effect() == journal.EffectUnknown || a.Verdict == Safe && rejectedInDoubt(r.Claim) {
		a.NotBefore = r.Execution.SettledAt(r.Delay)
		a.TooEarly = r.Now.Before(a.NotBefore)
	}
	if r.Claim != nil && a.Verdict != HorizonExpired && !r.ParentCancelled && r.Effect != journal.EffectCompensated {
		a.NewKeyAllowed, a.NewKeyIfAsserted = r.Claim.NewKeyAllowed(), r.Claim.StoredError()
	}
	return a
}

// verdict returns what a replay of the execution would do, and why.
func (r Record) verdict() (Verdict, string) {
	verdict, why := r.replayVerdict()
	if r.Execution.Status == execution.Failed {
		why = withResolvedSteps(why, r.Claim)
	}
	return verdict, why
}

func (r Record) replayVerdict() (Verdict, string) {
	e, c := r.Execution, r.Claim
	if c == nil {
		c = &claim.Claim{}
	}
	switch {
	case e.Status == execution.Completed:
		return AlreadyDone, "the execution is COMPLETED"
	case c.Status == claim.StatusCompleted:
		return AlreadyDone, "the claim is COMPLETED"
	case r.ParentCancelled:
		return Inert, r.whyParentCancelled()
	case e.Status == execution.Cancelled || c.Status == claim.StatusCancelled:
		return Inert, "the execution was cancelled"
	case e.Status == execution.Failed && CompensationOf(c).OnlyCheckLeft():
		return Inert, whyNothingLeft
	case e.Status == execution.Failed && r.Effect == journal.EffectCompensated:
		return Inert, whyCompensated
	case r.Now.After(e.NotAfter):
		return HorizonExpired, "past notAfter, " + e.NotAfter.Format(time.RFC3339)
	case e.Run >= execution.MaxRuns:
		return HorizonExpired, fmt.Sprintf("the execution has used all %d runs", execution.MaxRuns)
	}
	return judgeRun(e, c, r.Now)
}

// judgeRun returns the verdict on an execution that may run again. The execution can know of a doubt that its claim does
// not show.
func judgeRun(e *execution.Execution, c *claim.Claim, now time.Time) (Verdict, string) {
	call := "a call"
	if c.StepToResolve() != "" {
		call = pendingCall(c)
	}
	unknown := call + " may have succeeded, and the downstream would not deduplicate another"
	if e.Failure != nil && e.Failure.Reason == message.ClaimMissing {
		unknown = whyClaimMissing
	}
	verdict, why := judgeClaim(c, now, whySafe(e.Failure), unknown)
	switch {
	// Return OutcomeUnknown with the advice from judgeClaim. This case does not apply if the claim is out of date,
	// because a replay has started a run that the claim does not show yet.
	case verdict == OutcomeUnknown && (c.Run >= e.Run || e.Status == execution.Failed):
	case e.Uncertain():
		return OutcomeUnknown, unknown
	case c.Status == claim.StatusInProgress && c.Pending.CallStarted && (!c.Plan.Idempotent || c.Plan.NonIdempotent != ""):
		return OutcomeUnknown, "a non-idempotent call was started"
	case e.Status == execution.Running:
		return Inert, fmt.Sprintf("run %d has not finished: the reconciler decides it from the claim", e.Run)
	}
	return verdict, why
}

// whyParentCancelled explains why a failed child of a cancelled parent is not replayed.
func (r Record) whyParentCancelled() string {
	why := fmt.Sprintf("its parent %q was cancelled, so it never runs again", r.Execution.ParentID)
	if r.Effect == journal.EffectUnknown {
		why += "; a call may have succeeded, which a resolve can still record"
	}
	return why
}

const whyMiddlewareRejected = "a middleware rejected the call: see the error; a replay continues the task if the middleware now accepts it"

func whySafe(f *execution.Failure) string {
	switch {
	case f != nil && message.MiddlewareRejected(f.Reason, f.Description):
		return whyMiddlewareRejected
	case f != nil && f.Reason == message.InvalidPayload && f.Outcome == journal.EffectPartial:
		return "the request could not be built from the payload and the earlier steps' results: see the error; a replay fails again unless the handler has changed"
	case f != nil && f.Reason == message.InvalidPayload:
		return "the payload is invalid: a replay fails again unless the handler has changed"
	case f != nil && (f.Outcome == journal.EffectNone || f.Outcome == journal.EffectPartial):
		return "the failed call was not applied"
	}
	return "a replay cannot repeat the effect"
}

// AtStep adds the name of the failed step to the error that rejects a replay, if the claim names that step.
func (r Record) AtStep(refusal error) error {
	if r.Claim == nil || r.Claim.StepToResolve() == "" {
		return refusal
	}
	return fmt.Errorf("at step %q, %w", r.Claim.StepToResolve(), refusal)
}
