package orchestrator

import (
	"cmp"
	"fmt"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// Verdict is the replay eligibility of a dead letter or a failed execution.
type Verdict string

// The verdicts.
const (
	Inert           Verdict = "inert"            // there is nothing to replay for this message
	PayloadConflict Verdict = "payload conflict" // the message differs from its execution or claim
	AlreadyDone     Verdict = "already done"     // the execution or claim is completed
	HorizonExpired  Verdict = "horizon expired"  // past notAfter, or out of runs
	OutcomeUnknown  Verdict = "outcome unknown"  // a replay needs an assertion
	RejectionStored Verdict = "rejection stored" // a replay needs a new key to make progress
	HandlerChanged  Verdict = "handler changed"  // a replay runs only on the previous handler
	Safe            Verdict = "safe"             // a replay runs, and causes no second effect
)

var verdicts = []Verdict{Inert, PayloadConflict, AlreadyDone, HorizonExpired, OutcomeUnknown, RejectionStored, HandlerChanged, Safe}

// NeedsCheck reports whether an operator must check for an effect before a discard.
// HorizonExpired counts because it replaces OutcomeUnknown as a dead letter ages.
func (v Verdict) NeedsCheck() bool {
	return v == OutcomeUnknown || v == HorizonExpired || v == HandlerChanged
}

// letterVerdict returns a dead letter's verdict and its explanation. task, e and c are
// nil if the message is unreadable or the record does not exist. barred is the result of
// barredByCancel.
func letterVerdict(task *message.Task, e *execution.Execution, c *claim.Claim, barred bool, now time.Time) (Verdict, string) {
	switch {
	case task == nil:
		return Inert, "the message is not a readable task"
	case e == nil:
		return Inert, "no execution has the message's id"
	case !isTaskOf(*task, e.Request, e.Digits):
		return PayloadConflict, "the execution was created with another type or payload"
	case c != nil && !c.Matches(task.Type, task.Payload):
		return PayloadConflict, "the claim was created with another type or payload"
	}
	verdict, why := replayVerdict(e, c, barred, now)
	switch {
	case verdict == AlreadyDone:
	case task.Run < e.Run:
		return Inert, fmt.Sprintf("run %d has replaced run %d", e.Run, task.Run)
	case e.Discarded():
		return Inert, "an operator has discarded it"
	}
	return verdict, why
}

// isTaskOf reports whether a task has the type and payload that an execution recorded.
func isTaskOf(task message.Task, request, digits string) bool {
	fingerprint, err := claim.Fingerprint(task.Type, task.Payload)
	return err == nil && fingerprint == request && message.SameDigits(digits, message.Digits(task.Payload))
}

// replayVerdict returns what a replay of the execution would do, and why.
func replayVerdict(e *execution.Execution, c *claim.Claim, barred bool, now time.Time) (Verdict, string) {
	if c == nil {
		c = &claim.Claim{}
	}
	eligibility := claim.ReplayNotFailed
	if c.Run >= e.Run || e.Status == execution.Failed {
		eligibility = c.Replay(now)
	}
	switch {
	case e.Status == execution.Completed:
		return AlreadyDone, "the execution is COMPLETED"
	case c.Status == claim.StatusCompleted:
		return AlreadyDone, "the claim is COMPLETED"
	case barred:
		return Inert, whyBarred(e, c)
	case e.Status == execution.Cancelled || c.Status == claim.StatusCancelled:
		return Inert, "the execution was cancelled"
	case now.After(e.NotAfter):
		return HorizonExpired, "past notAfter, " + e.NotAfter.Format(time.RFC3339)
	case e.Run >= execution.MaxRuns:
		return HorizonExpired, fmt.Sprintf("the execution has used all %d runs", execution.MaxRuns)
	case eligibility == claim.ReplayNeedsAssertion && c.StoredError():
		return OutcomeUnknown, whyStoredError(c)
	case e.Uncertain(), eligibility == claim.ReplayNeedsAssertion:
		call := "a call"
		if c.StepToResolve() != "" {
			call = c.PendingCall()
		}
		return OutcomeUnknown, call + " may have succeeded, and the downstream would not deduplicate another"
	case c.Status == claim.StatusInProgress && c.CallStarted && (!c.Keyed || c.KeylessStep != ""):
		return OutcomeUnknown, "a non-idempotent call was started"
	case e.Status == execution.Running:
		return Inert, fmt.Sprintf("run %d has not finished: the reconciler decides it from the claim", e.Run)
	case eligibility == claim.ReplayNeedsHandler:
		return HandlerChanged, c.HandlerAdvice()
	case eligibility == claim.ReplayNeedsNewKey:
		return RejectionStored, "the downstream has stored its rejection under the idempotency key: replay with newKey"
	}
	return Safe, cmp.Or(c.SafeAdvice(), whySafe(e.Failure))
}

// whyBarred explains why a failed child of a cancelled parent is not replayed.
func whyBarred(e *execution.Execution, c *claim.Claim) string {
	why := fmt.Sprintf("its parent %q was cancelled, so it never runs again", e.Orchestration)
	if EffectOf(*e, c) == claim.EffectUnknown {
		why += "; a call may have succeeded: check the downstream, and resolve the execution if it did"
	}
	return why
}

func whyStoredError(c *claim.Claim) string {
	return c.PendingCall() + " may have succeeded, and the downstream repeats its error under this key: check the downstream, then resolve it, or replay with assertNothingApplied and newKey"
}

func whySafe(f *execution.Failure) string {
	switch {
	case f != nil && f.Reason == message.InvalidPayload && f.Outcome == claim.EffectPartial:
		return "the request could not be built from the payload and the earlier steps' results: see the error; a replay fails again unless the handler has changed"
	case f != nil && f.Reason == message.InvalidPayload:
		return "the payload is invalid: a replay fails again unless the handler has changed"
	case f != nil && (f.Outcome == claim.EffectNone || f.Outcome == claim.EffectPartial):
		return "the failed call was not applied"
	}
	return "a replay cannot repeat the effect"
}
