package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func withShortLease(w *Worker) *Worker {
	w.Claims.Lease, w.Claims.OwnerMargin, w.Claims.Renewal, w.Claims.Timeout = 15*time.Second, 3*time.Second, 4*time.Second, 2*time.Second
	return w
}

// A call that takes much longer than the lease succeeds at its first attempt, because the lease is renewed. That holds
// for a non-idempotent call (worker/W1) and for an idempotent one (worker/W2).
func TestLongCall_RunsUnderARenewedLease(t *testing.T) {
	for _, steps := range []string{"", "-"} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(steps)
			withShortLease(b.Worker)
			b.handler.Steps[0].Timeout = 13 * time.Minute
			b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
				if message.Pause(ctx, 12*time.Minute) != nil {
					return timedOut
				}
				return succeeded
			}
			c := b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 1)
			if delay := c.ReplayDelay(21 * time.Minute); delay != 34*time.Minute {
				t.Errorf("replay delay %v, want it extended by the call timeout", delay)
			}
		})
	}
}

// A worker loses its connection during a long call. It cancels the call before its lease expires (claim/C5, worker/W2),
// and another worker takes over without waiting for the call's timeout.
func TestLongCall_IsTakenOverWithinTheLeasePlusSevenSeconds(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		withShortLease(b.Worker)
		b.handler.Steps[0].Timeout = time.Hour
		other := withShortLease(b.another("worker-2"))
		cut, done := make(chan error), make(chan delivery.Settlement)
		b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
			<-ctx.Done()
			cut <- context.Cause(ctx)
			return timedOut
		}
		go func() { done <- b.deliver(t.Context(), 1) }()
		time.Sleep(time.Minute + time.Millisecond) // just after a renewal
		b.hub.Isolate("worker-1")
		killed := time.Now()
		if err := <-cut; !errors.Is(err, claim.ErrLost) || time.Since(killed) >= 15*time.Second {
			t.Errorf("the call was cancelled after %v with %v", time.Since(killed), err)
		}
		b.script(succeeded)
		if s := other.Handle(t.Context(), b.delivery(taskOfRun(1), 2)); s.Action != delivery.Complete || time.Since(killed) > 22*time.Second {
			t.Errorf("%s after %v", s.Action, time.Since(killed))
		}
		<-done
	})
}
