package worker

import (
	"context"
	"encoding/json/jsontext"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Invariant claim/C13: the effect is "none" or "partial" only if no call of the pending step can have been applied.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestEffect_AccountsForEveryAttempt(t *testing.T) {
	conflict := handler.Outcome{Kind: handler.NotApplied, Cause: handler.Conflict, Report: handler.Report{Status: 409}}
	noToken := handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Cause: handler.NotSent}
	for name, test := range map[string]struct {
		steps          string
		script         outcomes
		reason, effect string
	}{
		"never applied":            {"", outcomes{throttled, throttled, rejected}, message.DownstreamRejected, journal.EffectNone},
		"one timeout":              {"", outcomes{timedOut, throttled, rejected}, message.DownstreamRejected, journal.EffectUnknown},
		"one expired attempt":      {"", outcomes{throttled, crashed, rejected}, message.DownstreamRejected, journal.EffectUnknown},
		"a result ends the doubt":  {"a b", outcomes{timedOut, succeeded, rejected}, message.DownstreamRejected, journal.EffectPartial},
		"idempotent steps retry":   {"a -b c", outcomes{timedOut, succeeded, succeeded, timedOut, succeeded}, "", journal.EffectApplied},
		"conflict without doubt":   {"", outcomes{throttled, conflict, conflict}, message.DownstreamRejected, journal.EffectNone},
		"conflict after a timeout": {"", outcomes{timedOut, conflict, succeeded}, "", journal.EffectApplied},
		"conflicts spend attempts": {"", outcomes{timedOut, conflict, conflict, conflict}, message.AttemptsExhausted, journal.EffectUnknown},
		"no token is no call":      {"-", outcomes{noToken, succeeded}, "", journal.EffectApplied},
		"no request can be built":  {"-", outcomes{{Kind: handler.NotApplied, Cause: handler.NotSent}}, message.InvalidPayload, journal.EffectNone},
		"accepted without a poll":  {"-", outcomes{accepted}, message.OutcomeUnknown, journal.EffectUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.deploy(test.steps)
				b.handler.Retry.Attempts = 4
				b.script(test.script...)
				b.wantEnd(taskOfRun(1), test.reason, test.effect, len(test.script))
				for _, c := range b.calls {
					if !c.FirstCallAt.Equal(b.calls[0].FirstCallAt) {
						t.Errorf("FirstCallAt moved from %v to %v", b.calls[0].FirstCallAt, c.FirstCallAt)
					}
				}
			})
		})
	}
}

// An older worker's attempt has recorded no outcome, so its call may have been applied. The effect is then "unknown",
// although the downstream has refused every recorded call (claim/C13).
func TestEffect_AttemptOfAnOlderWorkerMayHaveApplied(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.script(throttled, rejected)
		b.deliver(t.Context(), 1)
		b.edit(func(c *claim.Claim) { c.Fence++; c.Pending.Unrecorded++ })
		b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectUnknown, 2)
	})
}

// If every call is throttled, none can have been applied. The task then retries beyond the key window, and fails at
// its deadline with the effect "none" (claim/C13).
func TestEffect_RefusalsOutlastTheKeyWindow(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Steps[0].KeyWindow = 30 * time.Minute
		b.script(throttled)
		if s, c := b.drain(taskOfRun(1)), b.stored(); s.Reason != message.DeadlinePassed || c.Effect() != journal.EffectNone {
			t.Errorf("%s, effect %s", s.Reason, c.Effect())
		}
	})
}

// Invariant claim/C14: if a replay is reported as safe, then it acquires the claim and may call the downstream.
func TestReplay_RunsExactlyWhenReportedSafe(t *testing.T) {
	for _, test := range []struct {
		steps string
		first handler.Outcome
		after time.Duration
		safe  bool
	}{
		{"", rejected, 48 * time.Hour, true},
		{"-", rejected, 48 * time.Hour, true},
		{"", timedOut, time.Hour, true},
		{"a -b", timedOut, time.Hour, true},
		{"", timedOut, 48 * time.Hour, false},
		{"-", timedOut, time.Hour, false},
	} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(test.steps)
			b.handler.Retry.Attempts = 1
			b.script(test.first, succeeded)
			b.drain(taskOfRun(1))
			time.Sleep(test.after)
			c := b.stored()
			safe := c.Replay(time.Now()) == claim.ReplaySafe
			if s := b.drain(taskOfRun(2)); safe != test.safe || (s.Action == delivery.Complete) != safe || (len(b.calls) > 1) != safe {
				t.Errorf("%+v: safe %t, then %s %s after %d calls", test, safe, s.Action, s.Reason, len(b.calls))
			}
		})
	}
}

