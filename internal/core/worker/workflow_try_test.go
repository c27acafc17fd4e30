package worker

import (
	"testing"

	"oneeffect/internal/core/journal"
)

// A TryStep is called once, stops nothing, and has the same outcome in a later run of the function (worker/W15).
func TestTryStep_HasTheSameOutcomeInEveryRun(t *testing.T) {
	withFlow(t, "*a *b *c ~s d", func(_ *testing.T, f *flowEnv) {
		f.outcomes["b"], f.outcomes["c"] = refusal, lostReply
		f.receive("m")
		f.retry("m")
		f.expect("complete, completed applied;none;unknown;: a b c d")
	})
}

// A task for which no other waits stays partial after only a TryStep, and its replay skips that (worker/W22).
func TestTryStep_RejectionAfterItCanBeReplayed(t *testing.T) {
	withFlow(t, "*a b", func(t *testing.T, f *flowEnv) {
		f.outcomes["b"] = refusal
		f.receive("m")
		if c := f.stored(); c.Effect() != journal.EffectPartial || !c.FailedAfterTries() {
			t.Errorf("the effect is %s, and FailedAfterTries is %t", c.Effect(), c.FailedAfterTries())
		}
		f.replay()
		f.expect("complete, completed applied;: a b b")
	})
}
