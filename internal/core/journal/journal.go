// Package journal records what a task has done, and decides what it does next. It
// performs no I/O and reads no clock.
//
// A journal is the finished steps and at most one pending step. A request for the pending
// step has one of four outcomes, which Decide turns into one of four decisions:
//
//	applied      ─▶ Continue with the next step, or Complete after the last
//	accepted     ─▶ Wait, then poll
//	not applied  ─▶ Wait, then call again; or Fail
//	unknown      ─▶ Wait, then repeat the call with the same key; or look up; or Fail
//
// Decide sees only the pending step, never the list of steps. If a worker dies during an attempt,
// claim.Acquire decides how the task continues, from Journal.InDoubt and Journal.Plan.
// Package claim stores the journal and states its invariants (claim/C11, C13 and C14).
package journal

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Journal is the progress of one task. Its times come from the Service Bus clock. Its methods copy maps and slices
// before changing them, so that a copy of a Journal is independent. Its fields, and those of Plan and Pending, are
// stored at the top level of the claim.
type Journal struct {
	// Plan describes the handler that ran the task last, so that a changed handler is detected (claim/C11).
	Plan Plan `json:",embed"`
	// HandlerVersion is the handler.Handler.Version that has last advanced the task (claim/C55). Release 0.8.0 neither
	// sets nor updates it.
	HandlerVersion string `json:"handler,omitzero"`
	// Steps has the results of the finished steps, for a handler with a fixed list of steps. A workflow uses
	// Workflow.Entries instead.
	Steps Steps `json:"steps,omitzero"`
	// Pending is the first step without a result.
	Pending Pending `json:",embed"`
	// Failure is why the run has ended without a result, and what is known about its effect. A later cancel keeps it.
	Failure *Failure `json:"failure,omitzero"`
	// Resolutions lists the finished steps whose results an operator has supplied, oldest first.
	Resolutions []Resolution `json:"resolutions,omitzero"`

	// Idempotency keys.

	// KeyRun is the run in which a replay or repair chose new idempotency keys, or 0. It is part of those keys.
	KeyRun int `json:"keyRun,omitzero"`
	// Inherited is set if the task sends the idempotency keys of a rejected child (claim/C38).
	Inherited InheritedKeys `json:"inheritedKeys,omitzero"`

	// Workflows.

	// Workflow is the journal of a workflow, and nil for a fixed list of steps.
	Workflow *Workflow `json:"workflow,omitzero"`
	// Signals has the accepted signals in order of arrival. They may precede the workflow's start. A consumed one stays
	// until its round ends.
	Signals []Signal `json:"signals,omitzero"`
	// SignalsFrom is the run in which an operator last replaced the payload, or 0. Signals of earlier runs are not
	// consumed, because they may be approvals of the old payload; see Withholds.
	SignalsFrom int `json:"signalsFrom,omitzero"`
	// Rounds summarises the rounds that a workflow has ended with Continue (claim/C28).
	Rounds Rounds `json:"rounds,omitzero"`
}

// Steps are results by step name.
type Steps map[string]message.StepResult

// Pending is the state of the first step that has no result.
type Pending struct {
	// CallStarted is saved before a non-idempotent call, so that no later attempt repeats it.
	CallStarted bool `json:"callStarted"`
	// Unrecorded counts the attempts, back from the newest, that may have made an idempotent call without recording its
	// outcome. Nothing is saved before such a call, so even an attempt that wrote nothing counts. If the value is 1,
	// only the newest attempt may have made such a call. If it is higher, an earlier attempt may have too. It is stored
	// as claim.Document.CleanFence.
	Unrecorded int `json:"-"`

	// In a fixed list of steps, all steps share the next two fields, so Finish does not reset them.

	// FirstCallAt starts the key window, the time for which the downstream retains the idempotency key.
	FirstCallAt time.Time `json:"firstCallAt,omitzero"`
	// Failures counts this run's failed calls that count against the handler's limit of tries.
	Failures int `json:"answered"`

	// Retries counts the attempts that ended in a wait, apart from polls. The backoff grows with it.
	Retries int `json:"retries,omitzero"`
	// Lookups counts the lookups that failed.
	Lookups int `json:"lookups,omitzero"`
	// Accepted is the asynchronous operation that the step's call started. While it is set, the worker polls the
	// operation and never repeats the call.
	Accepted *Operation `json:"accepted,omitzero"`
	// IfNotFound is set by a replay that may call the step only after a lookup has found nothing (claim/C39).
	IfNotFound bool `json:"ifNotFound,omitzero"`
	// MovedAt is when the task began to wait for a handler that repeats its call at the same place (worker/W30).
	MovedAt time.Time `json:"movedAt,omitzero"`
}

