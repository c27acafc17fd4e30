package projector_test

import (
	"testing"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// Invariant receipt/R13: of a rejected event and its repairs (edited replays), at most one is applied.
func TestHandle_EditedDeadLetterReplacesItsOriginal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		misspelt := reservation(t, "r1", 2, func(r *inventory.Reservation) { r.EventKey = "inventory:sku-42:reservation:typo" })
		rejected := w.deliver(misspelt, 1, delivery.DeadLetter)
		if rejected.Reason != message.UnknownItem {
			t.Fatalf("rejected as %s", rejected.Reason)
		}
		w.deliver(count(t, 1, 100), 1, delivery.Complete)
		edited := delivery.Delivery{Body: reservation(t, "r1", 3), Count: 1}
		edited.Properties = map[string]any{delivery.PropertyReceipts: rejected.Receipts}
		if s := w.projector.Handle(t.Context(), edited); s.Action != delivery.Complete {
			t.Errorf("the edit: %+v", s)
		}
		w.log.Reset()
		w.deliver(misspelt, 1, delivery.Complete)
		w.wantLog("DUPLICATE_SUPPRESSED")
		w.wantStock(97, 3)
	})
}
