package sim

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/projectorsvc"
)

const reservations = inventory.Topic + "/subscriptions/" + inventory.Subscription

func (w *world) projector(id string) (stop func()) {
	cfg := projectorsvc.Defaults()
	deps := w.connect(&cfg.Settings, id)
	cfg.Slots, cfg.Lock, cfg.Grace = 4, w.pace.lock, w.pace.grace+settleTimeout+constraints.Closing
	return w.run(projectorsvc.New(cfg, deps))
}

func reserve(version, quantity int64) inventory.Reservation {
	id := fmt.Sprint("R-", 991+version)
	return inventory.Reservation{EventKey: "inventory:sku-42:reservation:" + id, SKU: "sku-42", ReservationID: id, Version: version, Quantity: quantity}
}

// publish sends a stock event with the given message id.
func (w *world) publish(messageID string, e stockEvent) {
	w.t.Helper()
	m, err := e.Message(messageID, time.Now())
	w.send(inventory.Topic, m, err)
}

// settledAs waits until a message is settled with a disposition.
func (w *world) settledAs(key, disposition string) control.Event {
	w.t.Helper()
	return w.until(key+" is settled as "+disposition, func(e control.Event) bool {
		return onBroker("settled", reservations, key)(e) && e.Disposition == disposition
	})
}

func (w *world) wantStock(stock, version int64) {
	w.t.Helper()
	s, err := w.db.Receipts(inventory.Layout).Item(w.t.Context(), "sku-42")
	if err != nil || inventory.Stock(s.Item) != stock || s.Item.Version != version {
		w.t.Errorf("sku-42 has %d at version %d, %v, want %d at %d", inventory.Stock(s.Item), s.Item.Version, err, stock, version)
	}
}

var opening = inventory.StockCount{EventKey: "inventory:sku-42:count:1", SKU: "sku-42", Version: 9, Stock: 100}

// An event is applied once under any message id (receipt/R1, receipt/R4, projector/P4), and an older version changes
// nothing (receipt/R3). The messages of applied, duplicate and stale events are all completed (projector/P1).
func TestProjector_AppliesReservationOnceInVersionOrder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.publish("opening", opening)
		w.settledAs("opening", "completed")
		w.publish("delivery-A", reserve(10, 3))
		w.settledAs("delivery-A", "completed")
		w.wantStock(97, 10)
		w.publish("delivery-B", reserve(10, 3)) // the same event in another message
		w.settledAs("delivery-B", "completed")
		w.publish("late", reserve(9, 5))
		w.settledAs("late", "completed")
		w.publish("other-content", reserve(10, 4))
		w.settledAs("other-content", "dead-lettered")
		w.wantStock(97, 10)
		// Each of the three new keys costs one batch. Each of the two repeated keys costs a batch that fails, because
		// its receipt exists. On a message's first delivery, the projector sends the batch without looking for a
		// receipt.
		w.wantCount(3, "a batch is applied", request("projector-1", "inventory", "batch", http.StatusOK))
		w.wantCount(2, "a batch is rejected", request("projector-1", "inventory", "batch", http.StatusMultiStatus))
	})
}

// The projector crashes at each point between sending its batch and settling the message.
// The receipt and the item are written atomically and before the settlement, so the event is applied once
// (receipt/R2, receipt/R4, receipt/R6, projector/P1).
func TestProjector_CrashAroundBatchHasOneEffect(t *testing.T) {
	for name, rule := range map[string]control.Rule{
		"before it was applied": {Match: control.Match{Service: "cosmos", Operation: "batch", Client: "projector-1"}, Do: "hold", Nth: 1},
		"response lost":         {Match: control.Match{Service: "cosmos", Operation: "batch", Client: "projector-1"}, When: "after", Do: "hold", Nth: 1},
		"applied late":          {Match: control.Match{Service: "cosmos", Operation: "batch", Client: "projector-1"}, Do: "hold", Late: true, Nth: 1},
		"not settled":           {Match: control.Match{Service: "servicebus", Operation: "complete", Client: "projector-1", Key: "delivery-A"}, Do: "hold"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.projector("projector-1")
				w.publish("opening", opening)
				w.settledAs("opening", "completed")
				rule.Name = "death"
				w.Arm(rule)
				w.publish("delivery-A", reserve(10, 3))
				w.until("projector 1 reaches the crash point", reached("death"))
				w.hub.Isolate("projector-1")
				w.projector("projector-2")
				w.until("it is settled by projector 2", func(e control.Event) bool {
					return by("projector-2", onBroker("settled", reservations, "delivery-A"))(e) && e.Disposition == "completed"
				})
				w.wantStock(97, 10)
				if rule.Late {
					w.Release("death", "go")
					synctest.Wait()
					w.wantStock(97, 10)
				}
				w.hub.Rejoin("projector-1")
			})
		})
	}
}

