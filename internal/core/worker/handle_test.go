package worker

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// After a failed publish, the next delivery publishes the event from the claim.
// Invariant worker/D1: a failure is stored in the claim first, then published, and then dead-lettered.
func TestPublish_RepeatedByNextDelivery(t *testing.T) {
	for _, test := range []struct {
		what    string
		outcome handler.Outcome
		event   string
		end     delivery.Action
	}{
		{"completion", handler.Outcome{Kind: handler.Applied}, "82f3/completed", delivery.Complete},
		{"failure", handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "422"}}, "82f3/failed/1", delivery.DeadLetter},
	} {
		t.Run(test.what, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.respond = func(context.Context, handler.Call) handler.Outcome { return test.outcome }
				publish := b.Publish
				b.Publish = func(context.Context, message.Message) error { return message.ErrUnknown }
				begun := time.Now()
				s := b.deliver(t.Context(), 1)
				if took := time.Since(begun); s.Action != delivery.ScheduleRetry || took > b.PublishTimeout+time.Second {
					t.Errorf("%s after %v, want it retried later after the budget of %v", s.Action, took, b.PublishTimeout)
				}
				b.Publish = publish
				if s := b.deliver(t.Context(), 2); s.Action != test.end || len(b.calls) != 1 {
					t.Errorf("%s after %d calls, want %s after 1", s.Action, len(b.calls), test.end)
				}
				if len(b.published) != 1 || b.published[0].ID != test.event {
					t.Errorf("published %v, want %s", b.published, test.event)
				}
			})
		})
	}
}

// The process stops during a call. The call is cancelled and the claim released, so the attempt counts as a try, not as
// an interruption (claim/C8). A scheduled retry (worker/W3) calls with the same key.
func TestShutdown_CancelsCallAndReleasesClaim(t *testing.T) {
	inBothWays(t, func(t *testing.T, b *env) {
		ctx, stop := context.WithCancelCause(t.Context())
		stopping := errors.New("stopping")
		answer := b.respond
		b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
			stop(stopping)
			<-ctx.Done()
			return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Description: context.Cause(ctx).Error()}}
		}
		begun := time.Now()
		s := b.deliver(ctx, 1)
		if took := time.Since(begun); took >= b.handler.Steps[0].Timeout {
			t.Errorf("it took %v, want the call to end when the process stops", took)
		}
		c := b.stored()
		if s.Action != delivery.ScheduleRetry || !c.Released || c.Starts != 0 || c.Pending.Failures != 1 {
			t.Errorf("%s; released %t, starts %d, failures %d, want it retried later, released, and one failure counted", s.Action, c.Released, c.Starts, c.Pending.Failures)
		}
		b.respond = answer
		time.Sleep(s.Delay)
		if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || b.calls[0].Key != b.calls[1].Key {
			t.Errorf("%s, called with keys %q and %q", s.Action, b.calls[0].Key, b.calls[1].Key)
		}
	})
}

// Another worker takes over during the call. The call is cancelled, its result is dropped, and the
// other worker's result is published.
// Invariant claim/C4: only the newest holder can complete, fail, renew or release a claim.
// Invariant claim/C5: a holder stops trusting its lease before another worker may take over.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestTakeover_CancelsCallAndDropsResult(t *testing.T) {
	inBothWays(t, func(t *testing.T, b *env) {
		other := &claim.Manager{Store: b.Claims.Store, Process: "worker-2/77aa", Timeout: storeTimeout, Policy: b.Claims.Policy}
		var theirs *claim.Lease
		var err error
		b.handler.Steps[0].Timeout = 4 * time.Minute
		b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
			b.hub.Jump(10 * time.Minute) // expires the lease by the clock of Cosmos DB
			theirs, err = b.acquireWith(t.Context(), other)
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), claim.ErrLost) {
				t.Errorf("the call ends with %v, want %v", context.Cause(ctx), claim.ErrLost)
			}
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/of-a-zombie"}}
		}
		begun := time.Now()
		s := b.deliver(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		defer theirs.Close()
		if took := time.Since(begun); took >= b.handler.Steps[0].Timeout {
			t.Errorf("it took %v, want no longer than to the next renewal", took)
		}
		if s.Action != delivery.ScheduleRetry || len(b.published) > 0 {
			t.Errorf("%s, published %v, want it retried later and nothing published", s.Action, b.published)
		}
		if _, err := theirs.Complete(t.Context(), claim.Result{Ref: "/c/1", Digest: "sha256:theirs"}); err != nil {
			t.Fatal(err)
		}
		if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || len(b.calls) != 1 {
			t.Errorf("%s after %d calls, want complete after 1", s.Action, len(b.calls))
		}
		if len(b.published) != 1 || !strings.Contains(string(b.published[0].Body), "sha256:theirs") {
			t.Errorf("published %v, want the stored result", b.published)
		}
	})
}

