package receipt_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

const key = "inventory:sku-42:reservation:R-1001"

// withStock runs a test in which sku-42 has a stock of 100 at version 9.
func withStock(t *testing.T, test func(t *testing.T, w *world, b *receipt.Recorder)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) {
		w.record(w.recorder("counter"), count(t, 9, 100), "count", receipt.Applied)
		w.wantStock(100, 9, 1)
		test(t, w, w.recorder("projector-1"))
	})
}

// Invariant receipt/R1: an event has one receipt, which is stored under its key and never changes.
// Invariant receipt/R4: an event is identified only by its key, and is applied once however often it arrives.
func TestRecord_AppliesOnceUnderAnyTransportID(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		e := reservation(t, 10)
		w.record(b, e, "delivery-A", receipt.Applied)
		w.wantStock(97, 10, 2)
		for _, again := range []struct{ delivery, by string }{{"delivery-B", "projector-1"}, {"delivery-A", "projector-1"}, {"delivery-C", "projector-2"}} {
			d := w.record(w.recorder(again.by), e, again.delivery, receipt.Duplicate)
			if d.Receipt.Delivery != "delivery-A" || d.Receipt.Outcome != receipt.OutcomeApplied {
				t.Errorf("%s got the receipt of %s, %s", again.delivery, d.Receipt.Delivery, d.Receipt.Outcome)
			}
			w.wantStock(97, 10, 2)
		}
		d, err := b.Record(t.Context(), e, receipt.Delivery{ID: "delivery-D", Redelivered: true})
		if err != nil || d.Class != receipt.Duplicate {
			t.Errorf("a redelivery: %s, %v", d.Class, err)
		}
		w.wantStock(97, 10, 2)
	})
}

// Recording a new event costs one read and one batch. The test also counts the requests for a duplicate (receipt/R9).
func TestRecord_CostsOneReadAndOneBatch(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		e := reservation(t, 10)
		w.resetRequests()
		w.record(b, e, "A", receipt.Applied)
		w.wantRequests("projector-1", "read 200", "batch 200")

		w.resetRequests() // with Redelivered set, Record reads the receipt first, and needs no batch
		if _, err := b.Record(t.Context(), e, receipt.Delivery{Redelivered: true}); err != nil {
			t.Error(err)
		}
		w.wantRequests("projector-1", "read 200")

		w.resetRequests() // without Redelivered, Record detects the duplicate only when its batch fails
		w.record(b, e, "B", receipt.Duplicate)
		w.wantRequests("projector-1", "read 200", "batch 207", "read 200")

		w.resetRequests()
		w.record(b, reservation(t, 9, named("R-999")), "C", receipt.Stale)
		w.wantRequests("projector-1", "read 200", "batch 200")
	})
}

// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R3: an event whose version is not above the item's is stale, and changes nothing.
func TestRecord_StaleEventWritesOnlyReceipt(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		late := reservation(t, 9, named("R-1000"))
		w.record(b, late, "B", receipt.Stale)
		w.record(b, reservation(t, 10, named("R-1002")), "C", receipt.Stale) // a version equal to the item's is stale too
		w.wantStock(97, 10, 4)
		_, receipts := w.documents("sku-42")
		r := receipts[late.Key]
		if r.Outcome != "stale" || r.Version != 9 || r.Found != 10 || r.Delta != -3 || r.TTL != 60*24*3600 || r.SKU != "sku-42" || r.ID != receipt.ID(late.Key) {
			t.Errorf("the receipt is %+v", r)
		}
		w.record(b, late, "D", receipt.Duplicate)
		w.wantStock(97, 10, 4)
	})
}

