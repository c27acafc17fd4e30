package servicebus

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

func TestReceiver_CompletesSentMessage(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		got := make(chan delivery.Delivery, 1)
		stop := w.run(w.receiver(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			got <- d
			return delivery.Done()
		})
		defer stop()
		w.send("tasks", "82f3")
		d := <-got
		if d.MessageID != "82f3" || d.CorrelationID != "82f3" || string(d.Body) != `{"task":"82f3"}` || d.Count != 1 || d.Sequence != 1 {
			t.Errorf("delivery is %+v", d)
		}
		if late := d.Received.Sub(d.LockedAt); late < 0 || late > time.Second {
			t.Errorf("the lock was taken %v before the receipt", late)
		}
		if d.LockAtMost < lock || d.LockAtMost > lock+time.Second {
			t.Errorf("a new message limits the lock to %v, but it lasts %v", d.LockAtMost, lock)
		}
		if e := w.settled("82f3"); e.Disposition != "completed" || e.Subject != message.TypeTask || e.Client != "worker-1" {
			t.Errorf("settled: %+v", e)
		}
		stop()
		w.logged("msg=settled", "task=82f3", "message=82f3", "delivery=1", "disposition=complete", "took=", "entity=tasks")
	})
}

func TestLock_UpperBoundIsNeverTooLow(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		got := make(chan delivery.Delivery, 2)
		handle := func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			got <- d
			if d.MessageID == "old" {
				return delivery.RetryAfter(10 * time.Minute)
			}
			return delivery.Done()
		}
		w.send("tasks", "old")
		time.Sleep(time.Hour)
		stop := w.run(w.receiver(), handle)
		defer stop()
		if d := <-got; d.LockAtMost < time.Hour+lock || d.LockAtMost > time.Hour+lock+time.Second {
			t.Errorf("after an hour in the queue: %v", d.LockAtMost)
		}
		if d := <-got; d.LockAtMost < lock || d.LockAtMost > 10*time.Minute+lock+time.Second {
			t.Errorf("for a retry that waited ten minutes: %v", d.LockAtMost)
		}
	})
}

// Invariant servicebus/S2: a lock is renewed from the time that the message is received.
// Invariant servicebus/S3: lock renewal stops before the message is settled.
func TestLock_IsRenewedUntilSettlement(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		stop := w.run(w.receiver(), func(context.Context, delivery.Delivery) delivery.Settlement {
			time.Sleep(12 * time.Minute)
			return delivery.Done()
		})
		defer stop()
		w.send("tasks", "long")
		if e := w.settled("long"); e.Disposition != "completed" || e.Delivery != 1 {
			t.Errorf("settled: %+v", e)
		}
		// The handler runs for 720 s, and the lock is renewed every 100 s.
		if n := w.count("lock-renewed", nil); n != 7 {
			t.Errorf("%d renewals, want 7", n)
		}
		time.Sleep(time.Hour)
		if n := w.count("lock-renewed", nil); n != 7 {
			t.Errorf("%d renewals, the settled message is still renewed", n)
		}
	})
}

// Invariant servicebus/S4: a scheduled retry does not raise the delivery count.
func TestRetry_SpendsNoDeliveryCount(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		deliveries := make(chan delivery.Delivery, 8)
		var at []time.Time
		stop := w.run(w.receiver(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			at = append(at, time.Now())
			deliveries <- d
			if len(at) < 4 {
				return delivery.RetryAfter(10 * time.Minute)
			}
			return delivery.Done()
		})
		defer stop()
		w.send("tasks", "82f3")
		seen := make(map[string]bool)
		for range 4 {
			d := <-deliveries
			if d.Count != 1 || d.CorrelationID != "82f3" || string(d.Body) != `{"task":"82f3"}` {
				t.Errorf("delivery is %+v", d)
			}
			if seen[d.MessageID] {
				t.Errorf("id %s is used twice", d.MessageID)
			}
			seen[d.MessageID] = true
		}
		stop()
		for i := 1; i < len(at); i++ {
			if wait := at[i].Sub(at[i-1]); wait < 10*time.Minute-time.Second || wait > 10*time.Minute+time.Second {
				t.Errorf("retry %d arrived after %v", i, wait)
			}
		}
		if n := w.count("settled", func(e control.Event) bool { return e.Disposition == "completed" }); n != 4 {
			t.Errorf("%d completed, want the original and 3 retries", n)
		}
		scheduled, settled := w.await("scheduled", "", 0), w.settled("82f3")
		if scheduled.Seq > settled.Seq {
			t.Error("the original was completed before its retry was sent")
		}
	})
}

func TestRetry_HoldsMessageOfSubscription(t *testing.T) {
	for name, c := range map[string]struct{ delay, wait time.Duration }{
		"for the delay":          {time.Minute, time.Minute},
		"but not past two locks": {time.Hour, 2 * lock},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				at := make(chan time.Time, 2)
				stop := w.run(w.subscriber(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					at <- time.Now()
					if d.Count == 1 {
						return delivery.RetryAfter(c.delay)
					}
					return delivery.Done()
				})
				defer stop()
				w.send("task-events", "82f3/completed")
				first, second := <-at, <-at
				if waited := second.Sub(first); waited < c.wait || waited > c.wait+time.Second {
					t.Errorf("waited %v, want %v", waited, c.wait)
				}
				if n := w.count("lock-expired", nil); n != 0 {
					t.Error("the lock expired while waiting")
				}
			})
		})
	}
}

