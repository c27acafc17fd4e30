package worker

import (
	"context"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

var conflicted = handler.Outcome{Kind: handler.NotApplied, Cause: handler.Conflict, Report: handler.Report{Status: 409}}

// Invariant worker/W19: a second 409 removes the doubt of the first, and no other.
func TestConflict_SecondRemovesOnlyTheDoubtOfTheFirst(t *testing.T) {
	declared, replayed := conflicted, conflicted
	declared.Cause, replayed.Cause = 0, handler.Stored
	const refused, exhausted = message.DownstreamRejected, message.AttemptsExhausted
	for name, test := range map[string]struct {
		steps          string
		script         outcomes
		reason, effect string
	}{
		"the gateway's repeat":    {"", outcomes{conflicted, succeeded}, "", journal.EffectApplied},
		"twice":                   {"", outcomes{conflicted, conflicted}, refused, journal.EffectNone},
		"twice in a later step":   {"a b", outcomes{conflicted, succeeded, conflicted, conflicted}, refused, journal.EffectPartial},
		"a 429 between":           {"", outcomes{conflicted, throttled, throttled, conflicted}, refused, journal.EffectNone},
		"a timeout between":       {"", outcomes{conflicted, timedOut, conflicted}, exhausted, journal.EffectUnknown},
		"a crash between":         {"", outcomes{conflicted, crashed, conflicted, conflicted}, exhausted, journal.EffectUnknown},
		"then another rejection":  {"", outcomes{conflicted, rejected}, refused, journal.EffectUnknown},
		"then a replayed 409":     {"", outcomes{conflicted, replayed}, refused, journal.EffectNone},
		"a replayed response":     {"", outcomes{replayed}, refused, journal.EffectNone},
		"declared as a rejection": {"", outcomes{declared}, refused, journal.EffectNone},
		"without a key":           {"-", outcomes{conflicted}, refused, journal.EffectNone},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.deploy(test.steps)
				b.handler.Retry.Attempts = 2
				b.script(test.script...)
				b.wantEnd(taskOfRun(1), test.reason, test.effect, len(test.script))
			})
		})
	}
}

// Invariant worker/W19: the effect is unknown until the second call, which has the same key and follows the timeout.
func TestConflict_IsAskedAgainAfterTheTimeout(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		var times []time.Time
		b.handler.Retry.Attempts = 1
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			times = append(times, time.Now())
			return conflicted
		}
		b.deliver(t.Context(), 1)
		if c := b.stored(); c.Status != claim.StatusInProgress || c.Effect() != journal.EffectUnknown {
			t.Fatalf("after the first 409: %s with the effect %s", c.Status, c.Effect())
		}
		b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectNone, 2)
		if gap := times[1].Sub(times[0]); gap < b.handler.Steps[0].Timeout || b.calls[1].Key != b.calls[0].Key {
			t.Errorf("the calls %+v are %v apart", b.calls, gap)
		}
	})
}

// Release 0.8.0 preserves Claim.ConflictFence, but its attempt may have made a call (worker/W19).
func TestConflict_AttemptOfAnOlderWorkerStaysInDoubt(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Retry.Attempts = 1
		b.script(conflicted)
		b.deliver(t.Context(), 1)
		b.edit(func(c *claim.Claim) { c.Fence++; c.Pending.Unrecorded++ })
		b.wantEnd(taskOfRun(1), message.AttemptsExhausted, journal.EffectUnknown, 2)
	})
}