// Invariant receipt/R5: the same key with different content is a conflict, and nothing is written.
func TestRecord_ConflictChangesNothing(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		_, before := w.documents("sku-42")
		for name, other := range map[string]receipt.Event{
			"a greater version":  reservation(t, 11),
			"a lower version":    reservation(t, 9),
			"another quantity":   reservation(t, 10, func(r *inventory.Reservation) { r.Quantity = 50 }),
			"several fields":     reservation(t, 12, func(r *inventory.Reservation) { r.Quantity = 50 }),
			"another event type": event(t, inventory.StockEvent{Count: &inventory.StockCount{EventKey: key, SKU: "sku-42", Version: 12, Stock: 1}}),
		} {
			for _, again := range []bool{false, true} {
				d, err := b.Record(t.Context(), other, receipt.Delivery{Redelivered: again})
				if err != nil || d.Class != receipt.Conflict || d.Receipt.Version != 10 {
					t.Errorf("%s (redelivered: %t): %s of version %d, %v", name, again, d.Class, d.Receipt.Version, err)
				}
			}
		}
		w.wantStock(97, 10, 2)
		if _, after := w.documents("sku-42"); after[key] != before[key] {
			t.Errorf("the receipt was %+v and is %+v", before[key], after[key])
		}
	})
}

// Invariant receipt/R8: if an event skips versions of its item, its receipt records how many in Gap.
func TestRecord_StoresGapInNextReceipt(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		w.record(b, reservation(t, 13), "A", receipt.Applied)
		if _, receipts := w.documents("sku-42"); receipts[key].Gap != 3 || receipts[key].Found != 9 {
			t.Errorf("the receipt is %+v, want a gap of 3 after version 9", receipts[key])
		}
		// A stock count sets the stock to an absolute value, so the three missed events no longer matter.
		w.record(b, count(t, 14, 80), "B", receipt.Applied)
		w.wantStock(80, 14, 3)
	})
}

// If the stock item is missing, a reservation at version 2 writes nothing. One at version 1 creates the item
// (receipt/R8).
func TestRecord_LaterVersionDoesNotCreateItem(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		b := w.recorder("projector-1")
		if _, err := b.Record(t.Context(), reservation(t, 2), receipt.Delivery{}); !errors.Is(err, receipt.ErrNoItem) {
			t.Errorf("version 2 without an item: %v, want ErrNoItem", err)
		}
		if item, receipts := w.documents("sku-42"); item != nil || len(receipts) != 0 {
			t.Errorf("there is %v and %v, want nothing", item, receipts)
		}
		w.record(b, reservation(t, 1), "A", receipt.Applied)
		w.wantStock(-3, 1, 1)
		w.record(b, reservation(t, 2, named("R-1002")), "B", receipt.Applied)
		w.wantStock(-6, 2, 2)
	})
}

// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
func TestRecord_ReadsReceiptAfterLostResponse(t *testing.T) {
	for _, when := range []string{"before", "after"} {
		for _, version := range []int64{9, 10} {
			t.Run(fmt.Sprintf("%s it was applied, version %d", when, version), func(t *testing.T) {
				withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
					w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, When: when, Do: "drop", Times: 1})
					want, stock, state := receipt.Applied, int64(97), int64(10)
					if version == 9 {
						want, stock, state = receipt.Stale, 100, 9
					}
					w.record(b, reservation(t, version), "A", want)
					w.wantStock(stock, state, 2)
					w.record(b, reservation(t, version), "B", receipt.Duplicate)
					w.wantStock(stock, state, 2)
				})
			})
		}
	}
}

// The first batch is still in flight when it times out and is retried. Whichever arrives
// first is applied, and the other is not.
// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R4: an event is identified only by its key, and is applied once however often it arrives.
// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
func TestRecord_LateWriteIsNotSecondEffect(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		rule := w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, Do: "hold", Late: true, Nth: 1})
		w.record(b, reservation(t, 10), "A", receipt.Applied) // the first write times out, and a second one applies the event
		w.wantStock(97, 10, 2)
		if err := w.Hub.Release(rule, control.Release{Action: "go"}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.wantStock(97, 10, 2)
	})
}

// Another process may have recorded the same event while the response was lost.
// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
func TestRecord_IdentifiesOwnReceiptByNonce(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		rule := w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, Do: "hold", Nth: 1})
		other, e := w.recorder("projector-2"), reservation(t, 10)
		wait := w.whenReached(rule, func() { w.record(other, e, "A", receipt.Applied) }, control.Release{Action: "drop"})
		// Both projectors use the delivery id "A", so only the nonce shows that projector-2 wrote the receipt.
		w.record(b, e, "A", receipt.Duplicate)
		wait()
		w.wantStock(97, 10, 2)
	})
}

// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
func TestRecord_NoResultUntilReceiptIsRead(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		lost := w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, When: "after", Do: "drop"})
		unreadable := w.arm(control.Rule{Match: control.Match{Operation: "read", Client: "projector-1", Key: receipt.ID(key)}, Do: "answer", Status: http.StatusServiceUnavailable})
		if d, err := b.Record(t.Context(), reservation(t, 10), receipt.Delivery{}); err == nil {
			t.Errorf("got %s, want an error", d.Class)
		}
		w.wantStock(97, 10, 2) // the event was applied despite the error
		for _, rule := range []string{lost, unreadable} {
			if err := w.Hub.Disarm(rule); err != nil {
				t.Fatal(err)
			}
		}
		w.record(b, reservation(t, 10), "B", receipt.Duplicate)
		w.wantStock(97, 10, 2)
	})
}

// Another process updates the item between Record's read and its write. Record must decide again (receipt/R7): its
// event is now stale unless its version is still above the item's (receipt/R3).
func TestRecord_DecidesAgainAfterWriteConflict(t *testing.T) {
	for _, test := range []struct {
		name     string
		other    int64
		want     receipt.Class
		stock    int64
		version  int64
		receipts int
	}{
		{"behind a lower version", 10, receipt.Applied, 94, 11, 3},
		{"behind an equal version", 11, receipt.Stale, 97, 11, 3},
		{"behind a greater version", 12, receipt.Stale, 97, 12, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
				rule := w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, Do: "hold", Nth: 1})
				other, e := w.recorder("projector-2"), reservation(t, test.other, named("R-7"))
				wait := w.whenReached(rule, func() { w.record(other, e, "B", receipt.Applied) }, control.Release{Action: "go"})
				d := w.record(b, reservation(t, 11), "A", test.want)
				wait()
				if d.Races != 1 {
					t.Errorf("%d races are counted, want 1", d.Races)
				}
				w.wantStock(test.stock, test.version, test.receipts)
			})
		})
	}
}

// Two processes race to create an item. The loser's whole batch fails (receipt/R2), so it reads the winner's item and
// applies its event to that (receipt/R7).
func TestRecord_ConcurrentCreatesMakeOneItem(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		rule := w.arm(control.Rule{Match: control.Match{Operation: "batch", Client: "projector-1"}, Do: "hold", Nth: 1})
		other, e := w.recorder("projector-2"), count(t, 9, 100)
		wait := w.whenReached(rule, func() { w.record(other, e, "B", receipt.Applied) }, control.Release{Action: "go"})
		w.record(w.recorder("projector-1"), count(t, 10, 50), "A", receipt.Applied)
		wait()
		w.wantStock(50, 10, 2)
		w.wantRequests("projector-1", "read 404", "batch 207", "read 200", "batch 200")
	})
}

// Invariant receipt/R7: an outdated read can delay a decision, but cannot make it wrong.
func TestRecord_CorrectWithLaggingReplica(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		// From now on, a client without a session token reads old data.
		if err := w.Hub.SetLag("inventory", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		for process, test := range map[string]struct {
			event receipt.Event
			want  receipt.Class
			sends []string
		}{
			"another-1": {reservation(t, 10), receipt.Duplicate, []string{"read 200", "batch 207", "read 200"}},
			"another-2": {reservation(t, 10, named("R-7")), receipt.Stale, []string{"read 200", "batch 207", "read 200", "batch 200"}},
		} {
			w.record(w.recorder(process), test.event, "B", test.want)
			w.wantRequests(process, test.sends...)
		}
		w.record(w.recorder("another-3"), reservation(t, 11, named("R-8")), "D", receipt.Applied)
		w.wantRequests("another-3", "read 200", "batch 207", "read 200", "batch 200")
		w.Hub.EndLag("inventory")
		w.wantStock(94, 11, 4)
	})
}

// Record makes a limited number of attempts (receipt/R9), but it still succeeds after 30 throttled writes.
func TestRecord_RetriesThrottledWrites(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		w.arm(control.Rule{Match: control.Match{Client: "projector-1", Operation: "batch"}, Do: "answer", Status: http.StatusTooManyRequests, RetryAfter: control.Duration(20 * time.Millisecond), Times: 30})
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		w.wantStock(97, 10, 2)
	})
}

