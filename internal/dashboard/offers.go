package dashboard

import (
	"slices"
	"time"

	"oneeffect/internal/api"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/diagram"
	"oneeffect/internal/execution"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/standalone"
)

// offers are the actions that can work on a task, and the advice that goes with them.
type offers struct {
	Verdict deadletter.Verdict
	Why     string

	Replay       bool   // without an assertion
	NewKey       bool   // that replay may use a new idempotency key
	Assert       bool   // a replay accepts the assertion that the call was not applied
	AssertNewKey bool   // the assertion needs a new key
	AssertLater  string // why the assertion is not accepted yet
	Barred       bool   // no action starts another run

	Resolve, Repair, Discard, Cancel, Signal bool

	CannotSend, CannotRepair string // for a message: why those actions are missing
}

// NeedsNewKey reports whether a replay under the same key would only fetch a stored rejection.
func (o offers) NeedsNewKey() bool { return o.Verdict == deadletter.RejectionStored }

// executionOffers derives the actions from the API's advice.
func executionOffers(v api.View, hasClaim bool) offers {
	a := v.Replay
	if a == nil {
		running := v.Status == execution.Running
		return offers{Cancel: running, Signal: running && readsSignals(v)}
	}
	o := offers{Verdict: a.Verdict, Why: a.Why, Barred: a.Barred, Discard: !v.Discarded}
	if v.Failure != nil && v.Failure.Reason == message.IdempotencyKeyReused { // the claim is another task's
		o.Verdict, o.Why = deadletter.PayloadConflict, "discard it, and submit it under a new id only if it is a separate task"
		return o
	}
	undone := v.WorkflowResolve != nil && v.WorkflowResolve.Compensating && v.FailedStep == ""
	o.Resolve, o.Repair = hasClaim && !undone, a.RepairAllowed
	if a.Barred || v.Effect == journal.EffectCompensated {
		return o
	}
	o.Replay, o.NewKey = a.Verdict != deadletter.OutcomeUnknown && !v.Uncertain(), a.NewKeyAllowed
	o.Assert, o.AssertNewKey = v.Uncertain() || !a.NotBefore.IsZero(), a.NewKeyIfAsserted
	if a.TooEarly {
		o.AssertLater = "its last call may still take effect: check the downstream again after " + a.NotBefore.UTC().Format(time.DateTime)
	}
	return o
}

// readsSignals reports whether a workflow is known to wait, and has not started its compensations.
func readsSignals(v api.View) bool {
	return v.Workflow != nil && v.Workflow.Compensating == "" &&
		slices.ContainsFunc(diagram.Rows(v.Workflow), func(r diagram.Row) bool { return slices.Contains(waitKinds, r.Kind) })
}

// messageOffers tries the rules of a source's actions on a dead letter.
func messageOffers(source Source, m deadletter.Message) offers {
	permits := m.Permits()
	o := offers{Verdict: m.Verdict, Why: m.Why, Resolve: permits.Resolve, Discard: true}
	if err := source.CheckReplay(standalone.Action{}, deadletter.ReplayOptions{}); err != nil {
		o.CannotSend = detailOf(queueProblem(err))
		return o
	}
	if m.Claim != nil && m.Claim.Effect() == journal.EffectCompensated {
		permits = deadletter.Permits{}
	}
	_, plainErr := m.Replay(deadletter.ReplayOptions{NewKey: o.NeedsNewKey()})
	o.Replay, o.NewKey = permits.Replay && plainErr == nil, permits.NewKey
	if o.Assert = permits.Assertion; o.Assert {
		o.AssertNewKey = m.Claim != nil && m.Claim.StoredError()
		if _, err := m.Replay(deadletter.ReplayOptions{Asserted: true, NewKey: o.AssertNewKey, ReplayDelay: source.ReplayDelay}); err != nil {
			o.AssertLater = err.Error()
		}
	}
	if err := m.Repairable(); err != nil {
		o.CannotRepair = err.Error()
	} else if text, readable := standalone.ReadableBody(m.Dead); !readable || len(text) > maxEditable {
		o.CannotRepair = "a form cannot hold a binary or very large body"
	}
	o.Repair = o.CannotRepair == ""
	return o
}
