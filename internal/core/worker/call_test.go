package worker

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// starting matches the write that saves callStarted.
var starting = control.Match{Operation: "replace", Body: map[string]any{"/callStarted": true, "/status": "IN_PROGRESS"}}

// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestAtMostOnce_CallFollowsCallStarted(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.nonIdempotent()
		b.respond = func(_ context.Context, c handler.Call) handler.Outcome {
			if current := b.stored(); !current.Pending.CallStarted || current.Plan.Idempotent {
				t.Errorf("during the call the claim has callStarted %t, idempotent %t", current.Pending.CallStarted, current.Plan.Idempotent)
			}
			if c.Key != "" {
				t.Errorf("a key %q for a downstream that honours none", c.Key)
			}
			return handler.Outcome{Kind: handler.Applied}
		}
		if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete || len(b.calls) != 1 {
			t.Errorf("%s after %d calls", s.Action, len(b.calls))
		}
	})
}

// In whichever way the write of callStarted fails, exactly one call is made: by this delivery or by the next.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
// Invariant claim/C9: after a write with an unknown outcome, the holder reads the claim back before it continues.
func TestAtMostOnce_LostCallStartedResponseGivesOneCall(t *testing.T) {
	for _, fault := range []control.Rule{
		{When: "before", Do: "drop", Times: 1},
		{When: "after", Do: "drop", Times: 1},
		{When: "before", Do: "answer", Status: http.StatusServiceUnavailable, Times: 1},
		{When: "after", Do: "answer", Status: http.StatusRequestTimeout, Times: 1},
	} {
		t.Run(fmt.Sprintf("%s %s %d", fault.When, fault.Do, fault.Status), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.nonIdempotent()
				fault.Match = starting
				b.arm(fault)
				s := b.deliver(t.Context(), 1)
				for count := 2; s.Action == delivery.ScheduleRetry && count < 5; count++ {
					time.Sleep(s.Delay)
					s = b.deliver(t.Context(), count)
				}
				if s.Action != delivery.Complete || len(b.calls) != 1 {
					t.Errorf("%s after %d calls, want complete after 1", s.Action, len(b.calls))
				}
			})
		})
	}
}

// Cosmos DB keeps rejecting the write of callStarted. No call is made, during or after the lease.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestAtMostOnce_NoCallWithoutCallStarted(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.nonIdempotent()
		b.arm(control.Rule{Match: starting, Do: "answer", Status: http.StatusForbidden})
		if s := b.deliver(t.Context(), 1); s.Action != delivery.ScheduleRetry || len(b.calls) > 0 {
			t.Errorf("%s after %d calls, want it retried later and none", s.Action, len(b.calls))
		}
	})
}

// A delivery is interrupted after it has saved callStarted, but before it calls the downstream. The claim is
// released, and the next delivery makes the call.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestAtMostOnce_WithdrawnCallIsMadeLater(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("withdrawal lost %t", lost), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.nonIdempotent()
				ctx, stop := context.WithCancelCause(t.Context())
				b.afterWrite(func(c claim.Claim) {
					if c.Pending.CallStarted {
						stop(errors.New("stopping"))
					}
				})
				if lost {
					b.arm(control.Rule{Name: "withdrawal", Match: control.Match{Operation: "replace", Body: map[string]any{"/callStarted": false, "/released": false}}, Do: "drop"})
				}
				s := b.deliver(ctx, 1)
				if s.Action != delivery.ScheduleRetry || len(b.calls) > 0 {
					t.Fatalf("%s %s after %d calls, want it retried later and none", s.Action, s.Reason, len(b.calls))
				}
				if current := b.stored(); current.Pending.CallStarted || !current.Released || current.Starts != 0 {
					t.Errorf("callStarted %t, released %t, starts %d, want it released", current.Pending.CallStarted, current.Released, current.Starts)
				}
				if lost {
					if err := b.hub.Disarm("withdrawal"); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(s.Delay)
				if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || len(b.calls) != 1 {
					t.Errorf("%s after %d calls, want complete after 1", s.Action, len(b.calls))
				}
			})
		})
	}
}

