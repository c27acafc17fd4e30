package cosmos_test

import (
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

const soldKey = "inventory:sku-42:reservation:R-1001"

func sold(outcome receipt.Outcome) receipt.Receipt {
	return receipt.Receipt{
		Key: soldKey, Digest: "sha256:00", Outcome: outcome, Version: 10, Found: 9, Delta: -3, W: "91bd",
		Delivery: "delivery-A", TTL: 5184000, Schema: 1, Unknown: jsontext.Value(`{"later":1}`),
	}
}

// insert creates an item and its first receipt.
func insert(t *testing.T, s *cosmos.ReceiptStore, entity string, i receipt.Item) receipt.ETag {
	t.Helper()
	etag, err := s.Insert(t.Context(), entity, receipt.Receipt{Key: "begin " + entity, Outcome: receipt.OutcomeApplied, TTL: 60}, i)
	if err != nil {
		t.Fatal(err)
	}
	return etag
}

// An item and its receipt are written in one transactional batch (receipt/R2).
func TestReceiptStore_RoundTripInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for entity, store := range map[string]*cosmos.ReceiptStore{"sku-42": w.db.Receipts(inventory.Layout), "billing:invoice/7": w.db.Webhooks()} {
			first, next := receipt.Item{State: inventory.State(100), Version: 9}, receipt.Item{State: inventory.State(97), Version: 10, Unknown: jsontext.Value(`{"warehouse":"north"}`)}
			if strings.Contains(entity, ":") {
				first, next = receipt.Item{State: jsontext.Value(`{"paid":false}`), Version: 9}, receipt.Item{State: jsontext.Value(`{"paid":true}`), Version: 10}
			}
			etag := insert(t, store, entity, first)
			w.wire.reset()
			newer, err := store.Apply(t.Context(), entity, sold(receipt.OutcomeApplied), next, etag)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range w.wire.wantOperations(t, 1) {
				if r.Header.Get("X-Ms-Cosmos-Batch-Atomic") != "True" {
					t.Error("it was not written by an atomic batch")
				}
			}
			stored, err := store.Item(t.Context(), entity)
			if err != nil || stored.ETag != newer || text(t, stored.Item) != text(t, next) {
				t.Errorf("read %s under %s, %v, want %s under %s", text(t, stored.Item), stored.ETag, err, text(t, next), newer)
			}
			r, err := store.Receipt(t.Context(), entity, soldKey)
			if want := sold(receipt.OutcomeApplied); err != nil || text(t, r) != text(t, want) {
				t.Errorf("read %s, %v\nwant %s", text(t, r), err, text(t, want))
			}
		}
	})
}

// Users query the stored documents directly, so their JSON must stay compatible.
func TestReceiptStore_StoredJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		read := func(container, entity, id, want string) {
			t.Helper()
			response, err := w.sdk(container).ReadItem(t.Context(), azcosmos.NewPartitionKeyString(entity), id, nil)
			if err != nil || !strings.HasPrefix(string(response.Value), want) {
				t.Errorf("%s of %s is %s, %v\nwant %s", id, entity, response.Value, err, want)
			}
		}
		stock, webhooks := w.db.Receipts(inventory.Layout), w.db.Webhooks()
		insert(t, stock, "sku-42", receipt.Item{State: inventory.State(0), Version: 1})
		read("inventory", "sku-42", "item", `{"id":"item","sku":"sku-42","stock":0,"version":1,`)
		insert(t, webhooks, "billing:7", receipt.Item{State: jsontext.Value(`{"paid":true}`), Version: 3})
		read("webhooks", "billing:7", "item", `{"id":"item","resource":"billing:7","state":{"paid":true},"version":3,`)
		rest := `"key":"inventory:sku-42:reservation:R-1001","digest":"sha256:00","outcome":"stale","version":10,"found":9,"delta":-3,"w":"91bd","delivery":"delivery-A","ttl":5184000,"v":1,"later":1,`
		for _, in := range []struct {
			container, key string
			store          *cosmos.ReceiptStore
		}{{"inventory", "sku", stock}, {"webhooks", "resource", webhooks}} {
			if err := in.store.Reject(t.Context(), "sku-42", sold(receipt.OutcomeStale)); err != nil {
				t.Fatal(err)
			}
			read(in.container, "sku-42", receipt.ID(soldKey), fmt.Sprintf(`{"id":%q,%q:"sku-42",%s`, receipt.ID(soldKey), in.key, rest))
		}
	})
}

