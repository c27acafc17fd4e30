package decoder

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
)

const latin1JSON = "application/json; charset=iso-8859-1"

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

func contractBytes(data string) string {
	return "@\x0cbase64Binary\x083http://schemas.microsoft.com/2003/10/Serialization/\xa1" + string([]byte{byte(len(data)), byte(len(data) >> 8)}) + data
}

func amqpString(text, contentType string, p properties) delivery.Delivery {
	d := newDelivery(text, contentType, p)
	d.BodyIsText = true
	return d
}

func base64String(data string) string {
	return strconv.Quote(base64.StdEncoding.EncodeToString([]byte(data)))
}

func TestDecode_UnwrapsEveryFormatThatNeedsJSON(t *testing.T) {
	for _, s := range samples {
		if s.format == FormatRaw || isBinaryEvent(s.delivery) && !message.IsJSON(s.delivery.ContentType) {
			continue
		}
		c := consumer(t, Options{Format: s.format}, "Placed")
		want := inputOf(t, c, s.delivery)
		for _, wrap := range []func(string) string{gzipped, contractBytes} {
			d := s.delivery
			d.Body = []byte(wrap(string(d.Body)))
			got, err := c.Decode(t.Context(), d)
			if err != nil || got.ExecutionID != want.ExecutionID || string(got.Payload) != s.payload || len(former.Of(got)) > 0 {
				t.Errorf("%s, %s: got %+v, %v; want %+v", s.format, s.name, got, err, want)
			}
		}
	}
}

func TestDecode_KeepsBytesThatAreThePayload(t *testing.T) {
	event, compressed, xml := binary("cloudEvents_"), gzipped(order), `<string xmlns="http://schemas.microsoft.com/2003/10/Serialization/">7</string>`
	for _, test := range []struct {
		format   string
		delivery delivery.Delivery
		payload  string
	}{
		{FormatRaw, newDelivery(compressed, "application/json", nil), base64String(compressed)},
		{FormatRaw, newDelivery(contractBytes(order), "", nil), base64String(contractBytes(order))},
		{FormatRaw, amqpString("é", latin1JSON, nil), base64String("é")},
		{FormatCloudEvents, newDelivery(compressed, "application/gzip", event), base64String(compressed)},
		{FormatCloudEvents, newDelivery(compressed, "", event), base64String(compressed)},
		{FormatCloudEvents, newDelivery(xml, "application/xml", event), strconv.Quote(xml)},
		{FormatCloudEvents, newDelivery(gzipped("é"), "text/plain", event), `"é"`},
	} {
		if got := inputOf(t, consumer(t, Options{Format: test.format}, "Placed"), test.delivery); string(got.Payload) != test.payload {
			t.Errorf("%s %q: got %s, want %s", test.format, test.delivery.Body, got.Payload, test.payload)
		}
	}
}

// Release 0.2.0 wrongly applied the content type's charset to an AMQP string body, as if it were raw bytes. Decode must
// also return the task as 0.2.0 decoded it, in Task.Formers, so that claims created by 0.2.0 are still found.
func TestDecode_AMQPStringHasItsReleasedReadingAsFormer(t *testing.T) {
	for _, test := range []struct {
		options           Options
		body, contentType string
		properties        properties
		key               string
	}{
		{Options{Format: FormatJSON, Key: ".body.id"}, `{"id":"é"}`, latin1JSON, nil, "é"},
		{Options{Format: FormatJSON}, `{"id":"é"}`, latin1JSON, nil, "m1"},
		{Options{Format: FormatRaw, Key: ".body"}, "é", "text/plain; charset=utf-16", nil, "é"},
		{Options{Format: FormatCloudEvents, Key: ".payload"}, "é", "text/plain; charset=us-ascii", binary("cloudEvents_"), "é"},
		{Options{Format: FormatCloudEvents, Key: ".payload"}, cloudEvent + `"data":"é"}`, latin1JSON, nil, "é"},
	} {
		c := consumer(t, test.options, "Placed")
		released := inputOf(t, c, newDelivery(test.body, test.contentType, test.properties))
		got := inputOf(t, c, amqpString(test.body, test.contentType, test.properties))
		if got.Origin.Key != test.key || len(former.Of(got)) != 1 || former.Of(got)[0].ID != released.ExecutionID || !bytes.Equal(former.Of(got)[0].Payload, released.Payload) {
			t.Errorf("%+v: got key %q and formers %+v, want %q and %+v", test, got.Origin.Key, former.Of(got), test.key, released.Task)
		}
	}
	if got := inputOf(t, consumer(t, Options{Format: FormatJSON}, "Placed"), amqpString(order, latin1JSON, nil)); len(former.Of(got)) > 0 {
		t.Errorf("ASCII text has the formers %+v", former.Of(got))
	}
}