// An event waits for its missing item (projector/P3), and is dead-lettered if it cannot be applied
// (projector/P2).
func TestProjector_UnknownSKUWaitsForOpeningCount(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.publish("early", reserve(10, 3))
		w.until("it is delivered", onBroker("delivered", reservations, "early"))
		w.publish("opening", opening)
		w.settledAs("early", "completed")
		w.wantStock(97, 10)
		unknown := reserve(2, 1)
		unknown.SKU, unknown.EventKey = "sku-43", "inventory:sku-43:1"
		w.publish("unknown", unknown)
		w.settledAs("unknown", "dead-lettered")
	})
}

// After a Cosmos DB outage, a SKU's first stock count may still be backing off when its reservation is delivered.
// The reservation must wait as long as that backoff, and not be dead-lettered (projector/P2, projector/P3).
func TestProjector_WaitsForOpeningCountDelayedByOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		time.Sleep(time.Second) // a projector that starts during the outage receives nothing
		w.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Client: "projector-1"}, Do: "answer", Status: http.StatusServiceUnavailable})
		w.Arm(control.Rule{Name: "late", Match: control.Match{Service: "servicebus", Operation: "deliver", Key: "opening"}, Do: "hold", Nth: 4})
		w.publish("early", reserve(10, 3))
		w.publish("opening", opening)
		w.until("the fourth delivery of the opening", reached("late"))
		from := w.hub.Last()
		w.Disarm("outage")
		w.after(from, "the SKU is read and not found", request("projector-1", "inventory", "read", http.StatusNotFound))
		time.Sleep(time.Minute) // delay the stock count by as long as it would back off after three deliveries
		w.Release("late", "go")
		if e := w.settledAs("early", "completed"); e.Delivery < 3 {
			t.Errorf("it was delivered %d times: the outage had no effect", e.Delivery)
		}
		w.wantStock(97, 10)
	})
}

// outage returns a fault rule that fails the Cosmos DB batch for the stock event reserve(10, 3) with 503. It
// fires often enough to fail every retry within one delivery.
func outage(client string) control.Rule {
	key := map[string]any{"/*/resourceBody/key": reserve(10, 3).EventKey}
	return control.Rule{
		Match: control.Match{Service: "cosmos", Operation: "batch", Client: client, Body: key},
		Do:    "answer", Status: http.StatusServiceUnavailable, Times: 12,
	}
}

// Without sessions, later events overtake one whose delivery fails.
// The overtaken event is then stale (receipt/R3), and the later event's receipt records the gap (receipt/R8).
func TestProjector_RetriedEventIsOvertaken(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.publish("opening", opening)
		w.settledAs("opening", "completed")
		w.Arm(outage("projector-1"))
		w.publish("ten", reserve(10, 3))
		w.until("it is delivered", onBroker("delivered", reservations, "ten"))
		w.publish("eleven", reserve(11, 5))
		w.settledAs("ten", "completed")
		w.wantStock(95, 11) // the stale reservation of 3 was not subtracted
		for version, want := range map[int64]receipt.Receipt{10: {Outcome: receipt.OutcomeStale, Delta: -3}, 11: {Outcome: receipt.OutcomeApplied, Delta: -5, Gap: 1}} {
			r, err := w.db.Receipts(inventory.Layout).Receipt(t.Context(), "sku-42", reserve(version, 0).EventKey)
			if err != nil || r.Outcome != want.Outcome || r.Delta != want.Delta || r.Gap != want.Gap {
				t.Errorf("the receipt of version %d is %+v, %v", version, r, err)
			}
		}
		w.publish("recount", inventory.StockCount{EventKey: "inventory:sku-42:count:2", SKU: "sku-42", Version: 12, Stock: 92})
		w.settledAs("recount", "completed")
		w.wantStock(92, 12)
	})
}

func (w *world) wantOutcomes(want map[int64]receipt.Outcome) {
	w.t.Helper()
	for version, outcome := range want {
		r, err := w.db.Receipts(inventory.Layout).Receipt(w.t.Context(), "sku-42", reserve(version, 0).EventKey)
		if err != nil || r.Outcome != outcome {
			w.t.Errorf("version %d is %s, %v, want %s", version, r.Outcome, err, outcome)
		}
	}
}

type stockEvent interface {
	Message(id string, at time.Time) (message.Message, error)
}
