package projector_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/fixture"

	"go.opentelemetry.io/otel/metric/noop"
)

const timeout = 10 * time.Second

// world is a fixture with a projector and its webhooks.
type world struct {
	*fixture.Fixture
	t         *testing.T
	db        *cosmos.Database
	projector *projector.Projector
	webhooks  *projector.Webhooks
	log       *strings.Builder
	mark      uint64
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	fixture.Run(t, fixture.Options{Cosmos: emulator.Options{Partitions: 4}, NoDatabase: true}, func(t *testing.T, f *fixture.Fixture) {
		w := &world{Fixture: f, t: t, db: f.OpenCosmos("projector-1"), log: &strings.Builder{}}
		// The SDK's first request reads the account's metadata (cosmos/K7), and that read ignores the timeouts that
		// these tests check. Calling Setup on w.db gets the read done before the test starts.
		f.Must(w.db.Setup(t.Context()))
		counters, err := projector.NewCounters(noop.Meter{})
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.NewTextHandler(w.log, nil))
		recorder := func(s receipt.Store) *receipt.Recorder {
			return &receipt.Recorder{Store: s, Timeout: timeout, Retention: 60 * 24 * time.Hour}
		}
		w.projector = inventory.NewProjector(recorder(w.db.Receipts(inventory.Layout)), counters, log)
		w.webhooks = &projector.Webhooks{
			Recorder: recorder(w.db.Webhooks()), Secrets: map[string][][]byte{"billing": {secret}, "shop": {[]byte("an old secret of shop"), []byte("a new secret of shop")}},
			MaxBody: 4 << 10, Timeout: 30 * time.Second, Slots: make(chan struct{}, 2), Counters: counters, Log: log,
		}
		test(t, w)
	})
}

var secret = []byte("0123456789abcdef0123456789abcdef")

// reservation returns the body of a message that reserves 3 units of the product sku-42.
func reservation(t *testing.T, id string, version int64, change ...func(*inventory.Reservation)) []byte {
	t.Helper()
	r := inventory.Reservation{EventKey: "inventory:sku-42:reservation:" + id, SKU: "sku-42", ReservationID: id, Version: version, Quantity: 3}
	for _, f := range change {
		f(&r)
	}
	m, err := r.Message("any", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return m.Body
}

func count(t *testing.T, version, stock int64) []byte {
	t.Helper()
	c := inventory.StockCount{EventKey: fmt.Sprint("inventory:sku-42:count:", version), SKU: "sku-42", Version: version, Stock: stock}
	m, err := c.Message("any", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return m.Body
}

// deliver handles a message and checks its settlement.
func (w *world) deliver(body []byte, nth int, want delivery.Action) delivery.Settlement {
	w.t.Helper()
	d := delivery.Delivery{MessageID: fmt.Sprint("delivery-", nth), Body: body, Count: nth}
	s := w.projector.Handle(w.t.Context(), d)
	for s == delivery.InPlace(s.Delay) { // wait and call the handler again, as the receiver does
		time.Sleep(s.Delay)
		d.Retries++
		s = w.projector.Handle(w.t.Context(), d)
	}
	if s.Action != want {
		w.t.Errorf("delivery %d: %s (%s: %s), want %s", nth, s.Action, s.Reason, s.Description, want)
	}
	return s
}

// wantStock checks the stock and version of sku-42.
func (w *world) wantStock(stock, version int64) {
	w.t.Helper()
	s, err := w.db.Receipts(inventory.Layout).Item(w.t.Context(), "sku-42")
	if err != nil || inventory.Stock(s.Item) != stock || s.Item.Version != version {
		w.t.Errorf("stock %d at version %d, %v, want %d at %d", inventory.Stock(s.Item), s.Item.Version, err, stock, version)
	}
}

// writes returns the number of successful Cosmos DB batches since the last call of w.counts.
func (w *world) writes() int {
	return w.counts(func(e control.Event) bool { return e.Operation == "batch" && e.Status == 200 })
}

// requests returns the number of Cosmos DB requests since the last call of w.counts.
func (w *world) requests() int { return w.counts(func(control.Event) bool { return true }) }

// counts returns the number of matching Cosmos DB requests since it was last called.
func (w *world) counts(which func(control.Event) bool) (n int) {
	for _, e := range w.Hub.Events(w.mark) {
		if e.Service == "cosmos" && e.Kind == "request" && which(e) {
			n++
		}
	}
	w.mark = w.Hub.Last()
	return n
}

func (w *world) arm(r control.Rule) (disarm func()) {
	w.t.Helper()
	r.Match.Service = "cosmos"
	name := w.Arm(r)
	return func() { w.Disarm(name) }
}

func (w *world) wantLog(texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		if !strings.Contains(w.log.String(), text) {
			w.t.Errorf("the log does not contain %s:\n%s", text, w.log)
		}
	}
	w.log.Reset()
}