// Invariant claim/C14: a replay gets a new key only on request, and only if the failed step was not applied.
func TestReplay_NewKeyOnlyIfNothingCanHaveApplied(t *testing.T) {
	stored := handler.Outcome{Kind: handler.NotApplied, Cause: handler.Stored}
	for _, test := range []struct {
		first handler.Outcome
		needs claim.Eligibility
		key   string
	}{{throttled, claim.ReplayNeedsNewKey, " 82f3/key/2"}, {timedOut, claim.ReplayNeedsAssertion, " 82f3"}} {
		withEnv(t, func(t *testing.T, b *env) {
			b.script(test.first, stored, timedOut, succeeded)
			b.drain(taskOfRun(1))
			if c := b.stored(); c.Replay(time.Now()) != test.needs {
				t.Errorf("eligibility %d, want %d", c.Replay(time.Now()), test.needs)
			}
			replay := taskOfRun(2)
			replay.NewKey = true
			b.deliverTask(t.Context(), replay, 1)
			b.onExistingQueue()
			b.drain(taskOfRun(1)) // a late message of run 1 must use the replay's idempotency key
			b.wantCalls(" 82f3", " 82f3", test.key, test.key)
		})
	}
}

func TestRecords_CostNoWriteAndStayOutOfTheLog(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		var log strings.Builder
		b.Log = slog.New(slog.NewTextHandler(&log, nil))
		b.steps("a")
		script := outcomes{
			{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Status: 500, Description: "500", Excerpt: strings.Repeat("secret", 1000)}},
			{Kind: handler.Applied, Report: handler.Report{Status: 200, Warning: "no /id"}},
		}
		want := []claim.CallRecord{{Step: "a", Status: 500, Ms: 1000, Effect: "unknown", Error: "500", Excerpt: script[0].Excerpt[:509] + "…", Sent: handler.Sent{Key: "82f3/a"}}}
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			time.Sleep(time.Second)
			return b.next(&script)
		}
		from := b.hub.Last()
		c := b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 2)
		if !reflect.DeepEqual(c.Attempts[0].Calls, want) || c.Attempts[1].Calls[0].Status != 200 || b.writes(from) != 4 {
			t.Errorf("%d writes, attempts %+v", b.writes(from), c.Attempts)
		}
		for _, text := range []string{log.String(), c.Warning, string(b.published[0].Body)} {
			if strings.Contains(text, "secret") || !strings.Contains(text, "no /id") {
				t.Errorf("want the warning and no excerpt in %s", text)
			}
		}
	})
}

// A result is stored byte for byte, including the spelling of numbers and the order of fields (claim/C2).
func TestResults_AreStoredExactly(t *testing.T) {
	for _, value := range []string{`{"z":10.50,"a":"\"1.0"}`, `[9007199254740993]`, `1E2`, `-0`, `0.1234567890123456789`, strings.Repeat("[", 200) + strings.Repeat("]", 200)} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps("a", "b")
			result := handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: jsontext.Value(value)}}
			b.script(result, timedOut, result)
			c := b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 3)
			if retried := b.calls[2].Results["a"].Value; string(retried) != value || string(c.Result.Value) != value {
				t.Errorf("%s became step value %s and result %s", value, retried, c.Result.Value)
			}
		})
	}
}

// Invariant claim/C7: a message with the same key but another payload is rejected.
func TestPayloads_DifferByTheirLastDigit(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		one, other := taskOfRun(1), taskOfRun(1)
		one.Payload, other.Payload = jsontext.Value(`0.12345678901234567891`), jsontext.Value(`0.12345678901234567892`)
		b.drain(one)
		b.wantEnd(other, message.IdempotencyKeyReused, journal.EffectApplied, 1)
		// Digits is what tells such payloads apart. A claim in database format 1 lacks it, and must still match a
		// duplicate.
		b.edit(func(c *claim.Claim) { c.Digits = "" })
		b.wantEnd(one, "", journal.EffectApplied, 1)
	})
}

// Concurrent duplicates of a completed task make no call (claim/C1, claim/C2), and do not wait for each other.
func TestDuplicates_SettleTogether(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.Publish = nil
		b.deliver(t.Context(), 1)
		b.arm(control.Rule{Do: "delay", Delay: control.Duration(50 * time.Millisecond)})
		start := time.Now()
		var wg sync.WaitGroup
		for range 32 {
			wg.Go(func() {
				if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
					t.Errorf("%s after %v", s.Action, s.Delay)
				}
			})
		}
		wg.Wait()
		if took := time.Since(start); took > time.Second || len(b.calls) != 1 {
			t.Errorf("%d calls in %v", len(b.calls), took)
		}
	})
}

// A replay gets a new key only on request, and only if the failed step was not applied (claim/C14). A non-idempotent
// step gets that key in Call.NewKey. Call.Key stays empty.
func TestReplay_NewKeyReachesANonIdempotentStep(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.nonIdempotent()
		b.script(rejected, succeeded)
		b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectNone, 1)
		replay := taskOfRun(2)
		replay.NewKey = true
		b.wantEnd(replay, "", journal.EffectApplied, 2)
		if first, second := b.calls[0], b.calls[1]; first.NewKey != "" || second.NewKey != "82f3/key/2" || second.Key != "" {
			t.Errorf("calls are %+v and %+v", first, second)
		}
	})
}
