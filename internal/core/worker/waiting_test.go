package worker

import (
	"context"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// Invariant worker/W6: a stopping worker starts no call, and releases the claim between steps.
func TestShutdown_ReleasesTheClaimBetweenSteps(t *testing.T) {
	for _, second := range []string{"b", "-b"} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps("a", second)
			shutdown, task := make(chan struct{}), taskOfRun(1)
			b.respond = func(context.Context, handler.Call) handler.Outcome {
				close(shutdown)
				return succeeded
			}
			d := b.delivery(task, 1)
			d.Shutdown = shutdown
			if s := b.Handle(t.Context(), d); s.Action != delivery.ScheduleRetry || s.Delay != time.Second || len(b.calls) != 1 {
				t.Fatalf("%s in %v after calls %q, want a retry in 1s after one call", s.Action, s.Delay, b.callList())
			}
			b.script(succeeded)
			b.wantEnd(task, "", journal.EffectApplied, 2)
		})
	}
}

// The backoff (worker/W3) starts again at each step: the retries and polls of an earlier step do not lengthen it.
func TestBackoff_CountsOnlyThePendingStep(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("a", "b")
		b.handler.Steps[0].Poll = b.query
		b.script(throttled, throttled, accepted, throttled)
		b.replies = outcomes{pending, pending, pending, pending, succeeded}
		var s delivery.Settlement
		for task := taskOfRun(1); len(b.calls) < 4; time.Sleep(s.Delay) {
			s = b.deliverRetry(t.Context(), task, s)
		}
		if limit := b.handler.Retry.BackoffMin * 5 / 4; s.Delay > limit {
			t.Errorf("the first retry of the second step waits %v, want at most %v", s.Delay, limit)
		}
	})
}

// The downstream accepts a long-running operation after the task's deadline has passed. The task gets a new deadline
// (worker/W7), so it can poll until the operation succeeds.
func TestDeadline_RestartsWhenAnOperationIsAcceptedLate(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Steps[0].Poll = b.query
		b.script(accepted)
		b.replies = outcomes{pending, pending, succeeded}
		task := taskOfRun(1)
		time.Sleep(2 * time.Hour)
		b.wantEnd(task, "", journal.EffectApplied, 1)
	})
}

// Invariant worker/W3: if a task's original message is already waiting for a retry, a copy that the reconciler has
// resent is completed instead of being retried too.
func TestResentMessage_DoesNotWaitWithItsOriginal(t *testing.T) {
	for name, wait := range map[string]func(*env){
		"retrying":   func(b *env) { b.script(throttled) },
		"no handler": func(b *env) { b.Handlers = nil },
	} {
		withEnv(t, func(t *testing.T, b *env) {
			wait(b)
			b.BusyWait = 0
			task := taskOfRun(1)
			for _, want := range []delivery.Action{delivery.ScheduleRetry, delivery.Complete} {
				d := b.delivery(task, 1)
				d.OriginalID = d.MessageID
				if s := b.Handle(t.Context(), d); s.Action != want {
					t.Errorf("%s, resent %t: %s, want %s", name, task.Resent, s.Action, want)
				}
				task.Resent = true
			}
		})
	}
}

// A message that the reconciler has resent is dropped if its original is waiting (worker/W3). Here the original is
// lost, so the resent message runs the task and must be retried.
func TestResentMessage_ReplacesALostOriginal(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.script(throttled, succeeded)
		task := taskOfRun(1)
		task.Resent = true
		d := b.delivery(task, 1)
		d.OriginalID = d.MessageID
		if s := b.Handle(t.Context(), d); s.Action != delivery.ScheduleRetry {
			t.Fatalf("%s, want a scheduled retry", s.Action)
		}
		b.wantEnd(task, "", journal.EffectApplied, 2)
	})
}
