package receipt_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// arrival is one delivery of a reservation. Two equal arrivals are the same event.
type arrival struct {
	id       string // the reservation's id, which is part of the event's key
	version  int64
	quantity int64
}

func (d arrival) String() string { return fmt.Sprintf("%s@%d-%d", d.id, d.version, d.quantity) }

func (d arrival) event(t *testing.T, sku string) receipt.Event {
	return event(t, inventory.StockEvent{Reservation: &inventory.Reservation{
		EventKey: "inventory:" + sku + ":reservation:" + d.id, SKU: sku, ReservationID: d.id, Version: d.version, Quantity: d.quantity,
	}})
}

// model predicts the result of each delivery without using product code. An event with a known key is a duplicate or a
// conflict. Any other event is recorded, and changes the stock only if its version is above the stock's.
type model struct {
	stock, version int64
	seen           map[string]arrival // accepted logical events by key
	effects        map[string]int64   // the events that changed the stock
}

func (m *model) deliver(d arrival) string {
	if before, known := m.seen[d.id]; known {
		if before == d {
			return "DUPLICATE_SUPPRESSED"
		}
		return "RECEIPT_CONFLICT"
	}
	m.seen[d.id] = d
	if d.version > m.version {
		m.stock, m.version = m.stock-d.quantity, d.version
		m.effects[d.id] = -d.quantity
		return "RECEIPT_COMMITTED_EFFECT_APPLIED"
	}
	return "STALE_EVENT_REJECTED"
}

// sets are groups of events, each of which the test delivers in every possible order. They contain duplicates, new
// IDs for old versions, skipped versions, and different content under the same key.
var sets = [][]arrival{
	{{"R-1", 10, 3}, {"R-1", 10, 3}, {"R-2", 11, 5}, {"R-3", 12, 2}, {"R-4", 9, 7}, {"R-5", 11, 1}, {"R-5", 11, 1}},
	{{"R-1", 10, 3}, {"R-1", 10, 3}, {"R-1", 10, 4}, {"R-2", 10, 3}, {"R-3", 10, 4}, {"R-4", 11, 1}, {"R-4", 12, 1}},
	{{"R-1", 10, 3}, {"R-1", 11, 3}, {"R-2", 11, 5}, {"R-2", 11, 5}, {"R-3", 13, 1}, {"R-4", 8, 1}, {"R-4", 8, 1}},
	{{"R-1", 8, 1}, {"R-2", 9, 1}, {"R-3", 10, 1}, {"R-4", 10, 2}, {"R-5", 15, 1}, {"R-5", 15, 1}, {"R-5", 16, 1}},
}

// small holds short sets of events, for the tests that use the slower Cosmos DB emulator.
var small = [][]arrival{
	{{"R-1", 10, 3}, {"R-1", 10, 3}, {"R-2", 11, 5}, {"R-3", 12, 2}, {"R-4", 9, 7}},
	{{"R-1", 10, 3}, {"R-1", 10, 4}, {"R-2", 10, 3}, {"R-2", 10, 3}, {"R-3", 11, 1}},
	{{"R-1", 8, 1}, {"R-2", 13, 1}, {"R-2", 13, 1}, {"R-2", 14, 1}, {"R-3", 13, 2}},
}

// lossyStore loses the response to one write, before or after applying it.
type lossyStore struct {
	receipt.Store
	nth     int // which write loses its response, from 1; 0: none
	applied bool
	writes  int
}

func (l *lossyStore) lost() bool {
	l.writes++
	return l.writes == l.nth
}

func (l *lossyStore) Apply(ctx context.Context, entity string, r receipt.Receipt, next receipt.Item, unchanged receipt.ETag) (receipt.ETag, error) {
	if !l.lost() {
		return l.Store.Apply(ctx, entity, r, next, unchanged)
	}
	if l.applied {
		_, _ = l.Store.Apply(ctx, entity, r, next, unchanged)
	}
	return "", message.ErrUnknown
}