// The first run may have made its call, so a replay calls again only with an operator's assertion.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestAtMostOnce_ReplayRequiresAssertion(t *testing.T) {
	for _, asserted := range []bool{false, true} {
		withEnv(t, func(t *testing.T, b *env) {
			b.nonIdempotent()
			b.respond = func(context.Context, handler.Call) handler.Outcome {
				return handler.Outcome{Kind: handler.Unknown}
			}
			b.deliver(t.Context(), 1)
			b.respond = func(context.Context, handler.Call) handler.Outcome {
				return handler.Outcome{Kind: handler.Applied}
			}
			s := b.deliverTask(t.Context(), message.Task{
				ExecutionID: "82f3", Run: 2, Type: "t", Payload: jsontext.Value(`{}`), Asserted: asserted,
				Deadline: time.Now().Add(time.Hour), NotAfter: time.Now().Add(time.Hour),
			}, 1)
			if asserted && (s.Action != delivery.Complete || len(b.calls) != 2) {
				t.Errorf("asserted: %s %s after %d calls, want complete after 2", s.Action, s.Reason, len(b.calls))
			}
			if !asserted && (s.Action != delivery.DeadLetter || s.Reason != message.OutcomeUnknown || len(b.calls) != 1 || b.stored().Run != 2) {
				t.Errorf("not asserted: %s %s after %d calls, want it dead-lettered after 1", s.Action, s.Reason, len(b.calls))
			}
		})
	}
}

// A handler's advice to retry is ignored for a non-idempotent step.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
// Invariant worker/D1: a failure is stored in the claim first, then published, and then dead-lettered.
func TestAtMostOnce_FirstFailureIsFinal(t *testing.T) {
	for _, test := range []struct {
		outcome handler.Outcome
		reason  string
		effect  string
	}{
		{handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free}, message.DownstreamRejected, journal.EffectNone},
		{handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}, message.OutcomeUnknown, journal.EffectUnknown},
		{handler.Outcome{}, message.OutcomeUnknown, journal.EffectUnknown},
	} {
		t.Run(test.outcome.Kind.String(), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.nonIdempotent()
				b.respond = func(context.Context, handler.Call) handler.Outcome { return test.outcome }
				s := b.deliver(t.Context(), 1)
				if s.Action != delivery.DeadLetter || s.Reason != test.reason || len(b.calls) != 1 {
					t.Errorf("%s %s after %d calls, want it dead-lettered as %s after 1", s.Action, s.Reason, len(b.calls), test.reason)
				}
				if f := b.stored().Failure; f == nil || f.Outcome != test.effect {
					t.Errorf("the claim has %+v, want outcome %s", f, test.effect)
				}
				if len(b.published) != 1 || b.published[0].ID != "82f3/failed/1" {
					t.Errorf("published %v", b.published)
				}
			})
		})
	}
}

// No call is made if the key window could end during the very first call.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestKeyWindow_SkipsLongerCall(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Steps[0].KeyWindow = b.KeyWindowMargin + b.handler.Steps[0].Timeout
		if s := b.deliver(t.Context(), 1); s.Action != delivery.DeadLetter || s.Reason != message.KeyWindowPassed || len(b.calls) > 0 {
			t.Errorf("%s %s after %d calls, want it dead-lettered as %s after none", s.Action, s.Reason, len(b.calls), message.KeyWindowPassed)
		}
	})
}

// The key window ends during the wait for the next try.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestKeyWindow_NoCallAfterExpiry(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Steps[0].KeyWindow = time.Hour
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.Unknown, Retry: handler.Free}
		}
		begun := time.Now()
		s := b.deliver(t.Context(), 1)
		for count := 2; s.Action == delivery.ScheduleRetry && count < 1000; count++ {
			time.Sleep(s.Delay)
			s = b.deliver(t.Context(), count)
		}
		if s.Action != delivery.DeadLetter || s.Reason != message.KeyWindowPassed {
			t.Errorf("%s %s, want it dead-lettered as %s", s.Action, s.Reason, message.KeyWindowPassed)
		}
		if took := time.Since(begun); took < 30*time.Minute || took > time.Hour {
			t.Errorf("it ended after %v, want a moment before the window and its margin", took)
		}
	})
}

// Retry-After is longer than the key window, so one last call is made before the key expires.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestKeyWindow_LimitsRetryAfter(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.handler.Steps[0].KeyWindow = time.Hour
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.Unknown, Retry: handler.Free, After: 2 * time.Hour}
		}
		s := b.deliver(t.Context(), 1)
		if s.Action != delivery.ScheduleRetry || s.Delay < 40*time.Minute || s.Delay > 45*time.Minute {
			t.Fatalf("%s after %v, want it retried later to the end of the window less its margin of a quarter of an hour", s.Action, s.Delay)
		}
		time.Sleep(s.Delay)
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.Applied}
		}
		if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete {
			t.Errorf("%s %s, want it completed by the last call", s.Action, s.Reason)
		}
	})
}
