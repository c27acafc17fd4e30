package projector_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// Invariant projector/P1: a message is completed only after its event's receipt is stored.
func TestHandle_CompletesAfterReceiptIsStored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.deliver(count(t, 9, 100), 1, delivery.Complete)
		w.deliver(reservation(t, "R-1001", 10), 1, delivery.Complete)
		w.wantStock(97, 10)
		w.wantLog("class=RECEIPT_COMMITTED_EFFECT_APPLIED", "event=inventory:sku-42:reservation:R-1001", "message=delivery-1")
		w.deliver(reservation(t, "R-1001", 10), 2, delivery.Complete)
		w.wantLog("class=DUPLICATE_SUPPRESSED")
		w.deliver(reservation(t, "R-1000", 9), 1, delivery.Complete)
		w.wantLog("level=WARN", "class=STALE_EVENT_REJECTED", "found=10", "delta=-3")
		w.deliver(reservation(t, "R-1005", 14), 1, delivery.Complete)
		w.wantLog("level=WARN", "class=RECEIPT_COMMITTED_EFFECT_APPLIED", "gap=3")
		w.wantStock(94, 14)
	})
}

// The write is applied, but its response is lost. The message is retried until a read confirms the write.
// Invariant projector/P1: a message is completed only after its event's receipt is stored.
// Invariant projector/P3: an event with an unknown result is retried, and its webhook gets a 503.
func TestHandle_RetriesUnconfirmedWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.deliver(count(t, 9, 100), 1, delivery.Complete)
		lost := w.arm(control.Rule{Match: control.Match{Operation: "batch"}, When: "after", Do: "drop"})
		unreadable := w.arm(control.Rule{Match: control.Match{Operation: "read"}, Do: "answer", Status: http.StatusServiceUnavailable})
		w.deliver(reservation(t, "R-1001", 10), 1, delivery.ScheduleRetry)
		unreadable()
		// Responses to writes are still lost, but reads work again, so the projector finds the receipt.
		w.deliver(reservation(t, "R-1001", 10), 2, delivery.Complete)
		lost()
		w.wantStock(97, 10)
	})
}

// Invariant projector/P2: an event that cannot be applied is dead-lettered with its reason, and changes nothing.
func TestHandle_DeadLettersWithReason(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.deliver(count(t, 9, 100), 1, delivery.Complete)
		w.deliver(reservation(t, "R-1001", 10), 1, delivery.Complete)
		w.writes()
		for _, test := range []struct {
			name   string
			body   []byte
			nth    int
			reason string
			text   string
		}{
			{"no JSON", []byte("hello"), 1, message.InvalidMessage, "not a CloudEvents event"},
			{"another type", []byte(`{"specversion":"1.0","id":"1","source":"s","type":"ReservationCancelled","data":{}}`), 1, message.InvalidMessage, "ReservationCancelled"},
			{"a negative quantity", reservation(t, "R-2", 11, func(r *inventory.Reservation) { r.Quantity = -3 }), 1, message.InvalidMessage, "quantity is -3"},
			{"a huge quantity", reservation(t, "R-2", 11, func(r *inventory.Reservation) { r.Quantity = 1 << 50 }), 1, message.InvalidMessage, "quantity is"},
			{"a version that overflows", reservation(t, "R-2", 1<<53), 1, message.InvalidMessage, "version is"},
			{"a version beyond every integer", []byte(strings.Replace(string(reservation(t, "R-2", 11)), `"version":11`, `"version":1e400`, 1)), 1, message.InvalidMessage, "version"},
			{"no quantity", []byte(strings.Replace(string(reservation(t, "R-2", 11)), `"quantity":3`, `"amount":3`, 1)), 1, message.InvalidMessage, "quantity is 0"},
			{"no fields at all", []byte(`{"specversion":"1.0","id":"1","source":"s","type":"ReservationAccepted","data":{}}`), 1, message.InvalidMessage, "sku is missing"},
			{"a key named item", reservation(t, "R-2", 11, func(r *inventory.Reservation) { r.EventKey = "item" }), 1, message.InvalidMessage, `eventKey is "item"`},
			{"a sku with a line break", reservation(t, "R-2", 11, func(r *inventory.Reservation) { r.SKU, r.EventKey = "a\n", "inventory:a\n:1" }), 1, message.InvalidMessage, "sku contains"},
			{"other content under a known key", reservation(t, "R-1001", 10, func(r *inventory.Reservation) { r.Quantity = 4 }), 1, "ReceiptConflict", "nothing was changed"},
			{"a missing item, redelivered", reservation(t, "R-2", 11, func(r *inventory.Reservation) { r.SKU, r.EventKey = "sku-43", "inventory:sku-43:1" }), 2, "UnknownItem", `"sku-43"`},
		} {
			s := w.deliver(test.body, test.nth, delivery.DeadLetter)
			if s.Reason != test.reason || !strings.Contains(s.Description, test.text) {
				t.Errorf("%s: %s, %s", test.name, s.Reason, s.Description)
			}
			if n := w.writes(); n != 0 {
				t.Errorf("%s: %d writes", test.name, n)
			}
		}
		w.wantStock(97, 10)
		// Unusual but valid characters are accepted.
		w.deliver(reservation(t, "R/10 02", 11, func(r *inventory.Reservation) {
			r.SKU, r.EventKey = "a/b #?", "inventory:a/b #?:item/../1"
			r.Version = 1
		}), 1, delivery.Complete)
	})
}

