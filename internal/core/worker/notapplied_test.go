package worker

import (
	"testing"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Invariant worker/W20: a call without a key is repeated only if it declares that, and has applied nothing.
func TestRetryIfNotApplied_RepeatsOnlyAWait(t *testing.T) {
	for name, test := range map[string]struct {
		script         outcomes
		reason, effect string
	}{
		"a success":   {outcomes{throttled, throttled, succeeded}, "", journal.EffectApplied},
		"a timeout":   {outcomes{throttled, timedOut}, message.OutcomeUnknown, journal.EffectUnknown},
		"a crash":     {outcomes{throttled, crashed}, message.OutcomeUnknown, journal.EffectUnknown},
		"a rejection": {outcomes{throttled, rejected}, message.DownstreamRejected, journal.EffectNone},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(_ *testing.T, b *env) {
				b.nonIdempotent()
				b.handler.Steps[0].RetryIfNotApplied = true
				b.script(test.script...)
				b.wantEnd(taskOfRun(1), test.reason, test.effect, len(test.script))
			})
		})
	}
}
