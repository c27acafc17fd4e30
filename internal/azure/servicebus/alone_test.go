package servicebus

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Invariant servicebus/S16: a message runs alone from its fifth delivery, and the others are released meanwhile. Messages
// that go on to wait in place do not keep displacing each other.
func TestAlone_RunsEachRedeliveredMessageAloneOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		r := w.subscriber()
		r.RetryInPlace, r.Slots, r.Room = true, 4, &concurrency.Room{}
		w.send(r.Topic, "a", "b", "c")
		abandoning := w.subscriber()
		abandoning.Slots = 3
		var redelivered, running, alone atomic.Int32
		stop := w.run(abandoning, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			if d.Count < suspectDelivery-1 {
				return delivery.Redeliver()
			}
			redelivered.Add(1)
			return delivery.InPlace(time.Hour) // abandoned when the receiver stops
		})
		time.Sleep(time.Second)
		if stop(); redelivered.Load() != 3 {
			t.Fatalf("%d messages have reached their fourth delivery, want 3", redelivered.Load())
		}
		defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			others := running.Add(1) - 1
			defer running.Add(-1)
			if !d.Slot.Shared() {
				alone.Add(1)
				if time.Sleep(time.Second); others > 0 || running.Load() > 1 {
					t.Errorf("%s does not run alone", d.MessageID)
				}
			}
			return delivery.RetryAfter(time.Hour)
		})()
		time.Sleep(time.Minute)
		spent := w.count("delivered", func(e control.Event) bool { return e.Delivery > suspectDelivery })
		if alone.Load() != 3 || spent > 0 {
			t.Errorf("%d calls ran alone and %d deliveries were spent, want 3 and 0", alone.Load(), spent)
		}
	})
}

// Invariant servicebus/S16: a displaced message stays locked if its link has closed, because it can no longer be
// released. Here the link closes while the slots are occupied, and the gate then delays the next receive call.
func TestAlone_KeepsAMessageWhoseLinkClosedUnnoticed(t *testing.T) {
	for do, condition := range map[string]string{"drop": "", "detach": "amqp:link:detach-forced", "close": "amqp:connection:forced"} {
		t.Run(do, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				r := w.subscriber()
				r.RetryInPlace, r.Slots, r.Room = true, 2, &concurrency.Room{}
				start := time.Now()
				r.Gate = func(ctx context.Context) bool {
					return time.Since(start) < time.Second || message.Pause(ctx, 10*time.Second-time.Since(start)) == nil
				}
				w.send(r.Topic, "waits", "closes", "suspect")
				w.arm(control.Rule{Do: do, Condition: condition, Times: 1, Match: control.Match{Operation: "dead-letter"}})
				defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					switch {
					case d.MessageID == "waits" && d.Retries == 0:
						return delivery.InPlace(time.Minute)
					case d.MessageID == "closes":
						time.Sleep(time.Second)
					case d.MessageID == "suspect" && d.Slot.Shared():
						time.Sleep(2 * time.Second)
						return delivery.RunAlone()
					}
					return delivery.Reject("Handled", "")
				})()
				time.Sleep(3 * time.Minute)
				handled := w.count("dead-lettered", func(e control.Event) bool { return e.Reason == "Handled" })
				spent := w.count("delivered", func(e control.Event) bool { return e.Delivery > 1 })
				if handled != 3 || spent > 0 {
					t.Errorf("%d messages were handled and %d deliveries spent, want 3 and 0", handled, spent)
				}
			})
		})
	}
}
