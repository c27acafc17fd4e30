package sim

import (
	"net/http"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// A dead letter that another tool resubmits under a new MessageId still belongs to its original claim
// (claim/C22).
func TestStandaloneResubmit_KeepsAKeyFromTheMessageID(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue, "-key=.messageId")
		m := plainOrder("7")
		body := m.Body
		m.Body = []byte("unreadable")
		w.produce(ordersQueue, m)
		l := w.newestDead(ordersQueue)
		w.produce(ordersQueue, portalCopy(l, body))
		w.produce(ordersQueue, portalCopy(l, body))
		w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Body: body})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 1, 1)
	})
}

// Another tool resubmits a message that Service Bus itself dead-lettered, so the message does not name its claim. If
// the business key comes from the MessageId, which the tool may have changed, the claim cannot be found. The task then
// does not run until an operator asserts that nothing was applied (claim/C22).
func TestStandaloneResubmit_OfAnUnmarkedDeadLetterNeedsAKnownKey(t *testing.T) {
	for key, runs := range map[string]bool{".messageId": false, ".body.for": true} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", ordersQueue, "-key="+key)
			m := plainOrder("7")
			m.ApplicationProperties = map[string]any{"DeadLetterReason": "MaxDeliveryCountExceeded"}
			w.produce(ordersQueue, m)
			w.drain(ordersQueue)
			if !runs {
				l := w.wantDead("orders", deadletter.HorizonExpired)[0]
				w.produce(ordersQueue, portalCopy(l, l.Body))
				w.drain(ordersQueue)
				w.wantLedger("/customers", 0, 0)
				w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Asserted: true})
				w.drain(ordersQueue)
			}
			w.wantLedger("/customers", 1, 1)
		})
	}
}

func TestStandaloneRepair_DoesNotMoveAnAppliedEvent(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		states := w.project("worker-1", postings)
		overdraft := posting{For: "1", Account: "a", Cents: -5}
		w.book(overdraft)
		seenEarlier := w.wantDead("orders", deadletter.Safe)[0]
		w.book(posting{For: "2", Account: "a", Cents: 20})
		w.book(overdraft)

		var in queues.Inspector
		w.Must(in.SearchReceipts(t.Context(), w.db.Finder(), []delivery.Dead{seenEarlier.Dead}))
		if l, err := in.Inspect(t.Context(), seenEarlier.Dead, w.hub.Now()); err != nil || l.Verdict != deadletter.AlreadyDone || l.Repairable() == nil {
			t.Errorf("after a duplicate: %q, %v", l.Verdict, err)
		}
		for _, moved := range []posting{{For: "1", Account: "b", Cents: 5}, {For: "3", Account: "a", Cents: -5}} {
			w.resubmit(ordersQueue, seenEarlier, deadletter.ReplayOptions{Body: moved.message().Body})
			if l := w.newestDead(ordersQueue); l.Reason != message.ReceiptConflict {
				t.Errorf("%+v: the newest dead letter is %s", moved, l.Reason)
			}
		}
		w.wantDead("orders", deadletter.AlreadyDone, deadletter.PayloadConflict, deadletter.PayloadConflict)
		wantBalance(t, states, 15)
	})
}

// After a repair has failed without an effect, a resend of the original payload is not dropped (claim/C21).
func TestStandaloneRepair_ThatFailedKeepsAResentOriginal(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue)
		l := w.rejectedOrder(ordersQueue, plainOrder("7"))
		w.failCalls(http.StatusBadRequest, 1)
		w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Body: edited(l)})
		w.drain(ordersQueue)
		w.produce(ordersQueue, plainOrder("7"))
		w.resubmit(ordersQueue, w.newestDead(ordersQueue), deadletter.ReplayOptions{NewKey: true})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 3, 1)
		if c := w.claim(l.ClaimID); !c.Matches("", l.Body) {
			t.Error("the original has not run")
		}
	})
}

// A task whose message has expired without an effect (worker/W9) can get a corrected payload (claim/C20).
func TestStandaloneRepair_OfAnExpiredMessage(t *testing.T) {
	for _, resend := range []bool{false, true} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", ordersQueue)
			w.throttleCall()
			m := plainOrder("7")
			m.TimeToLive = new(5 * time.Minute)
			w.produce(ordersQueue, m)
			l := w.newestDead(ordersQueue)
			body := edited(l)
			o := deadletter.ReplayOptions{Body: body}
			if resend {
				time.Sleep(15 * time.Minute) // wait until the throttled call's retry would have been due
				m = plainOrder("7")
				m.Body = body
				w.produce(ordersQueue, m)
				l, o = w.newestDead(ordersQueue), deadletter.ReplayOptions{NewKey: true}
			}
			w.resubmit(ordersQueue, l, o)
			w.produce(ordersQueue, plainOrder("7"))
			w.drain(ordersQueue)
			w.wantLedger("/customers", 2, 1)
			if c := w.claim(l.ClaimID); !c.Matches("", body) {
				t.Error("the correction has not run")
			}
		})
	}
}
