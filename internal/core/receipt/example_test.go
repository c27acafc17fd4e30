package receipt_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/fixture"
)

// Version 12 overtakes version 11, which is then stale. Both receipts record that.
func ExampleDecide() {
	take := func(id string, version, quantity int64) receipt.Event {
		e, _ := inventory.FromStock(inventory.StockEvent{Reservation: &inventory.Reservation{
			EventKey: "inventory:sku-42:reservation:" + id, SKU: "sku-42", ReservationID: id, Version: version, Quantity: quantity,
		}})
		return e
	}
	item := receipt.Item{State: inventory.State(100), Version: 9}
	for _, e := range []receipt.Event{take("R-1001", 10, 3), take("R-1003", 12, 1), take("R-1002", 11, 5)} {
		next, r, _ := receipt.Decide(&item, e)
		fmt.Println(r.Outcome, "version", r.Version, "found", r.Found, "gap", r.Gap, "delta", r.Delta, "stock", inventory.Stock(next))
		item = next
	}
	// Output:
	// applied version 10 found 9 gap 0 delta -3 stock 97
	// applied version 12 found 10 gap 1 delta -1 stock 96
	// stale version 11 found 12 gap 0 delta -5 stock 96
}

// One event is delivered twice, in messages with different ids. It gets one receipt, and the stock goes down once.
func ExampleRecorder() {
	f := fixture.ForExample(fixture.Options{})
	defer f.Close()
	ctx, db := context.Background(), f.OpenCosmos("projector")
	recorder := &receipt.Recorder{Store: db.Receipts(inventory.Layout), Timeout: 10 * time.Second, Retention: 60 * 24 * time.Hour}

	reserved, err := inventory.FromStock(inventory.StockEvent{Reservation: &inventory.Reservation{
		EventKey: "inventory:sku-42:reservation:R-1001", SKU: "sku-42", ReservationID: "R-1001", Version: 1, Quantity: 3,
	}})
	if err != nil {
		log.Fatal(err)
	}
	for _, delivery := range []receipt.Delivery{{ID: "message-1"}, {ID: "message-2", Redelivered: true}} {
		d, err := recorder.Record(ctx, reserved, delivery)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(delivery.ID, d.Class, "receipt of", d.Receipt.Delivery, "delta", d.Receipt.Delta)
	}
	// Output:
	// message-1 RECEIPT_COMMITTED_EFFECT_APPLIED receipt of message-1 delta -3
	// message-2 DUPLICATE_SUPPRESSED receipt of message-1 delta -3
}