// A reservation that arrives before its stock item exists waits for the item, and is then applied. During a Cosmos DB
// outage an event's result is unknown, so the event is retried (projector/P3). The delays of ten retries must add up to
// between 45 and 70 minutes.
func TestHandle_RetriesMissingItemAndOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		creation := count(t, 9, 100)
		var late sync.WaitGroup
		late.Go(func() {
			time.Sleep(8 * time.Second)
			w.deliver(creation, 1, delivery.Complete)
		})
		w.deliver(reservation(t, "R-1001", 10), 1, delivery.Complete) // the stock item is created while this delivery waits for it
		late.Wait()
		w.wantStock(97, 10)

		down := w.arm(control.Rule{Do: "answer", Status: http.StatusServiceUnavailable})
		var total time.Duration
		for nth := range 10 {
			s := w.deliver(reservation(t, "R-1002", 11), nth+1, delivery.ScheduleRetry)
			total += s.Delay
		}
		if total < 45*time.Minute || total > 70*time.Minute {
			t.Errorf("ten deliveries outlast an outage of %v, want three quarters of an hour", total)
		}
		w.wantLog("level=WARN", "class=undecided")
		down()
		w.deliver(reservation(t, "R-1002", 11), 3, delivery.Complete)
		w.wantStock(94, 11)
	})
}

// The wait for a missing item grows with the delivery count.
// Invariant projector/P2: an event that cannot be applied is dead-lettered with its reason, and changes nothing.
// Invariant projector/P3: an event whose item is missing waits for a limited time.
func TestHandle_WaitForMissingItemIsLimited(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for nth, least := range map[int]time.Duration{1: 9 * time.Second, 4: 130 * time.Second, 10: 45 * time.Minute} {
			w.requests()
			start := time.Now()
			if s := w.deliver(reservation(t, "R-1001", 10), nth, delivery.DeadLetter); s.Reason != "UnknownItem" {
				t.Errorf("delivery %d: %s", nth, s.Reason)
			}
			if took := time.Since(start); took < least || took > least*5/4 {
				t.Errorf("delivery %d waited for %v, want %v or a little more", nth, took, least)
			}
			// Each time the waiting event is retried, the projector reads the receipt, the stock item, and sometimes
			// the Cosmos DB account's properties.
			if n := w.requests(); n > 3*(nth+1) {
				t.Errorf("delivery %d made %d Cosmos DB requests", nth, n)
			}
		}
	})
}

// One event is delivered under many MessageIds, and many events under one MessageId.
// Invariant projector/P4: a MessageId or webhook delivery id is stored for diagnosis, and affects no decision.
func TestHandle_IgnoresMessageID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.deliver(count(t, 9, 100), 1, delivery.Complete)
		for _, id := range []string{"A", "B", "A", ""} {
			s := w.projector.Handle(t.Context(), delivery.Delivery{MessageID: id, Body: reservation(t, "R-1001", 10), Count: 1})
			if s.Action != delivery.Complete {
				t.Errorf("by %q: %s", id, s.Action)
			}
		}
		w.wantStock(97, 10)
		s := w.projector.Handle(t.Context(), delivery.Delivery{MessageID: "A", Body: reservation(t, "R-1002", 11), Count: 1})
		if s.Action != delivery.Complete {
			t.Errorf("another event by A: %s", s.Action)
		}
		w.wantStock(94, 11)
		r, err := w.db.Receipts(inventory.Layout).Receipt(t.Context(), "sku-42", "inventory:sku-42:reservation:R-1001")
		if err != nil || r.Delivery != "A" {
			t.Errorf("the receipt was written by %q, %v", r.Delivery, err)
		}
	})
}

// Invariant projector/P2: an event that cannot be applied is dead-lettered with its reason, and changes nothing.
func TestHandle_DeadLettersStockOutOfRange(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.deliver(count(t, 1, 0), 1, delivery.Complete)
		version := int64(1)
		for range 1000 { // these reservations take the stock down to exactly -MaxStock
			version++
			body := reservation(t, "R", version, func(r *inventory.Reservation) {
				r.EventKey, r.Quantity = r.EventKey+time.Duration(version).String(), inventory.MaxQuantity
			})
			w.deliver(body, 1, delivery.Complete)
		}
		if s := w.deliver(reservation(t, "R-1", version+1), 1, delivery.DeadLetter); s.Reason != "StockOutOfRange" {
			t.Errorf("%s: %s", s.Reason, s.Description)
		}
		w.wantStock(-inventory.MaxStock, version)
	})
}