// Operation is a long-running operation that the downstream has accepted.
type Operation struct {
	Step      string    `json:"step,omitzero"`   // the step whose call was accepted
	Operation string    `json:"operation"`       // what to poll; may be a signed URL, so do not display it
	At        time.Time `json:"at"`              // when the call was accepted; an older operation is polled less often
	Digest    string    `json:"digest,omitzero"` // Digest lets a handler that leaves secrets out of Operation check that it has restored them correctly.
}

// Failure explains why a run ended without a result.
type Failure struct {
	Reason      string `json:"reason"`      // the dead-letter reason, such as OutcomeUnknown
	Description string `json:"description"` // for operators
	Outcome     string `json:"outcome"`     // the effect: none, partial, compensated or unknown

	// StoredRejection is set if the downstream has stored its rejection, and returns it again for any request with the
	// same idempotency key.
	StoredRejection bool `json:"storedRejection,omitzero"`
	// Moved is set if the handler would have repeated the call at another place.
	Moved bool `json:"moved,omitzero"`
	// Rejection is set if the failure has cancelled a child. It is the error that the parent gets.
	Rejection *handler.Rejection `json:"rejection,omitzero"`
	// Replaceable is set with Rejection if the child may get a successor.
	Replaceable bool `json:"replaceable,omitzero"`
	// Lacks names the finished step whose value was needed, but is too large or gone. Read it through LackedValue.
	Lacks string `json:"lacksValueOf,omitzero"`
}

// Resolution records that an operator supplied the result of a step.
type Resolution struct {
	Run    int       `json:"run"`             // the failed run; the next one continues the task
	Step   string    `json:"step"`            // the step that was resolved
	By     string    `json:"by,omitzero"`     // the operator
	Reason string    `json:"reason,omitzero"` // the reason that the operator gave
	At     time.Time `json:"at"`              // when the step was resolved
}

// Supersede records that the claim has a new fence, so its previous holder can no longer store an outcome. If that
// holder may have applied the pending step, Unrecorded grows, so that the step's outcome remains unknown.
func (j *Journal) Supersede() {
	if j.InDoubt() {
		j.Pending.Unrecorded++
	} else {
		j.Pending.Unrecorded = 0
	}
}

// StartAttempt records that a worker may now call the pending step.
func (j *Journal) StartAttempt() { j.Pending.Unrecorded = max(j.Pending.Unrecorded, 1) }

// Restart forgets the pending step's earlier calls, and starts its key window again. The running attempt may then call it.
func (j *Journal) Restart(now time.Time) { j.Pending = Pending{Unrecorded: 1, FirstCallAt: now} }

// Finish stores the result of the pending step, so none of its calls has an unknown outcome any more. It resets
// Pending, except for FirstCallAt and Failures. Unrecorded becomes 1, because the running attempt may now call the next
// step.
func (j *Journal) Finish(step string, r message.StepResult) {
	steps := make(Steps, len(j.Steps)+1)
	maps.Copy(steps, j.Steps)
	steps[step] = r
	j.Steps, j.Pending = steps, Pending{Unrecorded: 1, FirstCallAt: j.Pending.FirstCallAt, Failures: j.Pending.Failures}
}

