package worker

import (
	"context"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// expiring makes the worker read an existing queue, and returns the expiry of a message sent now.
func (b *env) expiring(ttl time.Duration) time.Time {
	b.Decode = func(ctx context.Context, d delivery.Delivery) (Task, error) {
		task, err := DecodeTask(ctx, d)
		task.Source, task.Origin = claim.ExistingQueue, &claim.Origin{Consumer: "orders", Key: "7"}
		return task, err
	}
	return time.Now().Add(ttl)
}

// deliverUntil delivers a message and its retries until it is settled for good, or an hour has passed.
func (b *env) deliverUntil(expiry time.Time) (s delivery.Settlement) {
	for task, end := taskOfRun(1), time.Now().Add(time.Hour); ; time.Sleep(s.Delay) {
		d := b.delivery(task, 1)
		d.ExpiresAt = expiry
		if s = b.Handle(b.t.Context(), d); s.Action != delivery.ScheduleRetry || time.Now().After(end) {
			return s
		}
	}
}

// Invariant worker/W9: on an existing queue, no task starts after its message has expired.
func TestExpiry_StartsNoTask(t *testing.T) {
	const ttl = 10 * time.Second
	longThrottle := throttled
	longThrottle.After = time.Minute
	slowStart := func(b *env) {
		time.Sleep(ttl - time.Second)
		b.afterWrite(func(c claim.Claim) {
			if c.Pending.CallStarted {
				time.Sleep(2 * time.Second)
			}
		})
	}
	for name, c := range map[string]struct {
		step  string
		delay func(*env)
		calls int
	}{
		"on arrival":             {"a", func(*env) { time.Sleep(ttl) }, 0},
		"during a Retry-After":   {"a", func(b *env) { b.script(longThrottle) }, 1},
		"while paused":           {"a", func(b *env) { b.Admission = &fakeGate{closed: true} }, 0},
		"while rate-limited":     {"-a", func(b *env) { b.Admission = &fakeGate{wait: time.Minute} }, 0},
		"while saving the start": {"-a", slowStart, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps(c.step)
				expiry := b.expiring(ttl)
				c.delay(b)
				s, stored := b.deliverUntil(expiry), b.stored()
				if s.Reason != message.MessageExpired || s.Claim != stored.ID || len(b.calls) != c.calls || len(b.published) > 0 {
					t.Fatalf("%+v after %d calls and %d events", s, len(b.calls), len(b.published))
				}
				if late := time.Since(expiry); late < 0 || late > ttl {
					t.Errorf("dead-lettered %v after the expiry", late)
				}
				b.Admission = nil
				b.script(succeeded)
				b.wantEnd(taskOfRun(1), "", journal.EffectApplied, c.calls+1) // a resend or a replay still runs the task
			})
		})
	}
}

// Invariant worker/W9: on an existing queue, no task starts after its message has expired.
func TestExpiry_BarsAFirstCallThatWaited(t *testing.T) {
	for _, c := range []struct {
		steps  []string // the last step waits until the message has expired, as if for an access token
		reason string
		sent   int
	}{
		{[]string{"a"}, message.MessageExpired, 0},
		{[]string{"-a"}, message.MessageExpired, 0},
		{[]string{"a", "b"}, "", 2},
		{[]string{"a", "-b"}, "", 2},
	} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps(c.steps...)
			sent := 0
			b.respond = func(_ context.Context, call handler.Call) handler.Outcome {
				if len(b.calls) == len(c.steps) {
					time.Sleep(3 * time.Second)
				}
				if call.Barred != nil && call.Barred() != "" {
					return handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Cause: handler.NotSent}
				}
				sent++
				return succeeded
			}
			if s := b.deliverUntil(b.expiring(2 * time.Second)); s.Reason != c.reason || sent != c.sent {
				t.Errorf("%q: %+v after %d requests", c.steps, s, sent)
			}
			if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete || sent != len(c.steps) {
				t.Errorf("%q: a resend gave %+v after %d requests", c.steps, s, sent)
			}
		})
	}
}

// Invariant worker/W9: an expired message leaves its claim open for a resend or a replay.
func TestExpiry_DelaysNoResend(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.deliverUntil(b.expiring(0))
		if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
			t.Errorf("%s in %v, want the task to run at once", s.Action, s.Delay)
		}
	})
}

// Invariant worker/W9: a task that may have had an effect continues after its message expires.
func TestExpiry_StopsNoTaskThatMayHaveAnEffect(t *testing.T) {
	for name, c := range map[string]struct {
		steps []string
		calls outcomes
	}{
		"finished step":      {[]string{"a", "b"}, outcomes{succeeded, throttled, throttled, succeeded}},
		"unknown outcome":    {[]string{"a"}, outcomes{timedOut, throttled, succeeded}},
		"accepted operation": {[]string{"a"}, outcomes{accepted}},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps(c.steps...)
				b.handler.Steps[0].Poll, b.replies = b.query, outcomes{pending, pending, succeeded}
				b.script(c.calls...)
				expiry := b.expiring(time.Second)
				for _, message := range []string{"the message", "its expired duplicate"} {
					if s := b.deliverUntil(expiry); s.Action != delivery.Complete || len(b.calls) != len(c.calls) {
						t.Errorf("%s: %+v after calls %q", message, s, b.callList())
					}
				}
			})
		})
	}
}

// A task that may have had an effect continues after its message expires (worker/W9), but it still waits while its
// task type is paused.
func TestExpiry_DoesNotBypassAPause(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.script(timedOut)
		expiry := b.expiring(time.Second)
		b.deliver(t.Context(), 1)
		b.Admission = &fakeGate{closed: true}
		from := b.hub.Last()
		if s := b.deliverUntil(expiry); s.Action != delivery.ScheduleRetry || len(b.calls) != 1 || b.writes(from) > 0 {
			t.Errorf("%+v after %d calls and %d writes", s, len(b.calls), b.writes(from))
		}
	})
}

// The clock of Service Bus, not the worker's, decides whether a message has expired (worker/W9).
func TestExpiry_UsesBrokerTime(t *testing.T) {
	for ahead, want := range map[time.Duration]delivery.Action{time.Minute: delivery.DeadLetter, -time.Minute: delivery.Complete} {
		withEnv(t, func(t *testing.T, b *env) {
			d := b.delivery(taskOfRun(1), 1)
			d.ExpiresAt, d.LockedAt = b.expiring(0), d.LockedAt.Add(ahead)
			if s := b.Handle(t.Context(), d); s.Action != want {
				t.Errorf("the broker is %v ahead: %s, want %s", ahead, s.Action, want)
			}
		})
	}
}

// A message's expiry stops a task only on an existing queue (worker/W9). An orchestrator's task still runs.
func TestExpiry_DoesNotApplyToAnExecution(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		if s := b.deliverUntil(time.Now()); s.Action != delivery.Complete || len(b.calls) != 1 {
			t.Errorf("%+v after %d calls", s, len(b.calls))
		}
	})
}
