package receipt_test

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
)

// add returns an unversioned event that adds amount to the stock. The event is rejected if the total would be
// negative.
func add(key string, amount int64) receipt.Event {
	return receipt.Event{Key: key, Entity: "sku-42", Effect: func(state jsontext.Value) (jsontext.Value, error) {
		total := inventory.Stock(receipt.Item{State: state}) + amount
		if total < 0 {
			return nil, &receipt.Rejection{Reason: "Negative", Err: errors.New("below zero")}
		}
		return inventory.State(total), nil
	}}
}

// Invariant receipt/R10: an event without a version is never stale, and its receipt never expires.
func TestRecord_UnversionedReceiptNeverExpires(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		b := w.recorder("projector-1")
		w.record(b, add("a", 5), "A", receipt.Applied)
		w.record(b, add("b", 2), "B", receipt.Applied)
		w.Hub.Jump(10 * retention)
		w.record(b, add("a", 5), "C", receipt.Duplicate)
		w.wantStock(7, 0, 2)
	})
}

// Invariant receipt/R11: a projection's rejection of an event is final only if it is based on the latest state
// document, and the event has no receipt.
func TestRecord_RejectsOnlyFromCurrentData(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		if err := w.Hub.SetLag("inventory", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		w.record(w.recorder("projector-1"), add("deposit", 5), "A", receipt.Applied)
		// projector-2 reads from a lagging replica that lacks the deposit, but must not reject the withdrawal.
		w.record(w.recorder("projector-2"), add("withdrawal", -4), "B", receipt.Applied)
		// The balance is now too low for the withdrawal, but repeating it counts as a duplicate, not a rejection.
		w.record(w.recorder("projector-3"), add("withdrawal", -4), "C", receipt.Duplicate)
		_, err := w.recorder("projector-4").Record(t.Context(), add("overdraft", -4), receipt.Delivery{})
		if r, ok := errors.AsType[*receipt.Rejection](err); !ok || r.Reason != "Negative" {
			t.Errorf("got %v, want a rejection", err)
		}
		w.Hub.EndLag("inventory")
		w.wantStock(1, 0, 2)
	})
}

// Invariant receipt/R12: an event is not applied again if it has a receipt under the key that an earlier release or
// setting gave it.
func TestRecord_FindsFormerReceipt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		if err := w.Hub.SetLag("inventory", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		old, other := add("old", 5), add("old", 5)
		other.Digest = "of other content"
		w.record(w.recorder("projector-1"), old, "A", receipt.Applied)
		for i, test := range []struct {
			former receipt.Former
			want   receipt.Class
		}{
			{receipt.Former{Event: old}, receipt.Duplicate},
			{receipt.Former{Event: other, SameKey: true}, receipt.Conflict},
			{receipt.Former{Event: other}, receipt.Applied},
			{receipt.Former{Event: add("absent", 5), SameKey: true}, receipt.Applied},
		} {
			name := strconv.Itoa(i + 2)
			e := add(name, 1)
			e.Formers = []receipt.Former{test.former}
			w.record(w.recorder("projector-"+name), e, name, test.want)
		}
		w.Hub.EndLag("inventory")
		w.wantStock(7, 0, 3)
	})
}

// afterRead is a Store that calls do after its n-th read.
type afterRead struct {
	receipt.Store
	n  int
	do func()
}

func (s *afterRead) read() {
	if s.n--; s.n == 0 {
		s.do()
	}
}

func (s *afterRead) Item(ctx context.Context, entity string) (receipt.Stored, error) {
	defer s.read()
	return s.Store.Item(ctx, entity)
}

func (s *afterRead) HasReceipt(ctx context.Context, entity, key string) (bool, error) {
	defer s.read()
	return s.Store.HasReceipt(ctx, entity, key)
}

// A restart with -type-from changes an event's key. The stopped worker's write under the old key can still land while
// its successor records the event.
// Invariant receipt/R12: an event is not applied again if it has a receipt under the key that an earlier release or
// setting gave it.
func TestRecord_FindsFormerReceiptThatLandsLate(t *testing.T) {
	for _, earlier := range []int{0, 1} {
		for _, reads := range []int{1, 2} {
			t.Run(fmt.Sprintf("%d earlier events, after read %d", earlier, reads), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					stopped, successor := w.recorder("projector-1"), w.recorder("projector-2")
					for range earlier {
						w.record(stopped, add("earlier", 1), "E", receipt.Applied)
					}
					old, e := add("old", 5), add("new", 5)
					e.Formers = []receipt.Former{{Event: old, SameKey: true}}
					successor.Store = &afterRead{successor.Store, reads, func() { w.record(stopped, old, "A", receipt.Applied) }}
					w.record(successor, e, "A", receipt.Duplicate)
					w.wantStock(int64(5+earlier), 0, 1+earlier)
				})
			})
		}
	}
}

// If a projection computes its own keys, an event's key under an earlier release can equal its current key. The
// recorder must not then mistake the receipt that it has just written for a receipt of that release.
// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
// Invariant receipt/R12: an event is not applied again if it has a receipt under the key that an earlier release
// or setting gave it.
func TestRecord_DoesNotTakeItsOwnReceiptForAFormerOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		e := add("same", 5)
		e.Formers = []receipt.Former{{Event: e}}
		// Record sends one batch to look for the former receipt, and a second to write. Drop the second response.
		w.arm(control.Rule{Match: control.Match{Operation: "batch"}, When: "after", Do: "drop", Nth: 2})
		w.record(w.recorder("projector-1"), e, "A", receipt.Applied)
		w.wantStock(5, 0, 1)
	})
}
