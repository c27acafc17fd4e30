package inventory_test

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

var (
	reservationData = members{
		"eventKey": `"inventory:sku-42:reservation:R-1001"`, "sku": `"sku-42"`, "reservationId": `"R-1001"`, "version": `10`, "quantity": `3`,
	}
	countData = members{"eventKey": `"inventory:sku-42:count:1"`, "sku": `"sku-42"`, "version": `9`, "stock": `100`}
)

func TestParseStockEvent_DecodesBothTypes(t *testing.T) {
	for _, test := range []struct {
		name string
		body string
		want inventory.StockEvent
	}{
		{
			"a reservation", envelopeOf(inventory.TypeReservation, reservationData).object(),
			inventory.StockEvent{Reservation: &inventory.Reservation{EventKey: "inventory:sku-42:reservation:R-1001", SKU: "sku-42", ReservationID: "R-1001", Version: 10, Quantity: 3}},
		},
		{
			"a count", envelopeOf(inventory.TypeStockCount, countData).object(),
			inventory.StockEvent{Count: &inventory.StockCount{EventKey: "inventory:sku-42:count:1", SKU: "sku-42", Version: 9, Stock: 100}},
		},
		{
			"a count of nothing", envelopeOf(inventory.TypeStockCount, countData.with(members{"stock": "0"})).object(),
			inventory.StockEvent{Count: &inventory.StockCount{EventKey: "inventory:sku-42:count:1", SKU: "sku-42", Version: 9}},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := inventory.ParseStockEvent([]byte(test.body))
			if err != nil || !reflect.DeepEqual(got, test.want) {
				t.Errorf("got  %+v, %v\nwant %+v", got, err, test.want)
			}
		})
	}
}