func TestDecode_UnquotesOnlyWhenNeeded(t *testing.T) {
	const object = `{"id":"7","kind":"Placed"}`
	quoted := strconv.Quote(object)
	keyFunc := func(m Message) (string, error) {
		var o struct {
			ID string `json:"id"`
		}
		err := json.Unmarshal(m.Body, &o)
		return o.ID, err
	}
	for _, test := range []struct {
		options            Options
		body, key, payload string
	}{
		{Options{Format: FormatJSON, Key: ".body.id"}, quoted, "7", object},
		{Options{Format: FormatJSON, Key: ".payload.id"}, gzipped(quoted), "7", object},
		{Options{Format: FormatJSON, KeyFunc: keyFunc}, quoted, "7", object},
		{Options{Format: FormatJSON, KeyFunc: keyFunc}, contractBytes(object), "7", object},
		{Options{Format: FormatJSON, TypeFrom: ".body.kind"}, quoted, "m1", object},
		{Options{Format: FormatCloudEvents, Key: ".payload.id"}, cloudEvent + `"data":` + quoted + "}", "7", object},
		{Options{Format: FormatEventGrid, Key: ".body.id"}, strconv.Quote(gridEvent), "7", order},
		{Options{Format: FormatJSON}, quoted, "m1", quoted},
		{Options{Format: FormatJSON, Key: ".body | fromjson | .id"}, quoted, "7", quoted},
		{Options{Format: FormatJSON, Key: ".body.id? // .messageId"}, quoted, "m1", quoted},
	} {
		var log strings.Builder
		c := consumer(t, test.options, "Placed")
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		for range 2 {
			if got := inputOf(t, c, newDelivery(test.body, "", nil)); got.Origin.Key != test.key || string(got.Payload) != test.payload {
				t.Errorf("%+v: got key %s and payload %s", test, got.Origin.Key, got.Payload)
			}
		}
		if n := strings.Count(log.String(), "fromjson"); n > 1 || (n == 1) != (test.payload == quoted) {
			t.Errorf("%+v: log = %s", test, &log)
		}
	}
}

func TestDecode_TypeFromFindsTheClaimOfTheQuotedPayload(t *testing.T) {
	d := newDelivery(strconv.Quote(`{"kind":"Placed"}`), "", nil)
	before := inputOf(t, consumer(t, Options{Format: FormatJSON}, "Placed"), d)
	after := inputOf(t, consumer(t, Options{Format: FormatJSON, TypeFrom: ".body.kind"}, "Placed"), d)
	if f := former.Of(after); len(f) != 1 || f[0].ID != before.ExecutionID || !bytes.Equal(f[0].Payload, before.Payload) {
		t.Errorf("formers = %+v, want %+v", f, before.Task)
	}
}

func TestDecode_UnquotingHandlerFindsTheClaimOfEitherForm(t *testing.T) {
	const object = `{"id":7}`
	quoted := strconv.Quote(object)
	decode := func(body, typeFrom string, unquotes bool) worker.Task {
		o := Options{Format: FormatJSON, Type: "ship", TypeFrom: typeFrom, Unquoting: map[string]bool{"ship": unquotes}}
		return inputOf(t, consumer(t, o, "ship"), newDelivery(body, "", nil))
	}
	released, plain := decode(quoted, "", false), decode(object, "", true)
	if got := decode(quoted, "", true); got.Fingerprint != plain.Fingerprint || string(got.Payload) != quoted {
		t.Errorf("got %+v, want the string with the object's fingerprint", got)
	}
	for typeFrom, earlier := range map[string][]worker.Task{"": {released}, NoType: {released, plain}} {
		formers := former.Of(decode(quoted, typeFrom, true))
		for _, e := range earlier {
			stored := claim.Claim{Fingerprint: e.Fingerprint}
			if !slices.ContainsFunc(formers, func(f former.Claim) bool { return f.ID == e.ExecutionID && stored.Matches("", f.Payload) }) {
				t.Errorf("-type-from %q: the claim of %s is not among %+v", typeFrom, e.Payload, formers)
			}
		}
	}
}

