package model

import (
	"slices"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// This file adds a holder that continues, expires or is erased to the search for exclusive keys.

const (
	expiredKeepsKey  = "a task that has done nothing keeps its key after its message has expired"
	eraseBlocksAgain = "an erase blocks a key that was free"
	halfDoneErased   = "an erase cancels a half-done task"
)

var (
	aContinue      = keyScenario{description: "a read that is passed to Continue", steps: []string{stepRead, stepContinue, stepLast}, restarts: true}
	anExpiry       = keyScenario{description: "an expired message", steps: []string{stepOnce}, expires: true}
	aReadAndExpiry = keyScenario{description: "an expired message of a workflow", steps: []string{stepRead, stepLast}, expires: true}
)

// No workflow acts on an outdated read after a Continue or an expiry (exclusive/X7, exclusive/X9).
func TestExclusive_ReadStaysValidInEveryInterleaving(t *testing.T) {
	checkKeyScenarios(t, aContinue, aReadAndExpiry)
}

const laterRound = `"what was read"`

func stepsOfRound(steps []handler.Step, c handler.Call) []handler.Step {
	if string(c.Payload) != laterRound {
		return steps
	}
	return steps[slices.IndexFunc(steps, func(s handler.Step) bool { return s.Name == stepContinue })+1:]
}

func requestFor(step handler.Step) handler.Request {
	if step.Name == stepContinue {
		return handler.Request{Kind: handler.AskContinue, Payload: []byte(laterRound)}
	}
	return handler.Request{Kind: handler.AskStep, Step: step}
}

// freesExpiredKey reports whether the worker is about to clear its claim's key. Other moves and faults may come first.
func (n *keyNode) freesExpiredKey() bool {
	r := n.request
	return n.lapsed && n.acquired && r.verb == writesClaim && r.version.Released && r.version.Exclusion.Key == ""
}

// blocksForNothing reports whether a claim waits with a key, although it records neither an effect nor a step.
func (v *claimVersion) blocksForNothing() bool {
	return v.Released && v.Exclusion.Key != "" && v.effect == journal.EffectNone && (v.Workflow == nil || len(v.Workflow.Entries) == 0)
}

// looksFree reports whether another task would take the key that a claim's payload names.
func looksFree(v *claimVersion, aged bool) bool {
	return exclusive.Free(exclusive.Hash(v.Fingerprint), new(v.stored(aged)))
}

// keepsKeyIf undoes the removal of a claim's key under a condition.
func keepsKeyIf(condition func(*claim.Claim) bool) func(*claim.Claim) {
	return func(c *claim.Claim) {
		if condition(c) {
			c.Exclusion.Key = exclusive.Hash(c.Fingerprint)
		}
	}
}

// losesKeyIf removes the key of a released claim under a condition.
func losesKeyIf(condition func(*claim.Claim) bool) func(*claim.Claim) {
	return func(c *claim.Claim) {
		if c.Released && condition(c) {
			c.Exclusion = claim.Exclusion{}
		}
	}
}

var holderMutants = []keyMutant{
	{description: "a replay uses the payload of Continue", scenario: aContinue, want: staleReadUsed, written: func(c *claim.Claim) {
		if c.Status == claim.StatusFailed && c.Rounds.Payload != "" && c.Effect() == journal.EffectNone {
			c.Failure = &journal.Failure{Outcome: journal.EffectPartial}
		}
	}},
	{description: "an expired holder keeps its key", scenario: anExpiry, want: expiredKeepsKey, written: keepsKeyIf((*claim.Claim).Unstarted)},
	{description: "an expired holder frees its key after a read", scenario: aReadAndExpiry, want: staleReadUsed, written: losesKeyIf(func(c *claim.Claim) bool {
		return c.Unstarted() && c.HasRead() && !c.Excluded()
	})},
	{description: "an expired holder frees its key after a call", scenario: aReadAndExpiry, want: keyIsShared, written: losesKeyIf(func(c *claim.Claim) bool {
		return c.ID == rivalNames[rivalA] && c.InDoubt()
	})},
	{description: "an erase keeps a key that was free", scenario: aRepair, want: eraseBlocksAgain, written: keepsKeyIf(func(c *claim.Claim) bool { return c.Erasure != nil })},
}
