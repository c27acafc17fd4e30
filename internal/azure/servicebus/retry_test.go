package servicebus

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

func complete(context.Context, delivery.Delivery) delivery.Settlement { return delivery.Done() }

// produce sends a message as another producer would.
func (w *world) produce(entity string, m *azservicebus.Message) {
	w.t.Helper()
	s, err := w.client.Sender(entity)
	if err == nil {
		err = Link{s.sdk}.SendMessage(w.t.Context(), m, nil)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// Invariant servicebus/S4: a scheduled retry is never sent to a topic.
func TestRetry_GoesToRetryQueueWithOriginalMetadata(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		sent := time.Now()
		check := func(m delivery.Metadata) {
			if m.OriginalID != "o-1" || !m.OriginalEnqueuedAt.Equal(sent) || m.Subject != "placed" || m.ContentType != "text/x" || m.SessionID != "s" || m.Properties["n"] != int32(7) {
				t.Errorf("metadata is %+v", m)
			}
		}
		handle := func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			check(d.Metadata)
			if d.ConsecutiveFailures == 2 {
				return delivery.Settlement{Action: delivery.DeadLetter, Reason: "Failed", Claim: "c-1"}
			}
			return delivery.Settlement{Action: delivery.ScheduleRetry, Delay: time.Minute, ConsecutiveFailures: d.ConsecutiveFailures + 1}
		}
		source, retries := w.subscriber(), w.receiver()
		source.RetryQueue, source.AnyBody, retries.AnyBody = "tasks", true, true
		defer w.run(source, handle)()
		defer w.run(retries, handle)()
		w.produce("task-events", &azservicebus.Message{
			MessageID: new("o-1"), Subject: new("placed"), ContentType: new("text/x"), SessionID: new("s"),
			ApplicationProperties: map[string]any{"n": int32(7)},
		})
		w.await("dead-lettered", "", 0)
		dead, err := w.client.DeadLetters("tasks").Browse(t.Context(), 0, 10)
		if err != nil || len(dead) != 1 || dead[0].Properties[delivery.PropertyClaim] != "c-1" {
			t.Fatalf("dead letters: %+v, %v", dead, err)
		}
		check(dead[0].Metadata)
		if n := w.count("delivered", func(e control.Event) bool { return e.Entity != "tasks" }); n != 1 {
			t.Errorf("%d deliveries from the topic, want 1", n)
		}
	})
}

// Invariant servicebus/S1: a message frees its concurrency slot while it waits, or once its work is recorded.
// Invariant servicebus/S4: if a retry cannot be scheduled, the message stays locked and is handled again.
func TestRetry_InPlaceSpendsNoDeliveryAndNoSlot(t *testing.T) {
	for name, c := range map[string]struct{ condition, remedy string }{
		"no retry queue": {},
		"no send rights": {"amqp:unauthorized-access", "Data Sender"},
		"queue full":     {"amqp:resource-limit-exceeded", "the queue is full"},
		"server busy":    {"com.microsoft:server-busy", "none needed"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				r := w.receiver()
				if c.condition == "" {
					r = w.subscriber()
					// IdleTimeout is long, because replacing an idle link would release the waiting message (S15).
					r.RetryInPlace, r.IdleTimeout = true, 2*time.Hour
				}
				w.send(r.Queue+r.Topic, "waits", "healthy")
				if c.condition != "" {
					w.arm(control.Rule{Do: "answer", Condition: c.condition, Match: control.Match{Operation: "send"}})
				}
				start := time.Now()
				defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					if d.ConsecutiveFailures != d.Retries || time.Since(d.BrokerNow()).Abs() > time.Second {
						t.Errorf("delivery is %+v", d)
					}
					if d.MessageID == "healthy" || d.Retries == 12 {
						return delivery.Done()
					}
					return delivery.Settlement{Action: delivery.ScheduleRetry, Delay: 6 * time.Minute, ConsecutiveFailures: d.ConsecutiveFailures + 1}
				})()
				if w.settled("healthy"); time.Since(start) > DefaultSendTimeout+time.Second {
					t.Errorf("the healthy message waited %v", time.Since(start))
				}
				if e := w.settled("waits"); e.Delivery != 1 || e.Disposition != "completed" || time.Since(start) < 72*time.Minute {
					t.Errorf("settled after %v: %+v", time.Since(start), e)
				}
				if c.remedy != "" {
					w.loggedTimes(1, "level=WARN", "retrying in place", c.remedy)
				}
			})
		})
	}
}

