package deadletter

import (
	"fmt"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// Task is a dead letter of the task queue as the API returns it.
type Task struct {
	Key           string           `json:"key,omitzero"` // of the execution
	ID            ID               `json:"id"`
	Sequence      int64            `json:"sequence"`
	MessageID     string           `json:"messageId"`
	Reason        string           `json:"reason"`
	Description   string           `json:"description"`
	Cause         string           `json:"cause"` // the description without identifiers, for grouping
	EnqueuedAt    time.Time        `json:"enqueuedAt"`
	DeliveryCount int              `json:"deliveryCount"`
	ExecutionID   string           `json:"executionId,omitzero"` // empty if the message is unreadable
	Type          string           `json:"type,omitzero"`
	Run           int              `json:"run,omitzero"`
	Status        execution.Status `json:"status,omitzero"`     // of the execution
	CurrentRun    int              `json:"currentRun,omitzero"` // of the execution
	ETag          execution.ETag   `json:"etag,omitzero"`       // the version that the verdict applies to
	Claim         claim.Status     `json:"claim,omitzero"`
	Verdict       Verdict          `json:"verdict"`
	Why           string           `json:"why"`
	Preview       string           `json:"preview,omitzero"` // of the payload, or of the body if it is unreadable

	body       *message.Task // nil if the message is unreadable
	needsCheck bool          // an operator must check for an effect before a discard
}

// OfCurrentRun reports whether the dead letter is that of its execution's last run.
func (t Task) OfCurrentRun() bool { return t.Run == t.CurrentRun && t.Verdict != PayloadConflict }

// OfExecution reports whether the message has the payload of a stored execution.
func (t Task) OfExecution() bool { return t.Status != "" && t.Verdict != PayloadConflict }

// Record is what is stored about an execution.
type Record struct {
	Execution       *execution.Execution // nil if none is stored
	Claim           *claim.Claim         // nil if none is stored
	ETag            execution.ETag
	Effect          string        // of the execution
	ParentCancelled bool          // it is a failed child of a cancelled parent, and never runs again
	Delay           time.Duration // how long after the failure its last call may still take effect
	Now             time.Time     // by the Cosmos DB clock
}

// judge sets the verdict from the record of the task's execution.
func (t *Task) judge(r Record) {
	if r.Execution != nil {
		t.Status, t.CurrentRun, t.ETag = r.Execution.Status, r.Execution.Run, r.ETag
		t.Key = r.Execution.Key
	}
	if r.Claim != nil {
		t.Claim = r.Claim.Status
	}
	t.Verdict, t.Why = t.verdict(r)
	t.needsCheck = t.Verdict.NeedsCheck() || t.Verdict == Safe && inDoubt(r.Claim) ||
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

// Advice describes what the replay of a FAILED execution requires.
type Advice struct {
	Verdict          Verdict   `json:"verdict"`
	Why              string    `json:"why"`
	NotBefore        time.Time `json:"notBefore,omitzero"` // the earliest time for an assertion
	NewKeyAllowed    bool      `json:"newKeyAllowed"`
	NewKeyIfAsserted bool      `json:"newKeyIfAsserted,omitzero"`
	Barred           bool      `json:"barred,omitzero"` // no replay or resolve can start another run
	RepairAllowed    bool      `json:"repairAllowed,omitzero"`
}

// Advice predicts a replay of the execution, which must be FAILED.
func (r Record) Advice() *Advice {
	a := &Advice{RepairAllowed: r.Repairable() == nil}
	a.Verdict, a.Why = r.verdict()
	a.Barred = r.ParentCancelled || r.Execution.Run >= execution.MaxRuns || r.Now.After(r.Execution.NotAfter)
	if a.Verdict == OutcomeUnknown || a.Verdict == HandlerChanged && r.Claim.Effect() == journal.EffectUnknown || a.Verdict == Safe && rejectedInDoubt(r.Claim) {
		a.NotBefore = r.Execution.SettledAt(r.Delay)
	}
	if r.Claim != nil && a.Verdict != HorizonExpired && !r.ParentCancelled && r.Effect != journal.EffectCompensated {
		a.NewKeyAllowed, a.NewKeyIfAsserted = r.Claim.NewKeyAllowed(), r.Claim.StoredError()
	}
	return a
}

// verdict returns what a replay of the execution would do, and why.
func (r Record) verdict() (Verdict, string) {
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
		return Inert, r.WhyParentCancelled()
	case e.Status == execution.Cancelled || c.Status == claim.StatusCancelled:
		return Inert, "the execution was cancelled"
	case e.Status == execution.Failed && r.Effect == journal.EffectCompensated:
		return Inert, whyCompensated
	case r.Now.After(e.NotAfter):
		return HorizonExpired, "past notAfter, " + e.NotAfter.Format(time.RFC3339)
	case e.Run >= execution.MaxRuns:
		return HorizonExpired, fmt.Sprintf("the execution has used all %d runs", execution.MaxRuns)
	}
	call := "a call"
	if c.StepToResolve() != "" {
		call = pendingCall(c)
	}
	w := wording{
		safe:            whySafe(e.Failure),
		rejectionStored: "the downstream has stored its rejection under the idempotency key: replay with newKey",
		storedError:     WhyStoredError(c),
		outcomeUnknown:  call + " may have succeeded, and the downstream would not deduplicate another",
		assertion:       "assertNothingApplied set to true",
	}
	if e.Failure != nil && e.Failure.Reason == message.ClaimMissing {
		w.outcomeUnknown = whyClaimMissing + ": assert only if none was; otherwise finish the workflow yourself, and resolve with all"
	}
	verdict, why := judgeClaim(c, r.Now, w)
	switch {
	case verdict == OutcomeUnknown && (c.Run >= e.Run || e.Status == execution.Failed): // not a failure that was already replayed
	case e.Uncertain():
		return OutcomeUnknown, w.outcomeUnknown
	case c.Status == claim.StatusInProgress && c.Pending.CallStarted && (!c.Plan.Idempotent || c.Plan.NonIdempotent != ""):
		return OutcomeUnknown, "a non-idempotent call was started"
	case e.Status == execution.Running:
		return Inert, fmt.Sprintf("run %d has not finished: the reconciler decides it from the claim", e.Run)
	}
	return verdict, why
}

// WhyParentCancelled explains why a failed child of a cancelled parent is not replayed.
func (r Record) WhyParentCancelled() string {
	why := fmt.Sprintf("its parent %q was cancelled, so it never runs again", r.Execution.ParentID)
	if r.Effect == journal.EffectUnknown {
		why += "; a call may have succeeded: check the downstream, and resolve the execution if it did"
	}
	return why
}

// WhyStoredError is the advice for an execution whose claim's StoredError is true.
func WhyStoredError(c *claim.Claim) string {
	return repeatsError(c) + ": check the downstream, then resolve it, or replay with assertNothingApplied and newKey"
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
