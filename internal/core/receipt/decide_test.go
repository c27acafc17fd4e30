package receipt_test

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"
	"testing"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// reservation returns an event that reserves 3 of sku-42.
func reservation(t *testing.T, version int64, change ...func(*inventory.Reservation)) receipt.Event {
	t.Helper()
	r := inventory.Reservation{EventKey: "inventory:sku-42:reservation:R-1001", SKU: "sku-42", ReservationID: "R-1001", Version: version, Quantity: 3}
	for _, f := range change {
		f(&r)
	}
	return event(t, inventory.StockEvent{Reservation: &r})
}

// named gives an event another key.
func named(id string) func(*inventory.Reservation) {
	return func(r *inventory.Reservation) {
		r.EventKey, r.ReservationID = "inventory:"+r.SKU+":reservation:"+id, id
	}
}

// count is an event that sets the stock of sku-42.
func count(t *testing.T, version, stock int64) receipt.Event {
	t.Helper()
	return event(t, inventory.StockEvent{Count: &inventory.StockCount{
		EventKey: fmt.Sprintf("inventory:sku-42:count:%d", version), SKU: "sku-42", Version: version, Stock: stock,
	}})
}

func event(t *testing.T, m inventory.StockEvent) receipt.Event {
	t.Helper()
	e, err := inventory.FromStock(m)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// Invariant receipt/R2: an item is written only in one atomic batch with an "applied" receipt.
// Invariant receipt/R3: an event whose version is not above the item's is stale, and changes nothing.
// Invariant receipt/R8: a receipt records skipped versions as a gap.
func TestDecide_AppliesOnlyGreaterVersion(t *testing.T) {
	item := &receipt.Item{State: inventory.State(100), Version: 9}
	for _, test := range []struct {
		name    string
		current *receipt.Item
		event   receipt.Event
		outcome receipt.Outcome
		stock   int64
		version int64
		gap     int64
	}{
		{"the next version", item, reservation(t, 10), receipt.OutcomeApplied, 97, 10, 0},
		{"a version after a gap", item, reservation(t, 13), receipt.OutcomeApplied, 97, 13, 3},
		{"the same version under another key", item, reservation(t, 9), receipt.OutcomeStale, 100, 9, 0},
		{"a lower version", item, reservation(t, 8), receipt.OutcomeStale, 100, 9, 0},
		{"version 1 of an existing item", item, reservation(t, 1), receipt.OutcomeStale, 100, 9, 0},
		{"the maximum version", item, reservation(t, message.MaxVersion), receipt.OutcomeApplied, 97, message.MaxVersion, message.MaxVersion - 10},
		{"version 1 of a sku that is not known", nil, reservation(t, 1), receipt.OutcomeApplied, -3, 1, 0},
		{"a count of a sku that is not known", nil, count(t, 9, 100), receipt.OutcomeApplied, 100, 9, 0},
		{"a count at the next version", item, count(t, 10, 40), receipt.OutcomeApplied, 40, 10, 0},
		{"a count that comes late", item, count(t, 9, 40), receipt.OutcomeStale, 100, 9, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			next, r, err := receipt.Decide(test.current, test.event)
			if err != nil || r.Outcome != test.outcome || inventory.Stock(next) != test.stock || next.Version != test.version || r.Gap != test.gap {
				t.Errorf("%s, stock %d at version %d, gap %d, %v; want %s, %d at %d, gap %d", r.Outcome, inventory.Stock(next), next.Version, r.Gap, err, test.outcome, test.stock, test.version, test.gap)
			}
			if r.Key != test.event.Key || r.Digest != test.event.Digest || r.Version != test.event.Version {
				t.Errorf("the receipt is of another event: %+v", r)
			}
		})
	}
	if inventory.Stock(*item) != 100 || item.Version != 9 {
		t.Errorf("Decide modified its argument: %+v", *item)
	}
}

// A reservation above version 1 cannot create a missing stock item (receipt/R8).
func TestDecide_ReservationCreatesItemOnlyAtVersion1(t *testing.T) {
	for _, version := range []int64{2, 10, message.MaxVersion} {
		if _, _, err := receipt.Decide(nil, reservation(t, version)); !errors.Is(err, receipt.ErrNoItem) {
			t.Errorf("version %d of a sku that is not known: %v, want ErrNoItem", version, err)
		}
	}
}

func TestDecide_StockStaysInRange(t *testing.T) {
	low := &receipt.Item{State: inventory.State(-inventory.MaxStock + 2), Version: 9}
	if _, _, err := receipt.Decide(low, reservation(t, 10)); !errors.Is(err, inventory.ErrRange) {
		t.Errorf("3 from %d: %v, want ErrRange", inventory.Stock(*low), err)
	}
	low.State = inventory.State(inventory.Stock(*low) + 1)
	if next, _, err := receipt.Decide(low, reservation(t, 10)); err != nil || inventory.Stock(next) != -inventory.MaxStock {
		t.Errorf("3 from %d: %d, %v", inventory.Stock(*low), inventory.Stock(next), err)
	}
	// The version is checked first, so a stale event cannot fail the range check.
	if _, r, err := receipt.Decide(low, reservation(t, 9)); err != nil || r.Outcome != receipt.OutcomeStale {
		t.Errorf("a stale event: %s, %v", r.Outcome, err)
	}
}