// Pause records an attempt that ended with the decision to wait.
func (j *Journal) Pause(p Pause) {
	if p.ExclusionWait != nil {
		j.ForgetAttempts()
		return
	}
	pending := &j.Pending
	pending.MovedAt = p.MovedAt
	switch {
	case p.Accepted != nil:
		pending.Accepted, pending.CallStarted = p.Accepted, false
	case p.Lookup:
		if !p.Postponed {
			pending.Lookups++
		}
	case !j.earlierDoubt():
		// Here the wait does not follow a non-idempotent call. CallStarted may still be set, for example if the worker
		// skipped the call because saving CallStarted was not confirmed. Clear it, so that the next attempt may call.
		pending.CallStarted = false
		if p.NothingApplied {
			pending.Unrecorded = 0
		}
	}
	if pending.Accepted == nil {
		pending.Retries++
	}
	if p.Counted {
		pending.Failures++
	}
}

// Fail ends the run.
func (j *Journal) Fail(f Failure) {
	j.Failure = &f
	if f.Outcome != EffectUnknown {
		j.Pending.Accepted = nil // the outcome is known, so no accepted operation remains to be polled
	}
}

// Key returns the idempotency key of a step of the given task.
func (j *Journal) Key(task, step string) string { return j.stepKey(task, step, j.KeyRun) }

func (j *Journal) stepKey(task, step string, keyRun int) string {
	keys := j.keysIn(task, keyRun)
	key := message.Key(keys.Task, keyName(step))
	if j.Round() > 1 {
		key += "/round/" + strconv.Itoa(j.Round())
	}
	if keys.KeyRun == 0 {
		return key
	}
	return key + "/key/" + strconv.Itoa(keys.KeyRun)
}

// ResultOf returns the result of a finished step, or the zero value.
func (j *Journal) ResultOf(step string) message.StepResult {
	if i := j.entryOf(step); i >= 0 {
		return j.Workflow.Entries[i].Result()
	}
	return j.Steps[step]
}

// Resolved reports whether an operator supplied the result of a step.
func (j *Journal) Resolved(step string) bool {
	return slices.ContainsFunc(j.Resolutions, func(r Resolution) bool { return r.Step == step })
}

// What is known about the effect of a task.
const (
	EffectNone    = "none"
	EffectPartial = "partial" // the finished steps were applied, and no other
	EffectUnknown = "unknown"
	EffectApplied = "applied" // the task is complete

	EffectCompensated = "compensated" // a workflow failed, and every step that it applied was undone
)

// Effect returns what the journal proves about the effect of an incomplete task (claim/C13).
func (j *Journal) Effect() string {
	switch {
	case j.Failure != nil:
		return j.Failure.Outcome
	case j.Pending.Accepted != nil || j.InDoubt():
		return EffectUnknown
	}
	return j.finishedEffect()
}

// EffectIfNotApplied returns what is known about the whole task's effect, assuming that the current call, or the
// asynchronous operation that is being polled, was not applied.
func (j *Journal) EffectIfNotApplied() string {
	if j.earlierDoubt() {
		return EffectUnknown
	}
	return j.finishedEffect()
}

func (j *Journal) finishedEffect() string {
	if j.Workflow != nil && j.Workflow.UndoFinished {
		return j.FinalEffect()
	}
	if len(j.Steps) > 0 || j.Rounds.HadEffect || slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Applied() || e.Children.Compensated > 0 }) {
		return EffectPartial
	}
	return EffectNone
}

// InDoubt reports whether the pending step may have been applied although the journal records no outcome. It is
// false if the downstream has accepted the call as a long-running operation, whose result can be polled.
func (j *Journal) InDoubt() bool {
	switch {
	case j.Pending.Accepted != nil, j.Plan.harmless():
		return false
	case j.Failure != nil:
		return j.Failure.Outcome != EffectNone && j.Failure.Outcome != EffectPartial && j.Failure.Outcome != EffectCompensated
	case j.Pending.CallStarted:
		return true
	}
	return !j.AtMostOnce() && j.Pending.Unrecorded != 0
}

// earlierDoubt reports whether an attempt before the running one may have made a call without recording its outcome.
func (j *Journal) earlierDoubt() bool { return j.Pending.Unrecorded > 1 }