// By the time the first worker writes, a second worker has acquired and released the claim. The first worker writes
// nothing more (claim/C4), and leaves the task to a scheduled retry. Its attempt counts as interrupted (claim/C8).
func TestRecord_FencedWorkerDoesNotAcquireAgain(t *testing.T) {
	inBothWays(t, func(t *testing.T, b *env) {
		other := b.another("worker-2").Claims
		var err error
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			b.hub.Jump(10 * time.Minute) // expires the lease by the clock of Cosmos DB
			var theirs *claim.Lease
			if theirs, err = b.acquireWith(t.Context(), other); err == nil {
				_, err = theirs.Release(t.Context(), journal.Pause{})
				theirs.Close()
			}
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1"}}
		}
		s := b.deliver(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if s.Action != delivery.ScheduleRetry || len(b.calls) != 1 || len(b.published) > 0 {
			t.Errorf("%s after %d calls, published %v, want it retried later after 1 and nothing published", s.Action, len(b.calls), b.published)
		}
		if c := b.stored(); c.Fence != 2 || !c.Released || c.Pending.Failures != 0 || c.Starts != 1 {
			t.Errorf("fence %d, released %t, failures %d, starts %d, want fence 2 released, and only the first start counted", c.Fence, c.Released, c.Pending.Failures, c.Starts)
		}
	})
}

// Another worker keeps renewing a short lease. The delivery waits up to BusyWait, then schedules a
// retry.
// Invariant worker/W3: waiting for a retry does not raise the delivery count, and always ends.
func TestAcquire_WaitsAtMostBusyWait(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		other := b.another("worker-2").Claims
		other.Lease, other.OwnerMargin = 10*time.Second, 2*time.Second
		theirs, err := b.acquireWith(t.Context(), other)
		if err != nil {
			t.Fatal(err)
		}
		defer theirs.Close()
		defer time.AfterFunc(time.Hour, theirs.Close).Stop()
		begun := time.Now()
		s := b.deliver(t.Context(), 1)
		if took := time.Since(begun); s.Action != delivery.ScheduleRetry || took == 0 || took > b.BusyWait {
			t.Errorf("%s after %v, want it to have waited for at most %v, and retried later", s.Action, took, b.BusyWait)
		}
		if len(b.calls) > 0 {
			t.Errorf("%d calls under another worker's lease", len(b.calls))
		}
	})
}

// Retries end at notAfter even if Cosmos DB never recovers.
// Invariant worker/W3: waiting for a retry does not raise the delivery count, and always ends.
func TestOutage_EndsAtNotAfter(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.arm(control.Rule{Do: "answer", Status: http.StatusForbidden})
		task := message.Task{ExecutionID: "82f3", Run: 1, Type: "t", Payload: jsontext.Value(`{}`), Deadline: time.Now().Add(time.Minute), NotAfter: time.Now().Add(time.Minute)}
		s := b.deliverTask(t.Context(), task, 1)
		deliveries := 1
		for ; s.Action == delivery.ScheduleRetry && deliveries < 100; deliveries++ {
			time.Sleep(s.Delay)
			s = b.deliverTask(t.Context(), task, 1)
		}
		if s.Action != delivery.DeadLetter || s.Reason != message.TooOld || !strings.Contains(s.Description, "403") || deliveries < 4 {
			t.Errorf("%s %s %q after %d deliveries", s.Action, s.Reason, s.Description, deliveries)
		}
		if len(b.published) > 0 {
			t.Errorf("published %v, and nothing is known", b.published)
		}
	})
}

// During a long outage, or while no worker has the handler, retries back off to five minutes. A
// delivery that makes progress resets the backoff.
// Invariant worker/W3: retries back off after consecutive failures.
func TestBackoff_GrowsWithConsecutiveFailures(t *testing.T) {
	for _, test := range []struct {
		what     string
		taskType string
		first    time.Duration
		most     int // the most retries allowed in an hour
	}{
		{"Cosmos DB is down", "t", 10 * time.Second, 26},
		{"the type is not known", "of-a-newer-worker", time.Minute, 24},
	} {
		t.Run(test.what, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.arm(control.Rule{Name: "out", Do: "answer", Status: http.StatusForbidden})
				task := message.Task{ExecutionID: "82f3", Run: 1, Type: test.taskType, Payload: jsontext.Value(`{}`), Deadline: time.Now().Add(24 * time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
				begun, copies, s := time.Now(), 0, delivery.Settlement{}
				for last := time.Duration(0); time.Since(begun) < time.Hour; copies++ {
					s = b.deliverRetry(t.Context(), task, s)
					if copies == 0 && (s.Delay < test.first*3/4 || s.Delay > test.first*5/4) {
						t.Errorf("the first retry comes after %v, want about %v", s.Delay, test.first)
					}
					if s.Action != delivery.ScheduleRetry || s.Delay > 5*time.Minute || copies < 3 && s.Delay < last {
						t.Fatalf("retry %d: %s after %v, the one before after %v", copies, s.Action, s.Delay, last)
					}
					last = s.Delay
					time.Sleep(s.Delay)
				}
				if copies > test.most {
					t.Errorf("%d retries in an hour, want at most %d", copies, test.most)
				}
				if err := b.hub.Disarm("out"); err != nil {
					t.Fatal(err)
				}
				task.Type = "t"
				b.respond = func(context.Context, handler.Call) handler.Outcome {
					return handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free}
				}
				if s = b.deliverRetry(t.Context(), task, s); s.Action != delivery.ScheduleRetry || s.ConsecutiveFailures != 0 {
					t.Errorf("%s, %d consecutive failures: want it retried later, and no failures", s.Action, s.ConsecutiveFailures)
				}
			})
		})
	}
}