// Invariant receipt/R4: an event is identified only by its key, and is applied once however often it arrives.
// Invariant receipt/R5: the same key with different content is a conflict, and nothing is written.
// Invariant receipt/R6: after a lost response, the receipt is read back, and its nonce shows who wrote it.
func TestClassify_ByDigestAndNonce(t *testing.T) {
	e := reservation(t, 10)
	_, mine, err := receipt.Decide(&receipt.Item{State: inventory.State(100), Version: 9}, e)
	if err != nil {
		t.Fatal(err)
	}
	mine.W = "mine"
	stale := mine
	stale.Outcome = receipt.OutcomeStale
	for _, test := range []struct {
		name    string
		current receipt.Receipt
		event   receipt.Event
		w       string
		want    receipt.Class
	}{
		{"my own, applied", mine, e, "mine", receipt.Applied},
		{"my own, stale", stale, e, "mine", receipt.Stale},
		{"another delivery's", mine, e, "another", receipt.Duplicate},
		{"another delivery's that was stale", stale, e, "another", receipt.Duplicate},
		{"another quantity", mine, reservation(t, 10, func(r *inventory.Reservation) { r.Quantity = 4 }), "another", receipt.Conflict},
		{"another version", mine, reservation(t, 11), "another", receipt.Conflict},
		{"another field", mine, reservation(t, 10, func(r *inventory.Reservation) { r.Unknown = jsontext.Value(`{"warehouse":"north"}`) }), "another", receipt.Conflict},
	} {
		if got := receipt.Classify(test.current, test.event, test.w); got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

// An event's digest depends on its values, not on its JSON formatting. So a reformatted event is a duplicate
// (receipt/R4), and only one with other values is a conflict (receipt/R5).
func TestDigest_IgnoresJSONFormatting(t *testing.T) {
	read := func(data string) receipt.Event {
		t.Helper()
		m, err := inventory.ParseStockEvent([]byte(`{"specversion":"1.0","id":"x","source":"s","type":"ReservationAccepted","data":` + data + `}`))
		if err != nil {
			t.Fatal(err)
		}
		return event(t, m)
	}
	one := read(`{"eventKey":"inventory:a:1","sku":"a","reservationId":"1","version":1,"quantity":2,"x":{"b":1.0,"a":"\u0061"}}`)
	two := read(`{"x": {"a":"a", "b":1}, "quantity":2, "version":1, "reservationId":"1", "sku":"\u0061", "eventKey":"inventory:a:1"}`)
	if one.Digest != two.Digest || !strings.HasPrefix(one.Digest, "sha256:") {
		t.Errorf("one content has two digests: %s and %s", one.Digest, two.Digest)
	}
	other := read(`{"eventKey":"inventory:a:1","sku":"a","reservationId":"1","version":1,"quantity":2,"x":{"b":2,"a":"a"}}`)
	if other.Digest == one.Digest {
		t.Error("two contents have one digest")
	}
}

// Different event keys must give different, valid document IDs, so that each event has its own receipt (receipt/R1).
func TestID_IsUniqueAndValid(t *testing.T) {
	seen := map[string]string{}
	for _, key := range []string{"item", "inventory:a/b:1", "inventory:a:1", "inventory:a:1 ", "INVENTORY:A:1", "r:", "../item", "#?"} {
		id := receipt.ID(key)
		if seen[id] != "" || id == "item" || strings.ContainsAny(id, `/\?# `) || len(id) != 45 || !strings.HasPrefix(id, "r:") {
			t.Errorf("%q has the id %q, as %q", key, id, seen[id])
		}
		seen[id] = key
	}
	// From a shell: printf inventory:sku-42:reservation:R-1001 | openssl dgst -sha256 -binary | basenc --base64url
	const want = "r:uMYM8KWiQVzKm2LiPHYhHkFMtMe7ZfSnUejtLnYo6-s"
	if got := receipt.ID("inventory:sku-42:reservation:R-1001"); got != want {
		t.Errorf("the id is %s, want %s", got, want)
	}
}

// Webhooks that differ in source, resource or request id get different keys, so each has its own receipt (receipt/R1).
// Those that differ in source or resource also get different entities.
func TestFromWebhook_KeysAndEntitiesAreUnique(t *testing.T) {
	keys, entities := map[string]string{}, map[string]string{}
	for _, source := range []string{"a", "a-b"} {
		for _, resource := range []string{"r", "b", "r/req-1", "a b"} {
			for _, request := range []string{"req-1", "r:req-1", "b:req-1", "item"} {
				who := fmt.Sprintf("%s|%s|%s", source, resource, request)
				e, err := receipt.FromWebhook(source, message.Change{RequestID: request, Resource: resource, Version: 1, State: jsontext.Value(`{}`)})
				if err != nil {
					t.Fatal(err)
				}
				if keys[e.Key] != "" {
					t.Errorf("%s has the key %q, as %s", who, e.Key, keys[e.Key])
				}
				if of := source + "|" + resource; entities[e.Entity] != "" && entities[e.Entity] != of {
					t.Errorf("%s has the entity %q, as %s", who, e.Entity, entities[e.Entity])
				} else {
					entities[e.Entity] = of
				}
				keys[e.Key] = who
			}
		}
	}
}
