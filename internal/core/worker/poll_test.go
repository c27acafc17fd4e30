package worker

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Invariant worker/W4: once the downstream's acceptance of an operation is saved, the call is not repeated.
func TestPoll_NeverRepeatsTheCall(t *testing.T) {
	for name, test := range map[string]struct {
		replies        outcomes
		reason, effect string
	}{
		"succeeds":         {outcomes{pending, timedOut, throttled, succeeded}, "", journal.EffectApplied},
		"survives a crash": {outcomes{crashed, succeeded}, "", journal.EffectApplied},
		"fails":            {outcomes{pending, rejected}, message.DownstreamRejected, journal.EffectNone},
		"cannot be polled": {outcomes{{Kind: handler.NotApplied, Cause: handler.NotSent}}, message.OutcomeUnknown, journal.EffectUnknown},
		"always throttled": {outcomes{throttled}, message.DeadlinePassed, journal.EffectUnknown},
	} {
		for _, steps := range []string{"", "-"} {
			t.Run(name+steps, func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					b.deploy(steps)
					b.handler.Steps[0].Poll, b.handler.Retry.Attempts, b.replies = b.query, 1, test.replies
					b.script(accepted)
					b.deliver(t.Context(), 1)
					b.wantWaiting(claim.WaitPolling)
					time.Sleep(48 * time.Hour) // polling continues after the key window has ended
					b.wantEnd(taskOfRun(1), test.reason, test.effect, 1)
					if last := b.queries[len(b.queries)-1]; last.Operation != accepted.Operation.Ref {
						t.Errorf("polled %q", last.Operation)
					}
					if test.reason == message.DeadlinePassed { // a replay resumes polling
						b.replies = outcomes{succeeded}
						b.wantEnd(taskOfRun(2), "", journal.EffectApplied, 1)
					}
				})
			})
		}
	}
}

// A step that polls is called once (worker/W4), and the next step gets the poll's result.
func TestPoll_FeedsTheNextStep(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("-a", "b")
		b.handler.Steps[0].Poll, b.replies = b.query, outcomes{succeeded}
		b.script(accepted, succeeded)
		b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 2)
		if next := b.calls[1]; next.Results["a"].Ref != succeeded.Result.Ref || next.Operation != "" {
			t.Errorf("the next step got %+v", next)
		}
	})
}

// Invariant worker/W5: a lookup completes a step only if it finds the effect, and never causes another call.
func TestLookup_NeverRepeatsTheCall(t *testing.T) {
	for cause, c := range map[string]struct {
		steps  string
		call   handler.Outcome
		reason string
	}{
		"lost response": {"-a b", timedOut, message.OutcomeUnknown},
		"crash":         {"-a b", crashed, message.OutcomeUnknown},
		"expired key":   {"a b", timedOut, message.KeyWindowPassed},
	} {
		for finding, replies := range map[string]outcomes{
			"":                    {timedOut, succeeded},
			"lookup did not find": {rejected},
			"lookup failed":       {timedOut, timedOut, timedOut, timedOut, timedOut},
		} {
			t.Run(cause+"/"+finding, func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					b.deploy(c.steps)
					b.handler.Steps[0].Lookup, b.replies = b.query, replies
					b.script(c.call, succeeded)
					if cause == "crash" { // the crashing worker makes a lookup too, but cannot record its result
						b.replies = append(outcomes{timedOut}, replies...)
					}
					lookups := len(b.replies)
					b.deliver(t.Context(), 1)
					time.Sleep(48 * time.Hour)
					if finding == "" {
						b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 2)
					} else if f := b.wantEnd(taskOfRun(1), c.reason, journal.EffectUnknown, 1).Failure; f == nil || !strings.Contains(f.Description, finding) {
						t.Errorf("failure %+v", f)
					}
					if len(b.queries) != lookups {
						t.Errorf("%d lookups, want %d", len(b.queries), lookups)
					}
				})
			})
		}
	}
}
