package receipt_test

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

const (
	timeout   = 10 * time.Second // limits one store operation
	retention = 60 * 24 * time.Hour
)

// world is a fixture with direct access to the inventory container.
type world struct {
	*fixture.Fixture
	t    *testing.T
	mark uint64 // the requests method lists only the events after this sequence number
	raw  *azcosmos.ContainerClient
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	fixture.Run(t, fixture.Options{Cosmos: emulator.Options{Partitions: 4}}, func(t *testing.T, f *fixture.Fixture) {
		raw, err := f.CosmosSDK("sdk").NewContainer(cosmos.DefaultDatabase, "inventory")
		f.Must(err)
		test(t, &world{Fixture: f, t: t, raw: raw})
	})
}

// recorder returns a Recorder with its own client, like a separate process.
func (w *world) recorder(name string) *receipt.Recorder {
	w.t.Helper()
	return &receipt.Recorder{Store: w.OpenCosmos(name).Receipts(inventory.Layout), Timeout: timeout, Retention: retention}
}

// document is a Cosmos DB document of the inventory: either a SKU's stock or a receipt.
type document struct {
	ID      string `json:"id"`
	SKU     string `json:"sku"`
	Stock   *int64 `json:"stock"`
	Version int64  `json:"version"`
	Outcome string `json:"outcome"`
	Key     string `json:"key"`
	Delta   int64  `json:"delta"`
	Gap     int64  `json:"gap"`
	Found   int64  `json:"found"`
	TTL     int    `json:"ttl"`
	W       string `json:"w"`
}

// documents reads a SKU's partition through the SDK, bypassing product code.
func (w *world) documents(sku string) (item *document, receipts map[string]document) {
	w.t.Helper()
	receipts = map[string]document{}
	pager := w.raw.NewQueryItemsPager("SELECT * FROM c", azcosmos.NewPartitionKeyString(sku), nil)
	for pager.More() {
		page, err := pager.NextPage(w.t.Context())
		if err != nil {
			w.t.Fatal(err)
		}
		for _, text := range page.Items {
			var d document
			if err := json.Unmarshal(text, &d); err != nil {
				w.t.Fatal(err)
			}
			if d.ID == "item" {
				item = &d
			} else {
				receipts[d.Key] = d
			}
		}
	}
	return item, receipts
}

// wantStock checks the stock, version and number of receipts of sku-42.
func (w *world) wantStock(stock, version int64, receipts int) {
	w.t.Helper()
	item, found := w.documents("sku-42")
	switch {
	case item == nil:
		w.t.Errorf("there is no item, want stock %d at version %d", stock, version)
	case *item.Stock != stock || item.Version != version || len(found) != receipts:
		w.t.Errorf("stock %d at version %d with %d receipts, want %d at %d with %d", *item.Stock, item.Version, len(found), stock, version, receipts)
	}
}

// record records an event, and checks that the decision has the class want.
func (w *world) record(b *receipt.Recorder, e receipt.Event, delivery string, want receipt.Class) receipt.Decision {
	w.t.Helper()
	d, err := b.Record(w.t.Context(), e, receipt.Delivery{ID: delivery})
	if err != nil || d.Class != want {
		w.t.Errorf("%s by %s: %s, %v, want %s", e.Key, delivery, d.Class, err, want) // not fatal: this also runs in other goroutines
	}
	return d
}

// arm adds a fault rule for the inventory container.
func (w *world) arm(r control.Rule) (name string) {
	w.t.Helper()
	r.Match.Service, r.Match.Entity = "cosmos", "inventory"
	return w.Arm(r)
}

// whenReached waits until a rule holds a request, calls do, and releases the request.
func (w *world) whenReached(rule string, do func(), how control.Release) (wait func()) {
	var done sync.WaitGroup
	done.Go(func() {
		if _, err := w.Hub.WaitReached(w.t.Context(), rule); err != nil {
			w.t.Error(err)
			return
		}
		do()
		if err := w.Hub.Release(rule, how); err != nil {
			w.t.Error(err)
		}
	})
	return done.Wait
}

// resetRequests restarts the counting of requests.
func (w *world) resetRequests() { w.mark = w.Hub.Last() }

// requests returns a client's requests to the inventory in the order of their responses,
// such as "batch 200".
func (w *world) requests(client string) []string {
	var all []string
	for _, e := range w.Hub.Events(w.mark) {
		if e.Service == "cosmos" && e.Kind == "request" && e.Entity == "inventory" && e.Client == client {
			all = append(all, fmt.Sprintf("%s %d", e.Operation, e.Status))
		}
	}
	return all
}

func (w *world) wantRequests(client string, want ...string) {
	w.t.Helper()
	if got := w.requests(client); !slices.Equal(got, want) {
		w.t.Errorf("%s sent %q, want %q", client, got, want)
	}
}