// If a retry is scheduled but the original message cannot be completed, the queue grows by one message. To limit that
// growth, the receiver retries in place instead (servicebus/S4), for longer after each failure.
func TestRetry_PausesLongerWhileOriginalsAreNotCompleted(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		failure := control.Rule{Do: "answer", Condition: "com.microsoft:message-lock-lost", Match: control.Match{Operation: "complete"}}
		rule := w.arm(failure)
		w.send("tasks", "82f3")
		defer w.run(w.receiver(), func(context.Context, delivery.Delivery) delivery.Settlement {
			return delivery.RetryAfter(10 * time.Second)
		})()
		scheduledIn := func(d time.Duration) int {
			before := w.count("scheduled", nil)
			time.Sleep(d)
			return w.count("scheduled", nil) - before
		}
		// After each failed completion, the receiver pauses before it schedules another retry. Seven pauses fit into 28
		// minutes (2 seconds, then 0.5, 1, 2, 4, 8 and 8 minutes), so it schedules 8 retries.
		time.Sleep(28 * time.Minute)
		if n := w.count("scheduled", nil); n != 8 {
			t.Errorf("%d retries were scheduled while no completion succeeded, want 8", n)
		}
		w.loggedTimes(1, "level=WARN", "retrying in place")
		w.Disarm(rule)
		time.Sleep(8 * time.Minute)
		failure.Times = 1
		w.arm(failure)
		time.Sleep(45 * time.Second)
		if scheduledIn(15*time.Second) == 0 {
			t.Error("a completion did not reset the pause")
		}
	})
}

// Invariant servicebus/S4: a message waits in place only until its retry can be scheduled. The retry keeps its time.
func TestRetry_IsScheduledSoonAfterAFault(t *testing.T) {
	for name, c := range map[string]struct {
		fault  control.Rule
		within time.Duration
	}{
		"detach":      {control.Rule{Do: "detach", Condition: "amqp:link:detach-forced", Match: control.Match{Operation: "complete"}, Times: 1}, 15 * time.Second},
		"lost lock":   {control.Rule{Do: "answer", Condition: "com.microsoft:message-lock-lost", Match: control.Match{Operation: "complete"}}, 15 * time.Second},
		"failed send": {control.Rule{Do: "answer", Condition: "amqp:not-allowed", Match: control.Match{Operation: "send"}}, 45 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				const n = 20
				w.send("tasks", numbered("m", n)...)
				rule, due := w.arm(c.fault), time.Now().Add(20*time.Minute)
				var punctual atomic.Int32
				defer w.run(w.receiver(), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					if d.MessageID == d.OriginalID {
						time.Sleep(50 * time.Millisecond)
						return delivery.RetryAfter(time.Until(due))
					}
					if time.Since(due).Abs() < time.Second {
						punctual.Add(1)
					}
					return delivery.Done()
				})()
				time.Sleep(time.Second)
				w.Disarm(rule)
				time.Sleep(c.within)
				if got := w.count("scheduled", nil); got < n {
					t.Errorf("%d of %d retries are scheduled", got, n)
				}
				if time.Sleep(time.Until(due) + time.Minute); punctual.Load() < n {
					t.Errorf("%d of %d retries arrived on time", punctual.Load(), n)
				}
			})
		})
	}
}

// Service Bus stores each scheduled retry, but never acknowledges the send. The queue has no duplicate detection, so it
// grows with every send. To limit that growth, the receiver switches to retrying in place (servicebus/S4), and does so
// for longer after each failed send.
func TestRetry_PausesLongerWhileSendsAreNotAcknowledged(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.send("orders", "82f3")
		w.arm(control.Rule{Do: "detach", When: "after", Condition: condBusy, Match: control.Match{Operation: "send"}})
		defer w.run(Receiver{Client: w.client, Queue: "orders", Slots: 1, LockDuration: time.Minute}, func(context.Context, delivery.Delivery) delivery.Settlement {
			return delivery.RetryAfter(10 * time.Second)
		})()
		time.Sleep(28 * time.Minute)
		retries := map[string]bool{}
		for _, e := range w.Hub.Events(0) {
			if e.Kind == "scheduled" {
				retries[e.Key] = true
			}
		}
		if len(retries) == 0 || len(retries) > 7 {
			t.Errorf("%d retries were sent, want 1 to 7", len(retries))
		}
	})
}

