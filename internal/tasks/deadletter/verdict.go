package deadletter

import (
	"errors"
	"fmt"
	"strconv"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Verdict states whether a dead letter or a failed execution can be replayed without repeating an effect.
type Verdict = string

// The verdicts.
const (
	Inert           Verdict = "inert"            // there is nothing to replay for this message
	PayloadConflict Verdict = "payload conflict" // the message's payload differs from that of its execution or claim
	AlreadyDone     Verdict = "already done"     // the execution or claim is completed
	HorizonExpired  Verdict = "horizon expired"  // the task is too old, has used all its runs, or has lost its claim
	OutcomeUnknown  Verdict = "outcome unknown"  // a replay needs the operator's assertion that nothing was applied
	RejectionStored Verdict = "rejection stored" // the downstream would repeat its rejection unless the replay uses a new key
	HandlerChanged  Verdict = "handler changed"  // a replay runs only with the previous version of the handler
	Safe            Verdict = "safe"             // a replay runs, and can repeat only an at-least-once effect
)

// Verdicts returns every verdict, in the order in which they are listed for operators.
func Verdicts() []Verdict {
	return []Verdict{Safe, AlreadyDone, OutcomeUnknown, RejectionStored, HandlerChanged, HorizonExpired, PayloadConflict, Inert}
}

// NeedsCheck reports whether an operator must check the downstream for an effect before discarding a dead
// letter. That includes HorizonExpired, because an OutcomeUnknown dead letter gets that verdict once it is too old.
func NeedsCheck(v Verdict) bool {
	return v == OutcomeUnknown || v == HorizonExpired || v == HandlerChanged
}

// NeedsConfirmation reports whether a task with this effect may be half done. A person confirms that separately before a
// discard or erase, whatever the verdict.
func NeedsConfirmation(effect string) bool {
	return effect == journal.EffectPartial || effect == journal.EffectUnknown
}

// inDoubt reports whether a claim's last call may have succeeded. The verdict can still be Safe, because the downstream
// would deduplicate a replay. But a discard would leave the outcome unknown, so an operator must check the downstream
// before discarding.
func inDoubt(c *claim.Claim) bool { return c != nil && c.Effect() == journal.EffectUnknown }

// judgeHarmless returns the verdict on a claim whose replay needs no option, which is Safe unless a workflow has nothing
// left to run. It also returns what that replay does, or "" if it simply retries the failed step.
func judgeHarmless(c *claim.Claim) (Verdict, string) {
	switch resolved := CorrectionOf(c).Step; {
	case rejectedInDoubt(c) && c.AtLeastOnce():
		return Safe, pendingCall(c) + " may have succeeded before its retry was rejected; a plain replay fails while the downstream rejects it, and may then repeat its effect (at least once)"
	case rejectedInDoubt(c):
		return Safe, pendingCall(c) + " may have succeeded before its retry was rejected, so a plain replay is harmless, but fails in the same way while the downstream rejects it"
	case c.Pending.Accepted != nil:
		return Safe, "the downstream has accepted the operation, and a replay resumes polling" + doNotAssert
	case c.AtLeastOnce() && c.InDoubt():
		return Safe, pendingCall(c) + " may have succeeded, and a replay may repeat its effect, which the handler allows (at least once)"
	case c.LackedValue() != "":
		return Safe, fmt.Sprintf("step %q was applied, but its result is too large or gone, and a replay does not call it again", resolved)
	case resolved != "" && c.Failure.Reason == message.InvalidPayload:
		return Safe, fmt.Sprintf("%s could not be built, and a replay fails again; it may read the value that step %q was resolved with", pendingCall(c), resolved)
	case c.Workflow != nil && c.Status == claim.StatusFailed:
		return judgeWorkflow(c)
	case c.Failure != nil && message.MiddlewareRejected(c.Failure.Reason, c.Failure.Description):
		return Safe, whyMiddlewareRejected
	}
	return Safe, ""
}

// CorrectionOf returns the step that an operator resolved last, if the operator's value may have caused the task's
// failure and can still be replaced. A step whose value the task lacks comes first. c may be nil.
func CorrectionOf(c *claim.Claim) wire.Correction {
	if c != nil && c.LackedValue() != "" {
		return correctionOf(c, c.LackedValue())
	}
	if c == nil || c.Failure == nil || len(c.Resolutions) == 0 {
		return wire.Correction{}
	}
	step := c.Resolutions[len(c.Resolutions)-1].Step
	unusable := c.Workflow != nil && c.Workflow.LacksValue() && c.StepToResolve() == step
	if !unusable && c.Failure.Reason != message.InvalidPayload || !c.Correctable(step) {
		return wire.Correction{}
	}
	return correctionOf(c, step)
}

func correctionOf(c *claim.Claim, step string) wire.Correction {
	return wire.Correction{Step: step, ResultRef: c.ResultOf(step).Ref, Example: c.Expects(step).JSON, Lacking: c.LackedValue() != ""}
}

// rejectedInDoubt reports whether the downstream rejected a step after an earlier call of that step may have been
// applied. A replay without options does not help, because another rejection would not show whether the earlier call
// was applied. A workflow function cannot handle the rejection either: the worker passes it one only if no call can
// have been applied.
func rejectedInDoubt(c *claim.Claim) bool {
	return c != nil && c.Status == claim.StatusFailed && c.Failure.Reason == message.DownstreamRejected && c.InDoubt()
}

const doNotAssert = "; an assertion would abandon that operation and call again, although it may still finish, so the work could be done twice"

func whyHandlerChanged(c *claim.Claim) string {
	const why = "the handler has changed, so a replay runs only with the previous one"
	switch {
	case c.FailedAsMoved():
		return why + ", or at the same downstream; " + pendingCall(c) + " may have succeeded at another host or path"
	case c.Pending.Accepted != nil:
		return why + "; the downstream has accepted an operation" + doNotAssert
	case c.Effect() == journal.EffectUnknown:
		return why + "; " + pendingCall(c) + " may have succeeded"
	case c.Workflow != nil && c.Workflow.UndoFinished:
		return why + "; an applied step has no compensation"
	case c.Workflow != nil && c.Workflow.Undoing != "":
		return why + "; a step stays applied unless the task's list of steps shows it as compensated"
	case c.Workflow != nil:
		return why + ", or with the change guarded by Patched"
	}
	return why
}

// pendingCall names the call at which the task stopped.
func pendingCall(c *claim.Claim) string {
	if step := c.StepToResolve(); step != "" && c.Workflow != nil && c.Workflow.Undoing != "" {
		return "the call of compensation " + strconv.Quote(step)
	} else if step != "" {
		return "the call of step " + strconv.Quote(step)
	}
	return "the downstream call"
}

func whyStoredError(c *claim.Claim) string {
	return pendingCall(c) + " may have succeeded, and the downstream repeats its error under this key, so a replay needs both an assertion and a new key"
}

// Errors that reject an option of a replay.
var (
	errNewKey         = wire.Fix{Omit: wire.FieldNewKey}.For(errors.New("nothing proves that no earlier call was applied, so a new key could repeat its effect"))
	ErrAssertedRepair = wire.Fix{Omit: wire.FieldAssert}.For(errors.New("another payload needs proof that nothing was applied, and an assertion is none"))
)