func TestSettle_AbandonsAndDeadLetters(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		stop := w.run(w.receiver(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			if d.Count < 3 {
				return delivery.Redeliver()
			}
			return delivery.Reject("InvalidMessage", "no such type")
		})
		defer stop()
		w.send("tasks", "bad")
		e := w.await("dead-lettered", "bad", 0)
		if e.Reason != "InvalidMessage" {
			t.Errorf("dead-lettered: %+v", e)
		}
		if n := w.count("settled", func(e control.Event) bool { return e.Disposition == "abandoned" }); n != 2 {
			t.Errorf("abandoned %d times, want 2", n)
		}
		stop()
		w.logged("msg=settled", "disposition=dead-letter", "reason=InvalidMessage", `description="no such type"`)
	})
}

func TestSettle_LeaveAndZeroSettlementLetLockExpire(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		start := time.Now()
		stop := w.run(w.receiver(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			switch d.Count {
			case 1:
				return delivery.Settlement{Action: delivery.Leave}
			case 2:
				return delivery.Settlement{}
			}
			return delivery.Done()
		})
		defer stop()
		w.send("tasks", "82f3")
		if e := w.settled("82f3"); e.Delivery != 3 {
			t.Errorf("settled: %+v", e)
		}
		if took := time.Since(start); took < 2*lock || took > 2*lock+time.Minute {
			t.Errorf("took %v, want two locks", took)
		}
		stop()
		w.logged("level=ERROR", `msg="not settled"`, "delivery=2", "returned no settlement")
	})
}

// Invariant servicebus/S1: a message is requested only when a concurrency slot is free.
func TestSlots_LimitHeldMessages(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		const slots, messages = 3, 30
		var j callLog
		var done atomic.Int64
		r := w.receiver()
		r.Slots = slots
		finished := make(chan struct{})
		stop := w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			defer j.begin(d.MessageID)()
			time.Sleep(time.Minute)
			if done.Add(1) == messages {
				close(finished)
			}
			return delivery.Done()
		})
		defer stop()
		ids := make([]string, messages)
		for i := range ids {
			ids[i] = "t" + string(rune('A'+i))
		}
		w.send("tasks", ids...)
		<-finished
		stop()
		if n := j.peak(); n != slots {
			t.Errorf("%d at once, want %d", n, slots)
		}
		held, maxHeld := map[string]bool{}, 0
		for _, e := range w.Hub.Events(0) {
			switch e.Kind {
			case "delivered":
				if e.Delivery != 1 {
					t.Errorf("%s was delivered %d times", e.Key, e.Delivery)
				}
				held[e.Key] = true
				maxHeld = max(maxHeld, len(held))
			case "settled":
				delete(held, e.Key)
			case "lock-expired":
				t.Errorf("the lock of %s expired", e.Key)
			}
		}
		if maxHeld > slots {
			t.Errorf("the broker saw %d messages held, there are %d slots", maxHeld, slots)
		}
	})
}

// The receiver must not wait to fill a batch: most tasks arrive alone, at a process with many free slots.
func TestReceiver_DoesNotDelayLoneMessage(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		got := make(chan time.Time, 1)
		r := w.receiver()
		r.Slots = 64
		stop := w.run(r, func(context.Context, delivery.Delivery) delivery.Settlement {
			got <- time.Now()
			return delivery.Done()
		})
		defer stop()
		synctest.Wait() // until the receiver is waiting
		for range 3 {
			start := time.Now()
			w.send("tasks", rand.Text())
			if waited := (<-got).Sub(start); waited > time.Millisecond {
				t.Errorf("it was handled after %v, want at most a millisecond", waited)
			}
		}
	})
}

func TestReceiver_RejectsInvalidConfiguration(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		for name, change := range map[string]func(*Receiver){
			"no client":             func(r *Receiver) { r.Client = nil },
			"no entity":             func(r *Receiver) { r.Queue = "" },
			"half an entity":        func(r *Receiver) { r.Queue, r.Topic = "", "task-events" },
			"two entities":          func(r *Receiver) { r.Topic, r.Subscription = "task-events", "orchestrator" },
			"no slot":               func(r *Receiver) { r.Slots = 0 },
			"no lock":               func(r *Receiver) { r.LockDuration = 0 },
			"renewed too late":      func(r *Receiver) { r.LockRenewal = lock },
			"negative grace":        func(r *Receiver) { r.Grace = -1 },
			"negative idle timeout": func(r *Receiver) { r.IdleTimeout = -1 },
			"no time to settle":     func(r *Receiver) { r.SettleTimeout = -1 },
			"retries to a topic":    func(r *Receiver) { *r = w.subscriber(); r.RetryQueue = r.Topic },
		} {
			r := w.receiver()
			change(&r)
			if err := r.Run(t.Context(), nil); err == nil {
				t.Errorf("%s was accepted", name)
			}
		}
	})
}

func TestRunWith_CreatesHandlerOnceForObservedLock(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		r := w.receiver()
		r.Queue, r.Slots = "orders", 4
		var locks []time.Duration
		stop := w.Go(func(ctx context.Context) error {
			return r.RunWith(ctx, func(_ context.Context, lock time.Duration) Handle {
				locks = append(locks, lock)
				return complete
			})
		})
		ids := numbered("m", 8)
		w.send("orders", ids...)
		for _, id := range ids {
			w.settled(id)
		}
		if stop(); len(locks) != 1 || locks[0] != time.Minute {
			t.Errorf("handlers were created for locks %v, want one for 1m", locks)
		}
	})
}