// Every kind of wait ends at notAfter.
// Invariant worker/W3: waiting for a retry does not raise the delivery count, and always ends.
// Invariant constraints/H25: a scheduled retry waits at least a second.
func TestRetry_NeverDueAfterNotAfter(t *testing.T) {
	const left = 3 * time.Minute
	for _, test := range []struct {
		what     string
		taskType string
		store    int // the status of Cosmos DB's error, if any
		outcome  handler.Outcome
	}{
		{"the downstream asks for two days", "t", 0, handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, After: 48 * time.Hour}},
		{"Cosmos DB is down", "t", http.StatusForbidden, handler.Outcome{}},
		{"the type is not known", "of-a-newer-worker", 0, handler.Outcome{}},
	} {
		t.Run(test.what, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				if test.store != 0 {
					b.arm(control.Rule{Do: "answer", Status: test.store})
				}
				b.respond = func(context.Context, handler.Call) handler.Outcome { return test.outcome }
				// The deadline has passed, so only a failure that counts towards the retry limit is still retried.
				task := message.Task{ExecutionID: "82f3", Run: 1, Type: test.taskType, Payload: jsontext.Value(`{}`), Deadline: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(left)}
				s := b.deliverRetry(t.Context(), task, delivery.Settlement{ConsecutiveFailures: 20})
				if s.Action != delivery.ScheduleRetry || time.Now().Add(s.Delay).After(task.NotAfter) {
					t.Fatalf("%s after %v, want a retry within %v", s.Action, s.Delay, time.Until(task.NotAfter))
				}
				for deliveries := 0; s.Action == delivery.ScheduleRetry && deliveries < 5; deliveries++ {
					time.Sleep(s.Delay)
					s = b.deliverRetry(t.Context(), task, s)
				}
				if late := time.Since(task.NotAfter); s.Action != delivery.DeadLetter || s.Reason != message.TooOld || late > time.Minute {
					t.Errorf("%s %s, %v after notAfter", s.Action, s.Reason, late)
				}
			})
		})
	}
}

// A task is never retried for ever, no matter how the downstream fails.
// Invariant claim/C8: attempts are counted when they start, so even a task that kills its worker eventually fails.
// Invariant worker/W3: waiting for a retry does not raise the delivery count, and always ends.
func TestRetry_AlwaysEnds(t *testing.T) {
	for _, test := range []struct {
		what        string
		outcome     handler.Outcome
		reason      string
		calls       int           // the minimum number of calls
		after, upTo time.Duration // the earliest and latest time at which the retries may end
	}{
		{"it cannot be reached", handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free}, message.DeadlinePassed, 10, time.Hour, time.Hour + 7*time.Minute},
		{"it asks for more time than there is", handler.Outcome{Kind: handler.Unknown, Retry: handler.Free, After: 5 * time.Hour}, message.DeadlinePassed, 1, 0, time.Minute},
		{"it never responds", handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}, message.AttemptsExhausted, 8, time.Minute, time.Hour},
	} {
		t.Run(test.what, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.respond = func(context.Context, handler.Call) handler.Outcome { return test.outcome }
				begun := time.Now()
				task := message.Task{ExecutionID: "82f3", Run: 1, Type: "t", Payload: jsontext.Value(`{}`), Deadline: begun.Add(time.Hour), NotAfter: begun.Add(21 * 24 * time.Hour)}
				s := b.deliverTask(t.Context(), task, 1)
				for range 100 {
					if s.Action != delivery.ScheduleRetry {
						break
					}
					time.Sleep(s.Delay)
					s = b.deliverTask(t.Context(), task, 1)
				}
				took := time.Since(begun)
				if s.Action != delivery.DeadLetter || s.Reason != test.reason || took < test.after || took > test.upTo {
					t.Errorf("%s %s after %v, want it dead-lettered as %s after %v to %v", s.Action, s.Reason, took, test.reason, test.after, test.upTo)
				}
				if len(b.calls) < test.calls || test.reason == message.AttemptsExhausted && len(b.calls) != test.calls {
					t.Errorf("%d calls, want %d", len(b.calls), test.calls)
				}
				if len(b.published) != 1 || b.published[0].Subject != message.TypeFailed {
					t.Errorf("published %v, want one failure", b.published)
				}
			})
		})
	}
}
