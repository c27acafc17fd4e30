package worker

import (
	"context"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The call is not repeated, and the failure asks for an assertion and a new key (worker/W35).
func TestObstructedKey_NeedsAnOperator(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("book")
		b.script((&handler.UnknownError{Obstructed: true}).Outcome())
		if c := b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 1); !c.StoredError() {
			t.Errorf("the failure %+v permits no new key", c.Failure)
		}
	})
}

// Only a call that reports NeverApplied clears the unknown outcome of an earlier call, and a retry keeps that
// (worker/W16).
func TestRuleOut_ClearsEarlierDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		script []handler.Outcome
		proof  int // the call that reports NeverApplied, from 1
		effect string
	}{
		"no proof":                {[]handler.Outcome{timedOut, rejected}, 0, journal.EffectUnknown},
		"after a timeout":         {[]handler.Outcome{timedOut, rejected}, 2, journal.EffectNone},
		"after a crash":           {[]handler.Outcome{crashed, rejected}, 2, journal.EffectNone},
		"before a retry":          {[]handler.Outcome{timedOut, throttled, rejected}, 2, journal.EffectNone},
		"before a timeout":        {[]handler.Outcome{throttled, timedOut, rejected}, 1, journal.EffectUnknown},
		"with an unknown outcome": {[]handler.Outcome{timedOut, timedOut, rejected}, 2, journal.EffectUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("book")
				call, calls := b.handler.Steps[0].Call, 0
				b.handler.Steps[0].Call = func(ctx context.Context, input handler.Call) handler.Outcome {
					calls++
					proves := calls == c.proof
					o := call(ctx, input)
					if proves {
						o.Cause = handler.NeverApplied
					}
					return o
				}
				b.script(c.script...)
				b.wantEnd(taskOfRun(1), message.DownstreamRejected, c.effect, len(c.script))
			})
		})
	}
}