// Invariant receipt/R9: recording an event takes a limited number of attempts.
func TestRecord_GivesUpDuringOutage(t *testing.T) {
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable, 449} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
				w.arm(control.Rule{Match: control.Match{Client: "projector-1"}, Do: "answer", Status: status})
				start := time.Now()
				d, err := b.Record(t.Context(), reservation(t, 10), receipt.Delivery{})
				if err == nil || errors.Is(err, message.ErrRefused) {
					t.Errorf("%s, %v", d.Class, err)
				}
				if took := time.Since(start); took > 5*time.Minute {
					t.Errorf("it took %v", took)
				}
				w.wantStock(100, 9, 1)
			})
		})
	}
}

// The item is near the size limit, so Cosmos DB rejects the whole batch. Record does not retry the batch.
// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R9: recording an event takes a limited number of attempts.
func TestRecord_OversizedBatchChangesNothing(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		large := fmt.Sprintf(`{"id":"item","sku":"sku-42","stock":100,"version":9,"note":%q}`, strings.Repeat("x", 2<<20-400))
		if _, err := w.raw.ReplaceItem(t.Context(), azcosmos.NewPartitionKeyString("sku-42"), "item", []byte(large), nil); err != nil {
			t.Fatal(err)
		}
		w.resetRequests()
		_, err := b.Record(t.Context(), reservation(t, 10), receipt.Delivery{})
		if !errors.Is(err, message.ErrRefused) {
			t.Errorf("%v, want ErrRefused", err)
		}
		w.wantRequests("projector-1", "read 200", "batch 413")
		w.wantStock(100, 9, 1)
		w.record(b, reservation(t, 9), "A", receipt.Stale) // a stale event writes only its receipt, which is small enough
	})
}

func TestRecord_PreservesUnknownItemFields(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		later := `{"id":"item","sku":"sku-42","stock":100,"version":9,"warehouse":{"north":1}}`
		if _, err := w.raw.ReplaceItem(t.Context(), azcosmos.NewPartitionKeyString("sku-42"), "item", []byte(later), nil); err != nil {
			t.Fatal(err)
		}
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		response, err := w.raw.ReadItem(t.Context(), azcosmos.NewPartitionKeyString("sku-42"), "item", nil)
		if err != nil || !strings.Contains(string(response.Value), `"warehouse":{"north":1}`) || !strings.Contains(string(response.Value), `"stock":97`) {
			t.Errorf("the item is %s, %v", response.Value, err)
		}
	})
}

func TestRecord_RejectsUnknownReceiptOutcome(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		e := reservation(t, 10)
		w.record(b, e, "A", receipt.Applied)
		var later azcosmos.PatchOperations
		later.AppendSet("/outcome", "deferred")
		if _, err := w.raw.PatchItem(t.Context(), azcosmos.NewPartitionKeyString("sku-42"), receipt.ID(key), later, nil); err != nil {
			t.Fatal(err)
		}
		for _, again := range []bool{false, true} {
			if d, err := b.Record(t.Context(), e, receipt.Delivery{Redelivered: again}); !errors.Is(err, message.ErrRefused) {
				t.Errorf("redelivered %t: %s, %v, want ErrRefused", again, d.Class, err)
			}
		}
		w.wantStock(97, 10, 2)
	})
}

// After its receipt has expired, a duplicate still changes nothing, because its version is not above the item's
// (receipt/R3).
func TestRecord_DuplicateIsStaleAfterReceiptExpires(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		w.record(b, reservation(t, 10), "A", receipt.Applied)
		w.Hub.Jump(retention + time.Second)
		w.record(b, reservation(t, 10), "B", receipt.Stale)
		item, _ := w.documents("sku-42")
		if *item.Stock != 97 || item.Version != 10 {
			t.Errorf("stock %d at version %d, want 97 at 10", *item.Stock, item.Version)
		}
		w.record(w.recorder("counter"), count(t, 9, 100), "again", receipt.Stale)
		w.wantStock(97, 10, 2)
	})
}