// A batch that fails, for a duplicate receipt or a changed item, writes neither the receipt nor the item
// (receipt/R1, R2, R5).
func TestReceiptStore_FailedBatchWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store := w.db.Receipts(inventory.Layout)
		etag := insert(t, store, "sku-42", receipt.Item{State: inventory.State(100), Version: 9})
		next := receipt.Item{State: inventory.State(97), Version: 10}

		_, err := store.Apply(t.Context(), "sku-42", sold(receipt.OutcomeApplied), next, `"another"`)
		wantError(t, err, message.ErrConflict)
		_, err = store.Insert(t.Context(), "sku-42", sold(receipt.OutcomeApplied), next)
		wantError(t, err, message.ErrConflict) // the state document already exists, although the receipt is new
		_, err = store.Apply(t.Context(), "sku-43", sold(receipt.OutcomeApplied), next, etag)
		wantError(t, err, message.ErrConflict) // this entity has no state document to replace
		_, err = store.Receipt(t.Context(), "sku-42", soldKey)
		wantError(t, err, message.ErrNotFound)

		if err := store.Reject(t.Context(), "sku-42", sold(receipt.OutcomeStale)); err != nil {
			t.Fatal(err)
		}
		_, err = store.Apply(t.Context(), "sku-42", sold(receipt.OutcomeApplied), next, etag)
		wantError(t, err, message.ErrExists)
		_, err = store.Apply(t.Context(), "sku-42", sold(receipt.OutcomeApplied), next, `"another"`)
		wantError(t, err, message.ErrExists) // the duplicate takes precedence over the ETag mismatch
		wantError(t, store.Reject(t.Context(), "sku-42", sold(receipt.OutcomeStale)), message.ErrExists)

		if stored, err := store.Item(t.Context(), "sku-42"); err != nil || stored.ETag != etag || inventory.Stock(stored.Item) != 100 {
			t.Errorf("the item is %+v, %v", stored, err)
		}
	})
}

// A batch that gets no response returns ErrUnknown and is not resent (receipt/R6, cosmos/K1, K2).
func TestReceiptStore_LostWriteIsUnknownAndSentOnce(t *testing.T) {
	for _, when := range []string{"before", "after"} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				store := w.db.Receipts(inventory.Layout)
				etag := insert(t, store, "sku-42", receipt.Item{State: inventory.State(100), Version: 9})
				w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, When: when, Do: "drop"})
				w.wire.reset()
				_, err := store.Apply(t.Context(), "sku-42", sold(receipt.OutcomeApplied), receipt.Item{State: inventory.State(97), Version: 10}, etag)
				wantError(t, err, message.ErrUnknown)
				w.wire.wantOperations(t, 1)
				_, err = store.Receipt(t.Context(), "sku-42", soldKey)
				stored, itemErr := store.Item(t.Context(), "sku-42")
				if applied := err == nil; itemErr != nil || applied != (when == "after") || applied != (inventory.Stock(stored.Item) == 97) {
					t.Errorf("the receipt: %v; the stock: %d, %v", err, inventory.Stock(stored.Item), itemErr)
				}
			})
		})
	}
}

// Writing a receipt returns ErrUnknown only if the HTTP status leaves open whether the write was applied (cosmos/K1).
func TestReceiptStore_ErrorsByStatus(t *testing.T) {
	for status, want := range map[int]error{
		http.StatusTooManyRequests: message.ErrTransient, 449: message.ErrTransient, http.StatusServiceUnavailable: message.ErrUnknown,
		http.StatusRequestTimeout: message.ErrUnknown, http.StatusRequestEntityTooLarge: message.ErrRefused, http.StatusForbidden: message.ErrRefused,
	} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, Do: "answer", Status: status, RetryAfter: control.Duration(time.Second)})
				wantError(t, w.db.Receipts(inventory.Layout).Reject(t.Context(), "sku-42", sold(receipt.OutcomeStale)), want)
			})
		})
	}
}

func TestReceiptStore_ReceiptExpiresButItemDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store := w.db.Receipts(inventory.Layout)
		insert(t, store, "sku-42", receipt.Item{State: inventory.State(100), Version: 9})
		if err := store.Reject(t.Context(), "sku-42", sold(receipt.OutcomeStale)); err != nil {
			t.Fatal(err)
		}
		w.Hub.Jump(60*24*time.Hour + time.Second)
		_, err := store.Receipt(t.Context(), "sku-42", soldKey)
		wantError(t, err, message.ErrNotFound)
		if stored, err := store.Item(t.Context(), "sku-42"); err != nil || inventory.Stock(stored.Item) != 100 {
			t.Errorf("the item is %+v, %v", stored, err)
		}
	})
}

// Apply rejects an empty ETag, which would make the item's write unconditional (receipt/R2).
func TestReceiptStore_ApplyRequiresETag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, err := w.db.Receipts(inventory.Layout).Apply(t.Context(), "sku-42", sold(receipt.OutcomeApplied), receipt.Item{}, "")
		wantError(t, err, message.ErrRefused)
		w.wire.wantOperations(t, 0)
	})
}

func TestReceiptStore_UnusualEntitiesAreDistinct(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store := w.db.Receipts(inventory.Layout)
		names := []string{"item", "a/b", "a%2Fb", "a b", "a+b", `a"b`, `a\b`, "größe", "品番", "Größe", "..", "#?&", "'"}
		for i, name := range names {
			insert(t, store, name, receipt.Item{State: inventory.State(int64(i)), Version: 1})
		}
		for i, name := range names {
			if stored, err := store.Item(t.Context(), name); err != nil || inventory.Stock(stored.Item) != int64(i) {
				t.Errorf("%q: %+v, %v, want stock %d", name, stored.Item, err, i)
			}
		}
	})
}

func TestReceiptStore_Check(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if err := w.db.Receipts(inventory.Layout).Check(t.Context()); err != nil {
			t.Errorf("with a working store: %v", err)
		}
		w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read"}, Do: "answer", Status: http.StatusForbidden})
		wantError(t, w.db.Receipts(inventory.Layout).Check(t.Context()), message.ErrRefused)
	})
}