// SKUs come from other systems, so any SKU that can be stored is accepted unchanged.
func TestParseStockEvent_AcceptsUnusualSKUs(t *testing.T) {
	for _, sku := range []string{"a/b", "item", "..", "a b", "#?&+%2F", `"`, `\`, "größe-42", "品番", "r-", strings.Repeat("x", inventory.MaxSKU)} {
		r := inventory.Reservation{EventKey: "inventory:" + sku + ":reservation:R/1001", SKU: sku, ReservationID: "R/1001", Version: 1, Quantity: 1}
		m, err := r.Message("any", time.Unix(0, 0))
		if err != nil {
			t.Fatal(err)
		}
		got, err := inventory.ParseStockEvent(m.Body)
		if err != nil || got.SKU() != r.SKU || got.Key() != r.EventKey {
			t.Errorf("%q: read %+v, %v", sku, got, err)
		}
	}
}

// An invalid or ambiguous event is rejected with ErrPoison and the cause (message/M1, M3).
func TestParseStockEvent_RejectsInvalidEventWithCause(t *testing.T) {
	reservation := func(m members) string {
		return envelopeOf(inventory.TypeReservation, reservationData.with(m)).object()
	}
	count := func(m members) string { return envelopeOf(inventory.TypeStockCount, countData.with(m)).object() }
	const key = "be inventory:sku-42:"
	refuses(t, inventory.ParseStockEvent, []refusal{
		{"another event type", envelopeOf("ReservationCancelled", reservationData).object(), `type is "ReservationCancelled", want ReservationAccepted or StockCounted`},
		{"no JSON", "hello", "not a CloudEvents event"},
		{"no data", envelopeOf(inventory.TypeStockCount, nil).with(members{"data": ""}).object(), "data is not an object"},
		{"base64 that is not JSON", envelopeOf(inventory.TypeStockCount, nil).with(members{"data": "", "data_base64": `"e3s="`}).object(), "data_base64: "},
		{"no key", reservation(members{"eventKey": ""}), key},
		{"a key that is item", reservation(members{"eventKey": `"item"`}), key},
		{"a key of another sku", reservation(members{"eventKey": `"inventory:sku-4:reservation:R-1001"`}), key},
		{"a key of a longer sku", reservation(members{"eventKey": `"inventory:sku-421:R-1001"`}), key},
		{"a key that names only its sku", reservation(members{"eventKey": `"inventory:sku-42:"`}), key},
		{"a key of megabytes", reservation(members{"eventKey": `"inventory:sku-42:` + strings.Repeat("x", inventory.MaxEventKey) + `"`}), "eventKey has 273"},
		{"a key with a line break", reservation(members{"eventKey": `"inventory:sku-42:\n"`}), `eventKey contains '\n'`},
		{"no sku", reservation(members{"sku": ""}), "sku is missing"},
		{"a sku with a colon", reservation(members{"sku": `"a:b"`, "eventKey": `"inventory:a:b:R"`}), "sku contains a colon"},
		{"a sku with a control character", reservation(members{"sku": `"a\u0001"`, "eventKey": `"inventory:a\u0001:R"`}), `sku contains '\x01'`},
		{"a sku beyond U+FFFF", reservation(members{"sku": `"a😀"`, "eventKey": `"inventory:a😀:R"`}), `sku contains '\U0001f600'`},
		{"a sku that is too long", reservation(members{"sku": `"` + strings.Repeat("x", 129) + `"`, "eventKey": `"inventory:` + strings.Repeat("x", 129) + `:R"`}), "sku has 129"},
		{"no reservation", reservation(members{"reservationId": ""}), "reservationId is missing"},
		{"no version", reservation(members{"version": ""}), "version is 0"},
		{"version 0", reservation(members{"version": "0"}), "version is 0"},
		{"a negative version", reservation(members{"version": "-1"}), "version is -1"},
		{"the version that nothing comes after", reservation(members{"version": "9007199254740992"}), "version is 9007199254740992"},
		{"a version that is no exact number", reservation(members{"version": "9007199254740993"}), "9007199254740991"},
		{"a version that is a string", reservation(members{"version": `"10"`}), `within "/version"`},
		{"a version with a fraction", reservation(members{"version": "10.5"}), `within "/version"`},
		{"no quantity", reservation(members{"quantity": ""}), "1 to 1000000000"},
		{"a negative quantity", reservation(members{"quantity": "-3"}), "quantity is -3"},
		{"a huge quantity", reservation(members{"quantity": "1000000001"}), "quantity is 1000000001"},
		{"a quantity of nothing", reservation(members{"quantity": "null"}), "quantity is 0"},
		{"no stock", count(members{"stock": ""}), "stock is missing"},
		{"a stock of nothing", count(members{"stock": "null"}), "stock is missing"},
		{"a negative stock", count(members{"stock": "-1"}), "stock is -1"},
		{"a huge stock", count(members{"stock": "1000000000001"}), "stock is 1000000000001"},
	})
}

// Unknown fields are preserved (message/M2).
func TestParseStockEvent_PreservesUnknownFields(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, e := range []inventory.StockEvent{
		{Reservation: &inventory.Reservation{EventKey: "inventory:a:1", SKU: "a", ReservationID: "1", Version: 1, Quantity: 1, Unknown: jsontext.Value(`{"warehouse":"north"}`)}},
		{Count: &inventory.StockCount{EventKey: "inventory:a:2", SKU: "a", Version: 2, Stock: 7, Unknown: jsontext.Value(`{"warehouse":"north"}`)}},
	} {
		var m message.Message
		var err error
		if e.Count != nil {
			m, err = e.Count.Message("transport-7", at)
		} else {
			m, err = e.Reservation.Message("transport-7", at)
		}
		if err != nil || m.ID != "transport-7" || m.CorrelationID != "a" {
			t.Fatalf("%+v, %v", m, err)
		}
		if got, err := inventory.ParseStockEvent(m.Body); err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("%s came back as %+v, %v", m.Body, got, err)
		}
	}
}

// FuzzParseStockEvent checks that a body is either rejected with ErrPoison, or parsed into exactly one event. That
// event must keep its key and SKU when it is encoded and parsed again (message/M1, M2).
func FuzzParseStockEvent(f *testing.F) {
	for eventType, data := range map[string]members{inventory.TypeReservation: reservationData, inventory.TypeStockCount: countData} {
		f.Add([]byte(envelopeOf(eventType, data).object()))
		f.Add([]byte(envelopeOf(eventType, data.with(members{"x": `{"y":[1.50]}`})).object()))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		e, err := inventory.ParseStockEvent(body)
		if err != nil {
			if !errors.Is(err, message.ErrPoison) || e != (inventory.StockEvent{}) {
				t.Fatalf("refused with %v, and there is %+v", err, e)
			}
			return
		}
		if (e.Reservation == nil) == (e.Count == nil) || !strings.HasPrefix(e.Key(), "inventory:"+e.SKU()+":") {
			t.Fatalf("%+v has been read", e)
		}
		send := func() (message.Message, error) { return e.Reservation.Message("id", time.Unix(0, 0)) }
		if e.Count != nil {
			send = func() (message.Message, error) { return e.Count.Message("id", time.Unix(0, 0)) }
		}
		m, err := send()
		if err != nil {
			t.Fatalf("%+v cannot be sent: %v", e, err)
		}
		again, err := inventory.ParseStockEvent(m.Body)
		if err != nil || again.Key() != e.Key() || again.SKU() != e.SKU() {
			t.Fatalf("%s came back as %+v, %v, was %+v", m.Body, again, err, e)
		}
	})
}

func TestParseStockEvent_DotNetAndDapr(t *testing.T) {
	plain := envelopeOf(inventory.TypeStockCount, countData)
	want := inventory.StockCount{EventKey: "inventory:sku-42:count:1", SKU: "sku-42", Version: 9, Stock: 100}
	for name, fields := range map[string]members{
		"round-trip time":     {"time": `"2026-01-02T03:04:05.1234567+00:00"`},
		"time without offset": {"time": `"2026-01-02T03:04:05.1234567"`},
		"null attributes":     {"time": "null", "subject": "null", "datacontenttype": "null", "data_base64": "null"},
		"Dapr":                {"datacontenttype": `"application/json; charset=utf-8"`, "pubsubname": `"bus"`, "tracestate": `""`},
		"JSON suffix":         {"datacontenttype": `"application/vnd.shop+json"`},
		"BinaryData":          {"data": "", "data_base64": `"` + base64.StdEncoding.EncodeToString([]byte(countData.object())) + `"`},
		"PascalCase":          {"data": `{"EventKey":"inventory:sku-42:count:1","Sku":"sku-42","Version":9,"Stock":100}`},
	} {
		for _, mark := range []string{"", "\ufeff"} {
			got, err := inventory.ParseStockEvent([]byte(mark + plain.with(fields).object()))
			if err != nil || !reflect.DeepEqual(got.Count, &want) {
				t.Errorf("%s after %q: got %+v, %v", name, mark, got.Count, err)
			}
		}
	}
}

// members are the fields of a JSON object. An empty value is left out.
type members map[string]string

// object encodes the non-empty fields as a JSON object, sorted by name.
func (m members) object() string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if m[name] != "" {
			texts = append(texts, `"`+name+`":`+m[name])
		}
	}
	return "{" + strings.Join(texts, ",") + "}"
}

// with returns a copy of m with the given fields added or replaced.
func (m members) with(others members) members {
	all := maps.Clone(m)
	maps.Copy(all, others)
	return all
}

func envelopeOf(eventType string, data members) members {
	return members{"specversion": `"1.0"`, "id": `"1"`, "source": `"/shop"`, "type": `"` + eventType + `"`, "data": data.object()}
}

type refusal struct{ name, body, want string }

func refuses(t *testing.T, parse func([]byte) (inventory.StockEvent, error), tests []refusal) {
	t.Helper()
	for _, test := range tests {
		got, err := parse([]byte(test.body))
		if !errors.Is(err, message.ErrPoison) || !strings.Contains(err.Error(), test.want) || got != (inventory.StockEvent{}) {
			t.Errorf("%s: got %+v, %v; want an error about %s", test.name, got, err, test.want)
		}
	}
}