func (l *lossyStore) Reject(ctx context.Context, entity string, r receipt.Receipt) error {
	if !l.lost() {
		return l.Store.Reject(ctx, entity, r)
	}
	if l.applied {
		_ = l.Store.Reject(ctx, entity, r)
	}
	return message.ErrUnknown
}

// Invariant receipt/R1: an event has one receipt, which is stored under its key and never changes.
// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R3: an event whose version is not above the item's is stale, and changes nothing.
// Invariant receipt/R4: an event is identified only by its key, and is applied once however often it arrives.
// Invariant receipt/R5: the same key with different content is a conflict, and nothing is written.
func TestRecord_EveryOrderMatchesModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memory{items: map[string]receipt.Stored{}, receipts: map[string]receipt.Receipt{}}
		playAll(t, sets, 7560, store, store.documents)
	})
}

// This test uses the Cosmos DB emulator, to catch behaviour that the in-memory store gets wrong.
// Invariant receipt/R1: an event has one receipt, which is stored under its key and never changes.
// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R3: an event whose version is not above the item's is stale, and changes nothing.
// Invariant receipt/R4: an event is identified only by its key, and is applied once however often it arrives.
// Invariant receipt/R5: the same key with different content is a conflict, and nothing is written.
func TestRecord_EveryOrderMatchesModelInCosmos(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		playAll(t, small, 180, w.OpenCosmos("projector").Receipts(inventory.Layout), w.documents)
	})
}

type documentsFunc func(sku string) (item *document, receipts map[string]document)

// playAll delivers every permutation of each set of events. In each permutation, at most one write loses its
// response. The argument all is the expected total number of permutations.
func playAll(t *testing.T, sets [][]arrival, all int, store receipt.Store, documents documentsFunc) {
	t.Helper()
	cases, deliveries, seen := 0, 0, map[string]int{}
	for _, set := range sets {
		for order := range orders(set) {
			lossy := &lossyStore{Store: store, nth: cases % (len(set) + 1), applied: cases%2 == 0}
			for _, class := range play(t, lossy, documents, fmt.Sprint("sku-", cases), order) {
				seen[class]++
			}
			deliveries += len(order)
			cases++
		}
	}
	t.Logf("%d cases, %d deliveries: %v", cases, deliveries, seen)
	if cases != all || len(seen) != 4 {
		t.Errorf("%d cases with %d classes were played, want %d with 4", cases, len(seen), all)
	}
}

// play delivers stock events for a new SKU in the given sequence, and checks the results against the model. Each
// delivery uses a new Recorder, like a separate process.
func play(t *testing.T, store receipt.Store, documents documentsFunc, sku string, order []arrival) (classes []string) {
	t.Helper()
	m := &model{stock: 100, version: 8, seen: map[string]arrival{}, effects: map[string]int64{}}
	initial := event(t, inventory.StockEvent{Count: &inventory.StockCount{EventKey: "inventory:" + sku + ":count:8", SKU: sku, Version: 8, Stock: 100}})
	recorder := func() *receipt.Recorder {
		return &receipt.Recorder{Store: store, Timeout: timeout, Retention: retention}
	}
	if d, err := recorder().Record(t.Context(), initial, receipt.Delivery{}); err != nil || d.Class != receipt.Applied {
		t.Fatalf("create the item: %s, %v", d.Class, err)
	}
	for i, d := range order {
		want := m.deliver(d)
		got, err := recorder().Record(t.Context(), d.event(t, sku), receipt.Delivery{ID: fmt.Sprint("delivery-", i), Redelivered: i%3 == 2})
		if err != nil || string(got.Class) != want {
			t.Fatalf("%v: delivery %d is %s, %v; want %s", order, i, got.Class, err, want)
		}
		classes = append(classes, want)
	}
	item, receipts := documents(sku)
	if item == nil || *item.Stock != m.stock || item.Version != m.version {
		t.Fatalf("%v: stored %+v, want stock %d at version %d", order, item, m.stock, m.version)
	}
	delete(receipts, initial.Key)
	effects := map[string]int64{}
	for key, r := range receipts {
		if r.Outcome == "applied" {
			effects[key] = r.Delta
		}
	}
	for id, delta := range m.effects {
		if key := "inventory:" + sku + ":reservation:" + id; effects[key] != delta {
			t.Fatalf("%v: the receipt of %s has delta %d, want %d", order, id, effects[key], delta)
		}
	}
	if len(effects) != len(m.effects) || len(receipts) != len(m.seen) {
		t.Fatalf("%v: %d receipts with %d effects, the model has %d with %d", order, len(receipts), len(effects), len(m.seen), len(m.effects))
	}
	return classes
}

