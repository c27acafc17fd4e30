package model

import (
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

var (
	twoSteps     = keyScenario{description: "two steps", steps: []string{stepFirst, stepOnce}}
	anOperation  = keyScenario{description: "an operation", steps: []string{stepAsync}, erases: true}
	aRead        = keyScenario{description: "a workflow that reads", steps: []string{stepRead, stepLast}, restarts: true}
	aRepair      = keyScenario{description: "a repair to another key", steps: []string{stepOnce}, repairs: true, erases: true}
	aDeployment  = keyScenario{description: "workers without the option", steps: []string{stepFirst, stepLast}, plain: true}
	aBacklog     = keyScenario{description: "a key that changes hands", steps: []string{stepOnce}, backlog: true}
	anEmptyKey   = keyScenario{description: "an empty key", steps: []string{stepLast}, emptyKey: true}
	keyScenarios = []keyScenario{twoSteps, anOperation, aRead, aRepair, aDeployment, aBacklog, anEmptyKey, anExpiry}
)

// Two tasks with one key never both may act, and both can always finish (exclusive/X1, X2, X3, X4, X5, X6, X7, X9, X10).
func TestExclusive_HoldsInEveryInterleaving(t *testing.T) { checkKeyScenarios(t, keyScenarios...) }

func checkKeyScenarios(t *testing.T, scenarios ...keyScenario) {
	t.Helper()
	limits := []keyLimits{{workers: 2, faults: 1}}
	if *deep {
		limits = []keyLimits{{workers: 2, faults: 2}, {workers: 2, faults: 1, bothFail: true}, {workers: 3, faults: 1}}
	}
	for _, scenario := range scenarios {
		t.Run(scenario.description, func(t *testing.T) {
			for _, l := range limits {
				states, violation, trace := exploreKeys(t, scenario, keyMutant{}, l)
				t.Logf("%+v: %d states", l, states)
				if violation != "" {
					t.Fatalf("%s:\n%s", violation, trace)
				}
			}
		})
	}
}

// keyMutant breaks one rule, by altering what Cosmos DB stores or returns.
type keyMutant struct {
	description string
	scenario    keyScenario
	want        string

	holder        func(*claim.Stored) // alters the other task's claim as a worker reads it
	written       func(*claim.Claim)
	unconditional keyVerb // the request that ignores the item's ETag
	keepsOwnItem  bool    // a write that does not change the holder leaves the ETag
	claimsLag     bool    // even on the primary replica
	itemsLag      bool
	takenAgo      time.Duration // if set, every item shows that its holder took the key this long ago
}

// freesIf makes a holder look completed under a condition.
func freesIf(condition func(*claim.Stored) bool) func(*claim.Stored) {
	return func(s *claim.Stored) {
		if condition(s) {
			s.Claim.Status, s.Claim.Result = claim.StatusCompleted, &claim.Result{}
		}
	}
}

func failedWith(effect string) func(*claim.Stored) bool {
	return func(s *claim.Stored) bool { return s.Claim.Status == claim.StatusFailed && s.Claim.Effect() == effect }
}

var keyMutants = []keyMutant{
	{description: "the item is written unconditionally", scenario: aRepair, want: keyIsShared, unconditional: writesItem},
	{description: "the item is deleted unconditionally", scenario: aRepair, want: keyIsShared, unconditional: deletesItem},
	{description: "a holder does not rewrite its item", scenario: aRepair, want: keyIsShared, keepsOwnItem: true},
	{description: "the holder's claim is read from a replica", scenario: twoSteps, want: keyIsShared, claimsLag: true},
	{description: "the item is read from a replica", scenario: anOperation, want: waiterInDoubt, itemsLag: true},
	{description: "an expired lease frees the key", scenario: aRepair, want: keyIsShared, holder: freesIf(func(s *claim.Stored) bool {
		return s.Age > 0 && s.Claim.Phase() == claim.PhaseHeld
	})},
	{description: "a released claim frees the key", scenario: anOperation, want: keyIsShared, holder: freesIf(func(s *claim.Stored) bool { return s.Claim.Phase().Waits() })},
	{description: "a partial effect frees the key", scenario: twoSteps, want: keyIsShared, holder: freesIf(failedWith(journal.EffectPartial))},
	{description: "an unknown effect frees the key", scenario: aRepair, want: keyIsShared, holder: freesIf(failedWith(journal.EffectUnknown))},
	{description: "a cancel frees the key at once", scenario: aRepair, want: keyFreedEarly, holder: freesIf(func(s *claim.Stored) bool { return s.Claim.Finished() })},
	{description: "an idle claim's operation has ended", scenario: anOperation, want: keyFreedEarly, holder: func(s *claim.Stored) {
		if c := &s.Claim; c.Cancellation != nil {
			s.Age += time.Duration(c.Cancellation.IdleSeconds) * time.Second
		}
	}},
	{description: "a failure without an effect keeps the key", scenario: aRepair, want: rivalsAreBlocked, holder: func(s *claim.Stored) {
		if failedWith(journal.EffectNone)(s) {
			s.Claim.Status = claim.StatusInProgress
		}
	}},
	{description: "a cancelled task keeps the key", scenario: aRepair, want: rivalsAreBlocked, holder: func(s *claim.Stored) { s.Age = 0 }},
	{description: "an erase removes the key", scenario: aRepair, want: keyFreedEarly, written: func(c *claim.Claim) {
		if c.Erasure != nil {
			c.Exclusion.Key = ""
		}
	}},
	{description: "a repair keeps the old key", scenario: aRepair, want: keyIsShared, written: func(c *claim.Claim) {
		if len(c.Repairs) > 0 {
			c.Exclusion.Key = keyHashes[1]
		}
	}},
	{description: "a task that starts again takes another key", scenario: aRead, want: keyIsShared, written: func(c *claim.Claim) {
		if len(c.Repairs) > 0 {
			c.Exclusion.Key = keyHashes[1]
		}
	}},
	{description: "a waiter's attempt counts as a call", scenario: aRepair, want: waiterInDoubt, written: func(c *claim.Claim) {
		if c.Excluded() {
			c.Pending.Unrecorded = 1
		}
	}},
	{description: "a busy key looks blocked", scenario: aBacklog, want: waiterGivesUp, takenAgo: 2 * time.Hour},
	{description: "a blocked key looks busy", scenario: aBacklog, want: waiterOutstays, takenAgo: time.Minute},
	{description: "a holder forgets its attempts, as a waiter does", scenario: twoSteps, want: holderForgets, written: func(c *claim.Claim) {
		if c.Released {
			c.ForgetAttempts()
		}
	}},
	{description: "an unsettled claim gets a key", scenario: aDeployment, want: keyFreedEarly, written: func(c *claim.Claim) {
		if c.Unsettled() {
			c.Exclusion.Key = keyHashes[0]
		}
	}},
	{description: "a replay uses an earlier read", scenario: aRead, want: staleReadUsed, written: func(c *claim.Claim) {
		if c.Status == claim.StatusFailed && c.HasRead() && c.Effect() == journal.EffectNone {
			c.Failure = &journal.Failure{Outcome: journal.EffectPartial}
		}
	}},
}

func TestExclusive_SearchCatchesMutants(t *testing.T) {
	for _, mu := range slices.Concat(keyMutants, holderMutants, tryMutants) {
		t.Run(mu.description, func(t *testing.T) {
			_, violation, trace := exploreKeys(t, mu.scenario, mu, keyLimits{workers: 2, faults: 1})
			if t.Log(trace); violation != mu.want {
				t.Errorf("got %q, want %q", violation, mu.want)
			}
		})
	}
}