func TestHandle_NamesTheFaultOfAWrappedBody(t *testing.T) {
	for body, want := range map[string]string{
		gzipped(order)[:20]:      "damaged",
		gzipped("<order/>"):      "not JSON",
		strconv.Quote(`{"a":1}`): ".body.id is missing",
	} {
		s := handle(t, consumer(t, Options{Format: FormatJSON, Key: ".body.id"}, "Placed"), newDelivery(body, "", nil), io.Discard)
		if s.Reason != message.InvalidMessage || !strings.Contains(s.Description, want) {
			t.Errorf("%q: got %+v, want a dead letter about %q", body, s, want)
		}
	}
}

func TestInspect_RecognisesEveryReadingOfABody(t *testing.T) {
	for _, test := range []struct {
		delivery         delivery.Delivery
		payload, display string
	}{
		{newDelivery(gzipped(`{"id":1}`), "", nil), `{"id":1}`, `{"id":1}`},
		{newDelivery(`"[1]"`, "", nil), `[1]`, `"[1]"`},
		{newDelivery(`"[1]"`, "", nil), `"[1]"`, `"[1]"`},
		{amqpString(`"é"`, latin1JSON, nil), `"é"`, `"é"`},
		{amqpString(`"é"`, latin1JSON, nil), `"Ã©"`, `"é"`},
		{newDelivery("\x1f\x8b", "", nil), `"H4s="`, "\x1f\x8b"},
	} {
		dead := delivery.Dead{Metadata: test.delivery.Metadata, Body: test.delivery.Body}
		fingerprint, err := claim.Fingerprint("", []byte(test.payload))
		if err != nil || !HasPayload(dead, func(p jsontext.Value) bool { return (&claim.Claim{Fingerprint: fingerprint}).Matches("", p) }) {
			t.Errorf("%q does not have the payload %s: %v", dead.Body, test.payload, err)
		}
		if got := string(BodyText(dead)); got != test.display {
			t.Errorf("%q is shown as %q, want %q", dead.Body, got, test.display)
		}
	}
}

// Each producer's message is decoded with the options that docs/reference/message-formats.md lists for it.
func TestDecode_Producers(t *testing.T) {
	rebus := newDelivery(gzipped(order), "application/json;charset=utf-8", properties{"rbs2-msg-type": "Shop.Placed, Shop", "rbs2-content-encoding": "gzip"})
	rebus.Subject = "Placed/m1"
	wolverine := newDelivery(order, "application/json", nil)
	wolverine.Subject = "Shop.Placed"
	dapr := `{"specversion":"1.0","id":"7","source":"checkout","type":"com.dapr.event.sent","topic":"orders","pubsubname":"bus","tracestate":"",`
	for name, test := range map[string]struct {
		options          Options
		delivery         delivery.Delivery
		messageType, key string
	}{
		"Rebus":            {Options{Format: FormatJSON, Key: ".messageId", TypeFrom: `.properties["rbs2-msg-type"] | split(",")[0]`}, rebus, "Shop.Placed", "m1"},
		"Wolverine":        {Options{Format: FormatJSON, Key: ".messageId"}, wolverine, "Shop.Placed", "m1"},
		"Dapr":             {Options{Format: FormatCloudEvents, Type: "Shop.Placed"}, newDelivery(dapr+`"datacontenttype":"application/json; charset=utf-8","data":`+order+"}", "", nil), "com.dapr.event.sent", "checkout 7"},
		"Dapr, plain text": {Options{Format: FormatCloudEvents, Type: "Shop.Placed", Key: ".payload.id"}, newDelivery(dapr+`"datacontenttype":"text/plain","data":`+strconv.Quote(order)+"}", "", nil), "com.dapr.event.sent", "1234567890123456789"},
	} {
		got := inputOf(t, consumer(t, test.options, "Shop.Placed"), test.delivery)
		if got.Type != "Shop.Placed" || got.Origin.Type != test.messageType || got.Origin.Key != test.key || string(got.Payload) != order {
			t.Errorf("%s: got %+v from %+v", name, got.Task, got.Origin)
		}
	}
}
