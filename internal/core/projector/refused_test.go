package projector_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// If Cosmos DB refuses a write's content (400 or 413), the event is dead-lettered (projector/P2), and a webhook gets
// 422 (projector/P6). After an error such as 403 or 429, the event is retried, and a webhook gets 503 (projector/P3).
func TestRefusedWrite_OnlyInvalidContentIsFinal(t *testing.T) {
	for status, final := range map[int]bool{400: true, 413: true, 401: false, 403: false, 404: false, 408: false, 429: false, 503: false} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				action, reason, response := delivery.ScheduleRetry, "", http.StatusServiceUnavailable
				if final {
					action, reason, response = delivery.DeadLetter, receipt.WriteRefused, http.StatusUnprocessableEntity
				}
				repair := w.arm(control.Rule{Match: control.Match{Operation: "batch"}, Do: "answer", Status: status})
				if s := w.deliver(count(t, 9, 100), 1, action); s.Reason != reason {
					t.Errorf("reason = %q, want %q", s.Reason, reason)
				}
				if got := w.post(attemptOf(paid, "d1")); got.Status != response {
					t.Errorf("webhook: status %d, want %d", got.Status, response)
				}
				repair()
				w.deliver(count(t, 9, 100), 1, delivery.Complete)
				w.wantStock(100, 9)
			})
		})
	}
}

// useContainer makes the projector write to a new container, which has one document.
func (w *world) useContainer(uniqueKey, document string) {
	w.t.Helper()
	must := func(_ any, err error) {
		w.t.Helper()
		if err != nil {
			w.t.Fatal(err)
		}
	}
	db, err := w.CosmosSDK("owner").NewDatabase("oneeffect")
	must(db, err)
	must(db.CreateContainer(w.t.Context(), azcosmos.ContainerProperties{
		ID: "own", PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/sku"}},
		UniqueKeyPolicy: &azcosmos.UniqueKeyPolicy{UniqueKeys: []azcosmos.UniqueKey{{Paths: strings.Fields(uniqueKey)}}},
	}, nil))
	items, err := db.NewContainer("own")
	must(items, err)
	must(items.CreateItem(w.t.Context(), azcosmos.NewPartitionKeyString("sku-42"), []byte(document), nil))
	w.projector.Recorder.Store = w.db.Receipts(receipt.Layout{Container: "own", KeyField: "sku", StateField: inventory.Layout.StateField, Custom: true})
}

// In a user's container, an event is dead-lettered as WriteRefused if its write violates a unique key, or if another
// program's document already has the id of the projection's state document (projector/P2).
func TestRefusedWrite_UserContainer(t *testing.T) {
	for name, test := range map[string]struct {
		uniqueKey, document string
		applied             int64
		want                string
	}{
		"receipt violates a unique key":      {"/email", `{"id":"other","sku":"sku-42"}`, 0, "unique key"},
		"new item violates a unique key":     {"/key /version", `{"id":"other","sku":"sku-42","version":1}`, 0, "unique key"},
		"changed item violates a unique key": {"/key /version", `{"id":"other","sku":"sku-42","version":2}`, 1, "unique key"},
		"another program's item":             {"/id", `{"id":"item","sku":"sku-42","version":"one"}`, 0, "decode item"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.useContainer(test.uniqueKey, test.document)
				for version := range test.applied {
					w.deliver(count(t, version+1, 100), 1, delivery.Complete)
				}
				if s := w.deliver(count(t, test.applied+1, 100), 1, delivery.DeadLetter); s.Reason != receipt.WriteRefused || !strings.Contains(s.Description, test.want) {
					t.Errorf("got %s: %s", s.Reason, s.Description)
				}
			})
		})
	}
}
