package worker

import (
	"context"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

func TestPoll_NeverRepeatsTheCall(t *testing.T) { // W4
	for name, test := range map[string]struct {
		replies        outcomes
		reason, effect string
	}{
		"succeeds":         {outcomes{pending, timedOut, throttled, succeeded}, "", claim.EffectApplied},
		"survives a crash": {outcomes{crashed, succeeded}, "", claim.EffectApplied},
		"fails":            {outcomes{pending, rejected}, claim.DownstreamRejected, claim.EffectNone},
		"cannot be polled": {outcomes{{Effect: message.EffectNotApplied, NoCall: true}}, claim.OutcomeUnknown, claim.EffectUnknown},
		"always throttled": {outcomes{throttled}, claim.DeadlinePassed, claim.EffectUnknown},
	} {
		for _, steps := range []string{"", "-"} {
			t.Run(name+steps, func(t *testing.T) {
				inBubble(t, func(t *testing.T, b *bench) {
					b.deploy(steps)
					b.declared.Polls, b.declared.Attempts, b.replies = true, 1, test.replies
					b.script(accepted)
					b.deliver(t.Context(), 1)
					b.wantWaiting(claim.WaitPolling)
					time.Sleep(48 * time.Hour) // polling needs no key
					b.wantEnd(taskOfRun(1), test.reason, test.effect, 1)
					if last := b.queries[len(b.queries)-1]; last.Operation != accepted.Operation {
						t.Errorf("polled %q", last.Operation)
					}
					if test.reason == claim.DeadlinePassed { // a replay resumes polling
						b.replies = outcomes{succeeded}
						b.wantEnd(taskOfRun(2), "", claim.EffectApplied, 1)
					}
				})
			})
		}
	}
}

func TestPoll_WaitsForTheUpgradeThenFeedsTheNextStep(t *testing.T) { // W4
	inBubble(t, func(t *testing.T, b *bench) {
		b.steps("-a", "b")
		b.declared.Steps[0].Polls, b.replies = true, outcomes{succeeded}
		b.script(accepted, succeeded)
		b.Upgraded = func(context.Context) bool { return false }
		if s := b.deliver(t.Context(), 1); len(b.calls) > 0 || s.Action != delivery.ScheduleRetry || !strings.Contains(s.Description, "taskctl upgrade") {
			t.Errorf("%+v after %d calls", s, len(b.calls))
		}
		b.Upgraded = nil
		b.wantEnd(taskOfRun(1), "", claim.EffectApplied, 2)
		if next := b.calls[1]; next.Results["a"].Ref != succeeded.Ref || next.Operation != "" {
			t.Errorf("the next step got %+v", next)
		}
	})
}

func TestLookup_NeverRepeatsTheCall(t *testing.T) { // W5
	for cause, c := range map[string]struct {
		steps  string
		call   message.Outcome
		reason string
	}{
		"lost response": {"-a b", timedOut, claim.OutcomeUnknown},
		"crash":         {"-a b", crashed, claim.OutcomeUnknown},
		"expired key":   {"a b", timedOut, claim.KeyWindowPassed},
	} {
		for finding, replies := range map[string]outcomes{
			"":                    {timedOut, succeeded},
			"lookup did not find": {rejected},
			"lookup failed":       {timedOut, timedOut, timedOut, timedOut, timedOut},
		} {
			t.Run(cause+"/"+finding, func(t *testing.T) {
				inBubble(t, func(t *testing.T, b *bench) {
					b.deploy(c.steps)
					b.declared.Steps[0].Lookup, b.replies = true, replies
					b.script(c.call, succeeded)
					if cause == "crash" { // the lookup of the worker that is cut off is lost with it
						b.replies = append(outcomes{timedOut}, replies...)
					}
					lookups := len(b.replies)
					b.deliver(t.Context(), 1)
					time.Sleep(48 * time.Hour)
					if finding == "" {
						b.wantEnd(taskOfRun(1), "", claim.EffectApplied, 2)
					} else if f := b.wantEnd(taskOfRun(1), c.reason, claim.EffectUnknown, 1).Failure; f == nil || !strings.Contains(f.Description, finding) {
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