// Events arrive in any order, so some are stale. The final stock must reflect each applied event exactly once.
// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R3: an event whose version is not above the item's is stale, and changes nothing.
// Invariant receipt/R9: within a process, an entity's events are recorded one at a time, lowest version first.
func TestRecord_HotEntityInTwoProcesses(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, _ *receipt.Recorder) {
		const events = 60
		recorders := []*receipt.Recorder{w.recorder("projector-1"), w.recorder("projector-2")}
		var all sync.WaitGroup
		var mu sync.Mutex
		classes := map[receipt.Class]int{}
		for i := range events {
			e := reservation(t, int64(10+i), named(fmt.Sprint("R-", i)))
			for _, b := range recorders { // each event is delivered to both processes
				all.Go(func() {
					d, err := b.Record(t.Context(), e, receipt.Delivery{})
					if err != nil {
						t.Errorf("%s: %v", e.Key, err)
					}
					mu.Lock()
					defer mu.Unlock()
					classes[d.Class]++
				})
			}
		}
		all.Wait()
		item, receipts := w.documents("sku-42")
		applied := 0
		for _, r := range receipts {
			if r.Outcome == "applied" && r.Delta != 0 {
				applied++
			}
		}
		if len(receipts) != events+1 || classes[receipt.Applied] != applied || classes[receipt.Applied]+classes[receipt.Stale] != events || classes[receipt.Duplicate] != events {
			t.Errorf("%d receipts, %d of them applied; %v", len(receipts), applied, classes)
		}
		if *item.Stock != int64(100-3*applied) || item.Version != 10+events-1 {
			t.Errorf("stock %d at version %d after %d effects", *item.Stock, item.Version, applied)
		}
	})
}

// panickingStore panics when an item is read.
type panickingStore struct{ receipt.Store }

func (panickingStore) Item(context.Context, string) (receipt.Stored, error) { panic("out of order") }

// A panic must release the entity's lock: an HTTP server recovers from it, and goes on to record further events.
// Invariant receipt/R9: within a process, an entity's events are recorded one at a time, lowest version first.
func TestRecord_ReleasesLockAfterPanic(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		healthy := b.Store
		b.Store = panickingStore{healthy}
		func() {
			defer func() {
				if recover() == nil {
					t.Error("it did not panic")
				}
			}()
			_, _ = b.Record(t.Context(), reservation(t, 10), receipt.Delivery{})
		}()
		b.Store = healthy
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if d, err := b.Record(ctx, reservation(t, 10), receipt.Delivery{}); err != nil || d.Class != receipt.Applied {
			t.Errorf("the next recording: %s, %v", d.Class, err)
		}
	})
}

// The writes of one process never conflict with each other, and only the first Record call reads the item.
// Invariant receipt/R9: within a process, an entity's events are recorded one at a time, lowest version first.
func TestRecord_SerialisesEntityByVersion(t *testing.T) {
	withStock(t, func(t *testing.T, w *world, b *receipt.Recorder) {
		rule := w.arm(control.Rule{Match: control.Match{Operation: "read", Client: "projector-1"}, Do: "hold", Nth: 1})
		w.resetRequests()
		var all sync.WaitGroup
		for _, i := range []int{0, 4, 2, 3, 1} { // queued events are applied in version order, so none of them is stale
			e := reservation(t, int64(10+i), named(fmt.Sprint("R-", i)))
			all.Go(func() {
				if d, err := b.Record(t.Context(), e, receipt.Delivery{}); err != nil || d.Races != 0 {
					t.Errorf("%s: %d races, %v", e.Key, d.Races, err)
				}
			})
			synctest.Wait() // let this event queue up before the next one starts
		}
		w.record(b, event(t, inventory.StockEvent{Count: &inventory.StockCount{EventKey: "inventory:other:1", SKU: "other", Version: 1}}), "other", receipt.Applied) // An event for another SKU does not wait behind the queued events.
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errors.New("no time"))
		if _, err := b.Record(ctx, reservation(t, 50, named("R-50")), receipt.Delivery{}); err == nil || !strings.Contains(err.Error(), "no time") {
			t.Errorf("cancelled waiter: %v", err)
		}
		if err := w.Hub.Release(rule, control.Release{Action: "go"}); err != nil {
			t.Fatal(err)
		}
		all.Wait()
		w.wantStock(85, 14, 6)
		w.wantRequests("projector-1", "read 404", "batch 200", "read 200", "batch 200", "batch 200", "batch 200", "batch 200", "batch 200")
	})
}