// While a1 waits for a retry, another session's message runs, but a2 of the same session does not (servicebus/S11).
func TestRetry_KeepsOrderOnSessionQueue(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		for _, id := range []string{"a1", "a2", "b1"} {
			w.produce("ordered", &azservicebus.Message{MessageID: &id, SessionID: new(id[:1]), Body: []byte("x")})
		}
		var j callLog
		r := w.receiver()
		r.Queue, r.Sessions = "ordered", true
		defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			defer j.begin(d.MessageID)()
			if d.MessageID == "a1" && d.Retries < 2 {
				return delivery.RetryAfter(3 * time.Minute)
			}
			return delivery.Done()
		})()
		w.settled("a2")
		j.want(t, "", "a1", "b1", "a1", "a1", "a2")
		if e := w.settled("a1"); e.Delivery != 1 {
			t.Errorf("settled: %+v", e)
		}
	})
}

// A waiting message frees its concurrency slot (servicebus/S1), but only MaxParked messages may do so at a time. After
// its wait, a message needs a slot again.
func TestWait_LimitsWaitingAndRunningMessages(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		r := w.receiver()
		r.Slots = 4
		ids := numbered("m", concurrency.MaxParked+20)
		w.send("tasks", ids...)
		var started atomic.Int32
		var j callLog
		defer w.run(r, func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
			started.Add(1)
			d.Slot.Wait(ctx, time.Minute)
			defer j.begin(d.MessageID)()
			time.Sleep(10 * time.Millisecond)
			return delivery.Done()
		})()
		time.Sleep(30 * time.Second)
		if n := int(started.Load()); n != concurrency.MaxParked+r.Slots {
			t.Errorf("%d messages held, want %d", n, concurrency.MaxParked+r.Slots)
		}
		w.settled(ids[len(ids)-1])
		if n := j.peak(); n != r.Slots {
			t.Errorf("%d handlers ran at once, want %d", n, r.Slots)
		}
	})
}

// A message from a backlog arrives before the receiver knows that its clock is behind. That must not spoil the time of
// later messages (servicebus/S17).
func TestLock_IsCorrectedByTheClockSkew(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		const skew = 90 * time.Second
		w.send("orders", "before")
		w.send("orders", "after")
		time.Sleep(time.Hour)
		w.Hub.Jump(skew)
		var known atomic.Int64
		r := w.receiver()
		r.Queue, r.ClockSkew = "orders", func() time.Duration { return time.Duration(known.Load()) }
		defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			if off := w.Hub.Now().Sub(d.BrokerNow()); d.MessageID == "after" && (d.Lock != time.Minute || off.Abs() > time.Second) {
				t.Errorf("lock is %v, broker time is off by %v", d.Lock, off)
			}
			known.Store(int64(skew))
			return delivery.Done()
		})()
		w.settled("after")
	})
}

// The queue's lock duration is shorter than the receiver assumes. The receiver must detect that, and renew the lock in
// time (servicebus/S2).
func TestLock_FollowsShorterDuration(t *testing.T) {
	for name, c := range map[string]struct{ age, skew time.Duration }{
		"new message":             {},
		"backlog":                 {age: time.Hour},
		"new message, clock skew": {skew: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				if c.skew > 0 {
					w.Hub.Jump(c.skew)
				}
				w.send("orders", "m")
				time.Sleep(c.age)
				r := w.receiver()
				r.Queue = "orders"
				defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					if off := w.Hub.Now().Sub(d.BrokerNow()); d.Lock != time.Minute || off.Abs() > time.Second {
						t.Errorf("lock is %v, broker time is off by %v", d.Lock, off)
					}
					time.Sleep(4 * time.Minute)
					return delivery.Done()
				})()
				if e := w.settled("m"); e.Delivery != 1 {
					t.Errorf("settled: %+v", e)
				}
				w.loggedTimes(1, "lock duration detected", "lock=1m0s")
			})
		})
	}
}

// If the queue does not exist, the receiver's readiness check fails with an error that names it (servicebus/S8).
func TestAttachment_NamesMissingEntity(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		r := w.receiver()
		r.Queue, r.Attachment = "odrers", &Attachment{}
		defer w.run(r, complete)()
		time.Sleep(time.Second)
		err := r.Attachment.Check(t.Context())
		wantErr(t, err, message.ErrNotFound)
		if err == nil || !strings.Contains(err.Error(), "odrers") {
			t.Errorf("the entity is not named: %v", err)
		}
	})
}

// Invariant servicebus/S9: throttling halves the concurrency, which recovers when the throttling stops.
func TestSend_ServerBusyThrottlesReceivers(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		r := w.receiver()
		r.Slots = 8
		defer w.run(r, complete)()
		w.arm(control.Rule{Do: "answer", Condition: "com.microsoft:server-busy", Match: control.Match{Operation: "send"}, Times: 5})
		w.send("task-events", "event")
		w.logged("msg=throttled", "slots=4")
	})
}
