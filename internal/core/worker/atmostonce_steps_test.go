package worker

import (
	"bytes"
	"encoding/json/v2"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// eachNonIdempotentStep runs test once for each of a handler's three non-idempotent steps, after a worker has died
// during that step's call. test receives the step's name and the number of calls so far.
func eachNonIdempotentStep(t *testing.T, lookup bool, test func(t *testing.T, b *env, step string, called int)) {
	for step, before := range map[string]int{"charge": 0, "print": 1, "post": 3} {
		t.Run(step, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("-charge", "-print", "record", "-post")
				for i := range b.handler.Steps {
					if lookup {
						b.handler.Steps[i].Lookup = b.query
					}
				}
				b.script(append(slices.Repeat(outcomes{succeeded}, before), handler.Outcome{Kind: handler.Applied, Report: handler.Report{Description: crashed.Description}}, succeeded)...)
				b.deliver(t.Context(), 1)
				test(t, b, step, before+1)
			})
		})
	}
}

// After a crash in any of several non-idempotent steps, the task fails at that step. Only a replay with an operator's
// assertion calls the step again (worker/W1, claim/C11).
func TestSeveralAtMostOnce_TakeoverRepeatsNone(t *testing.T) {
	eachNonIdempotentStep(t, false, func(t *testing.T, b *env, step string, called int) {
		c := b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, called)
		if c.StepToResolve() != step || c.Repeatable() || c.Replay(time.Now()) != claim.ReplayNeedsAssertion {
			t.Errorf("failed at %q, repeatable %t, eligibility %d", c.StepToResolve(), c.Repeatable(), c.Replay(time.Now()))
		}
		b.wantEnd(taskOfRun(2), message.OutcomeUnknown, journal.EffectUnknown, called)
		asserted := taskOfRun(3)
		asserted.Asserted = true
		b.wantEnd(asserted, "", journal.EffectApplied, 5)
	})
}

// Invariant worker/W5: a lookup completes a step only if it finds the effect, and never causes another call.
func TestSeveralAtMostOnce_LookupFindsEach(t *testing.T) {
	eachNonIdempotentStep(t, true, func(t *testing.T, b *env, step string, _ int) {
		b.replies = outcomes{succeeded}
		b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 4)
		if len(b.queries) != 1 || b.queries[0].Step != step {
			t.Errorf("lookups: %+v", b.queries)
		}
	})
}

// After a crash, an idempotent step between two non-idempotent ones is repeated with the same key, within its key
// window (worker/W2).
func TestSeveralAtMostOnce_IdempotentStepBetweenIsRepeated(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("-charge", "record", "-post")
		b.script(succeeded, crashed, succeeded)
		b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 4)
		b.wantCalls("charge ", "record 82f3/record", "record 82f3/record", "post ")
	})
}

// If the second non-idempotent step is rejected, the effect is "partial" (claim/C13). A replay is safe, and calls only
// that step.
func TestSeveralAtMostOnce_RejectionIsSafeToReplay(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("-charge", "-post")
		b.script(succeeded, rejected, succeeded)
		if c := b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectPartial, 2); c.Replay(time.Now()) != claim.ReplaySafe {
			t.Errorf("eligibility %d", c.Replay(time.Now()))
		}
		b.wantEnd(taskOfRun(2), "", journal.EffectApplied, 3)
	})
}

func TestSeveralAtMostOnce_AloneStoresItsFields(t *testing.T) {
	for list, several := range map[string]bool{"a -b c": false, "a -b -c": true} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(list)
			stored, err := json.Marshal(b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 3))
			if err != nil || bytes.Contains(stored, []byte("atMostOnce")) != several || !bytes.Contains(stored, []byte(`"keylessStep":"b"`)) {
				t.Errorf("%s: stored %s, %v", list, stored, err)
			}
		})
	}
}

// Step b times out while it is idempotent, and a new handler then declares it non-idempotent. The claim has no list of
// steps, and so can name only one non-idempotent step, here a. Any other step may already have been called with a key,
// so the worker must not call b again.
// Invariant claim/C11: a worker continues a task only if the steps that may have been applied are unchanged.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestSeveralAtMostOnce_ClaimWithoutAPlanIsNotAdopted(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.deploy("-a b")
		b.script(succeeded, timedOut)
		b.deliver(t.Context(), 1)
		b.edit(func(c *claim.Claim) { c.Plan.Steps = nil })
		b.deploy("-a -b")
		b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 2)
	})
}
