package outbox_test

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/outbox"
)

// commitLate calls Commit and gives up on its request, which arrives after delay.
func (w *world) commitLate(b *outbox.Batch, delay time.Duration) {
	w.t.Helper()
	w.fault("cosmos", "batch", control.Rule{Do: "delay", Delay: control.Duration(delay), Late: true, Times: 1})
	hurried, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	w.expectError(b.Commit(hurried), outbox.ErrOutcomeUnknown)
}

func (w *world) loseResponse(b *outbox.Batch) {
	w.t.Helper()
	w.fault("cosmos", "batch", control.Rule{When: "after", Do: "drop", Times: 1})
	w.expectError(b.Commit(w.ctx), outbox.ErrOutcomeUnknown)
}

func (w *world) remove(id string) {
	_, err := w.items.DeleteItem(w.ctx, azcosmos.NewPartitionKeyString(customer), id, nil)
	w.Must(err)
}

func TestCommit_LateRequestPatchesNothingAgain(t *testing.T) {
	const delay = 25 * time.Minute
	for name, commit := range map[string]func(*world, *outbox.Batch){
		"the first request is late": func(w *world, b *outbox.Batch) {
			w.commitLate(b, delay)
			w.Must(b.Commit(w.ctx))
		},
		"the repeat is late": func(w *world, b *outbox.Batch) {
			w.loseResponse(b)
			w.commitLate(b, delay)
		},
		"the batch's create is undone": func(w *world, b *outbox.Batch) {
			b.CreateItem(item("lock"), nil)
			w.commitLate(b, delay)
			w.Must(b.Commit(w.ctx))
			w.remove("lock")
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.Go(w.box.Run)
				b := w.increment()
				commit(w, b)
				time.Sleep(delay + time.Minute)
				w.Must(b.Commit(w.ctx))
				w.expectCounter(1)
				w.expect("orders", 1, 1)
			})
		})
	}
}

func TestCommit_TombstoneProvesTheOutcomeForAnHour(t *testing.T) {
	run(t, func(w *world) {
		w.Go(w.box.Run)
		b := w.increment()
		w.loseResponse(b)
		time.Sleep(time.Hour)
		w.expect("orders", 1, 1)
		if age, err := w.box.OldestAge(w.ctx); err != nil || age != 0 {
			t.Errorf("OldestAge is %v (%v) with only a tombstone", age, err)
		}
		if tombstone := w.entries()[0]; !outbox.IsEntry(tombstone) || bytes.Contains(tombstone, []byte("amqp")) {
			t.Errorf("the tombstone is %s", tombstone)
		}
		w.Must(b.Commit(w.ctx))
		time.Sleep(11 * time.Minute)
		w.expectCounter(1)
		w.expect("orders", 1, 0)
	})
}

func TestCommit_PatchWithoutALostRequestLeavesNoTombstone(t *testing.T) {
	run(t, func(w *world) {
		// Commit once before counting requests, because the first commit also reads the container's properties.
		w.Must(w.order("first").Commit(w.ctx))
		b := w.increment()
		if got := w.requests(func() { w.Must(b.Commit(w.ctx)) }); !maps.Equal(got, map[string]int{"batch": 1, "delete": 1}) {
			t.Errorf("requests: %v, want one batch and one delete", got)
		}
		w.expect("orders", 2, 0)
	})
}

func TestCommit_ConflictAfterALostRequestIsNoRejection(t *testing.T) {
	run(t, func(w *world) {
		w.Go(w.box.Run)
		w.create("lock")
		b := w.order("lock")
		w.commitLate(b, 10*time.Second)
		err := b.Commit(w.ctx)
		w.expectError(err, outbox.ErrOutcomeUnknown)
		w.expectFailedOperation(err, 0, http.StatusConflict)
		w.remove("lock")
		time.Sleep(time.Minute)
		w.expect("orders", 1, 0) // the lost request was applied after all
	})
}