// memory is a minimal in-memory receipt.Store.
type memory struct {
	items    map[string]receipt.Stored // by entity
	receipts map[string]receipt.Receipt
	version  int
}

func (m *memory) Item(_ context.Context, entity string) (receipt.Stored, error) {
	s, ok := m.items[entity]
	if !ok {
		return s, message.ErrNotFound
	}
	return s, nil
}

func (m *memory) HasItem(_ context.Context, entity string) (bool, error) {
	_, ok := m.items[entity]
	return ok, nil
}

func (m *memory) HasReceipt(_ context.Context, _, key string) (bool, error) {
	_, ok := m.receipts[key]
	return ok, nil
}

func (m *memory) Receipt(_ context.Context, _, key string) (receipt.Receipt, error) {
	r, ok := m.receipts[key]
	if !ok {
		return r, message.ErrNotFound
	}
	return r, nil
}

func (*memory) Sync(context.Context, string) error { return nil }

func (m *memory) Insert(ctx context.Context, entity string, r receipt.Receipt, first receipt.Item) (receipt.ETag, error) {
	if _, ok := m.items[entity]; ok {
		return "", message.ErrConflict
	}
	return m.write(ctx, entity, r, first)
}

func (m *memory) Apply(ctx context.Context, entity string, r receipt.Receipt, next receipt.Item, unchanged receipt.ETag) (receipt.ETag, error) {
	if m.items[entity].ETag != unchanged {
		return "", message.ErrConflict
	}
	return m.write(ctx, entity, r, next)
}

func (m *memory) write(ctx context.Context, entity string, r receipt.Receipt, i receipt.Item) (receipt.ETag, error) {
	if err := m.Reject(ctx, entity, r); err != nil {
		return "", err
	}
	m.version++
	etag := receipt.ETag(fmt.Sprint(m.version))
	m.items[entity] = receipt.Stored{Item: i, ETag: etag}
	return etag, nil
}

func (m *memory) Reject(_ context.Context, _ string, r receipt.Receipt) error {
	if _, ok := m.receipts[r.Key]; ok {
		return message.ErrExists
	}
	m.receipts[r.Key] = r
	return nil
}

// documents returns a SKU's item and receipts, and deletes the receipts.
func (m *memory) documents(sku string) (*document, map[string]document) {
	found := map[string]document{}
	for key, r := range m.receipts {
		found[key] = document{Outcome: string(r.Outcome), Key: key, Delta: r.Delta}
	}
	clear(m.receipts)
	i := m.items[sku].Item
	return &document{Stock: new(inventory.Stock(i)), Version: i.Version}, found
}

// orders yields every distinct permutation of a set.
func orders(set []arrival) iter.Seq[[]arrival] {
	return func(yield func([]arrival) bool) {
		var extend func(done, rest []arrival) bool
		extend = func(done, rest []arrival) bool {
			if len(rest) == 0 {
				return yield(done)
			}
			var tried []arrival
			for i, d := range rest {
				if slices.Contains(tried, d) {
					continue
				}
				tried = append(tried, d)
				if !extend(append(slices.Clone(done), d), slices.Delete(slices.Clone(rest), i, i+1)) {
					return false
				}
			}
			return true
		}
		extend(nil, set)
	}
}
