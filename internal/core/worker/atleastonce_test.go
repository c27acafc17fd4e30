package worker

import (
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// An at-least-once call is retried and replayed without a key, even after the other steps' key window. A rejection
// leaves its unanswered call unknown (worker/W13).
func TestAtLeastOnce_OutlastsTheKeyWindow(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.atLeastOnce(0, "charge", "mail", "record")
		b.script(succeeded, rejected)
		b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectPartial, 2)
		b.script(timedOut, rejected)
		b.wantEnd(taskOfRun(2), message.DownstreamRejected, journal.EffectUnknown, 4)
		time.Sleep(48 * time.Hour)
		b.script(succeeded)
		b.wantEnd(taskOfRun(3), "", journal.EffectApplied, 6)
		b.wantCalls("charge 82f3/charge", "mail ", "mail ", "mail ", "mail ", "record 82f3/record")
	})
}

// No cause of an unknown outcome lets a run make more calls than it has tries (worker/W14).
func TestAtLeastOnce_EveryUnknownOutcomeSpendsATry(t *testing.T) {
	unavailable := handler.Outcome{Kind: handler.Unknown, Retry: handler.Free, Report: handler.Report{Status: 503}}
	for name, c := range map[string]struct {
		attempts int
		mail     []handler.Outcome
		reason   string
	}{
		"503":                   {2, []handler.Outcome{unavailable, unavailable}, message.AttemptsExhausted},
		"a crash":               {1, []handler.Outcome{crashed}, message.AttemptsExhausted},
		"a crash, then timeout": {2, []handler.Outcome{crashed, timedOut}, message.AttemptsExhausted},
		"timeout, then a crash": {2, []handler.Outcome{timedOut, crashed}, message.AttemptsExhausted},
		"a crash with one left": {2, []handler.Outcome{crashed, succeeded}, ""},
		"429 has no effect":     {2, []handler.Outcome{timedOut, throttled, throttled, succeeded}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.atLeastOnce(c.attempts, "mail")
				b.script(c.mail...)
				if c.reason == "" {
					b.wantEnd(taskOfRun(1), "", journal.EffectApplied, len(c.mail))
					return
				}
				b.wantEnd(taskOfRun(1), c.reason, journal.EffectUnknown, len(c.mail))
				b.script(timedOut)
				b.wantEnd(taskOfRun(2), c.reason, journal.EffectUnknown, len(c.mail)+c.attempts)
			})
		})
	}
}

// A step has at most 8 effects, whatever its handler declares and its earlier steps have spent. Only a handler that is
// one call can declare more (worker/W14).
func TestAtLeastOnce_HasAtMostEightEffects(t *testing.T) {
	unavailable := handler.Outcome{Kind: handler.Unknown, Retry: handler.Free, Report: handler.Report{Status: 503}}
	for name, c := range map[string]struct {
		steps    []string // nil for a handler that is one call
		attempts int      // 0 is the default
		before   []handler.Outcome
		calls    int
	}{
		"one call":               {nil, 0, nil, 8},
		"one call that declares": {nil, 12, nil, 12},
		"a step":                 {[]string{"mail", "record"}, 0, nil, 8},
		"a step, with 50":        {[]string{"mail", "record"}, 50, nil, 8},
		"a step, with a crash":   {[]string{"mail", "record"}, 0, []handler.Outcome{crashed}, 8},
		"after a failing step":   {[]string{"charge", "mail"}, 0, append(slices.Repeat([]handler.Outcome{timedOut}, 10), succeeded), 11 + 8},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				if c.steps == nil {
					b.handler.Steps[0].AtLeastOnce, b.handler.Steps[0].KeyWindow = true, 0
				} else {
					b.atLeastOnce(0, c.steps...)
				}
				b.handler.Retry = handler.RetryPolicy{Attempts: c.attempts, Declared: c.attempts > 0}.WithDefaults(true)
				b.script(append(c.before, unavailable)...)
				b.wantEnd(taskOfRun(1), message.AttemptsExhausted, journal.EffectUnknown, c.calls)
			})
		})
	}
}

func TestAtLeastOnce_CrashAtAnEarlierStepSpendsNoTry(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.atLeastOnce(1, "charge", "mail")
		b.script(crashed, succeeded)
		b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 3)
	})
}

func TestAtLeastOnce_UnsavedResultSpendsATry(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.atLeastOnce(2, "mail", "record")
		b.arm(control.Rule{Match: control.Match{Operation: "replace", Body: map[string]any{"/steps/mail/resultRef": "/mail"}}, Do: "drop"})
		b.wantEnd(taskOfRun(1), message.AttemptsExhausted, journal.EffectUnknown, 2)
	})
}

// A 2xx that proves nothing is not followed by another call, and a replay needs an assertion (worker/W18).
func TestAtLeastOnce_UnprovenResponseIsNotRepeated(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.atLeastOnce(0, "mail")
		b.script(handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Cause: handler.Unproven}, succeeded)
		c := b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 1)
		if got := c.Replay(time.Now()); got != claim.ReplayNeedsAssertion {
			t.Errorf("a replay is %v, want it to need an assertion", got)
		}
	})
}

// atLeastOnce declares steps, of which "mail" is at least once. With 0 attempts, the handler declares none.
func (b *env) atLeastOnce(attempts int, names ...string) {
	b.steps(names...)
	mail := &b.handler.Steps[slices.Index(names, "mail")]
	mail.AtLeastOnce, mail.KeyWindow = true, 0
	if attempts > 0 {
		b.handler.Retry.Attempts, b.handler.Retry.Declared = attempts, true
	}
}
