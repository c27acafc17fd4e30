package model

import (
	"slices"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// This file adds a holder with a TryStep to the search for exclusive keys.

const finalTaskCalls = "a task calls after it has ended as compensated"

var aTry = keyScenario{description: "a TryStep", steps: []string{stepTry, stepFirst, stepLast}}

// A task that is rejected after only a TryStep frees its key and is final. After another step, it keeps the key (worker/W22).
func TestExclusive_TryBlocksNoKeyInAnyInterleaving(t *testing.T) { checkKeyScenarios(t, aTry) }

// tryOutcome returns the outcome of a TryStep, which changes no account.
func tryOutcome(fault keyFault) handler.Kind {
	switch fault {
	case isRejected, rejectionUnconfirmed:
		return handler.NotApplied
	case losesResponse:
		return handler.Unknown
	}
	return handler.Applied
}

// rejectedAfterTry reports whether the downstream has rejected a task that has only tried. That must need no operator.
func (t rivalState) rejectedAfterTry() bool {
	c := t.claim
	return c.Failure != nil && c.Failure.Reason == message.DownstreamRejected && c.effect == journal.EffectPartial && c.hasOnlyTried()
}

// hasOnlyTried reports whether stepTry is the only applied step. If an operator has resolved it, it is an ordinary step.
func (v *claimVersion) hasOnlyTried() bool {
	w := v.Workflow
	return w != nil && len(w.Entries) > 0 && w.Entries[0].IsTry() && !slices.ContainsFunc(w.Entries[1:], journal.Entry.Applied)
}

// failsAs alters the effect of a failed claim.
func failsAs(was, effect string) func(*claim.Claim) {
	return func(c *claim.Claim) {
		if c.Failure != nil && c.Failure.Outcome == was {
			c.Failure = &journal.Failure{Reason: c.Failure.Reason, Outcome: effect}
		}
	}
}

var tryMutants = []keyMutant{
	{description: "a TryStep alone keeps the key", scenario: aTry, want: rivalsAreBlocked, written: failsAs(journal.EffectCompensated, journal.EffectPartial)},
	{description: "a TryStep frees the key after another step", scenario: aTry, want: keyIsShared, written: failsAs(journal.EffectPartial, journal.EffectCompensated)},
}
