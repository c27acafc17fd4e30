package decoder

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"

	"github.com/Azure/go-amqp"
)

type properties = map[string]any

func newDelivery(body, contentType string, p properties) delivery.Delivery {
	return delivery.Delivery{Body: []byte(body), MessageID: "copy/1", CorrelationID: "c1", Metadata: delivery.Metadata{
		Subject: "Placed", ContentType: contentType, SessionID: "s1", Properties: p, OriginalID: "m1",
	}}
}

func consumer(t testing.TB, o Options, handlers ...string) *Consumer {
	t.Helper()
	if o.Key == "" && o.KeyFunc == nil && formats[o.Format].keySource == "" {
		o.Key = ".messageId"
	}
	c, err := NewConsumer(o, handlers)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// handle passes a message through a worker that has the consumer's decoder and no handlers.
func handle(t *testing.T, c *Consumer, d delivery.Delivery, log io.Writer) delivery.Settlement {
	w := &worker.Worker{Decode: c.Decode, Log: slog.New(slog.NewTextHandler(log, nil))}
	return w.Handle(t.Context(), d)
}

const (
	order       = `{"id":1234567890123456789,"total":10.50}`
	cloudEvent  = `{"specversion":"1.0","source":"/shop","id":"7","type":"Placed","time":null,`
	gridEvent   = `{"topic":"/t","id":"7","eventType":"Placed","eventTime":"2020-01-01T00:00:00.1234567Z","data":` + order + `}`
	massTransit = `{"messageId":"7","messageType":["urn:message:Shop:Rush","urn:message:Shop:Placed"],"message":` + order + `}`
)

func binary(prefix string) properties {
	return properties{prefix + "specversion": "1.0", prefix + "source": "/shop", prefix + "id": "7", prefix + "type": "Placed", prefix + "time": time.Unix(0, 0)}
}

var samples = []struct {
	name, format              string
	delivery                  delivery.Delivery
	messageType, key, payload string
}{
	{"plain", FormatJSON, newDelivery(order, "", nil), "Placed", "m1", order},
	{"BOM", FormatJSON, newDelivery("\ufeff"+order, "application/json; charset=utf-8", nil), "Placed", "m1", order},
	{"UTF-16", FormatJSON, newDelivery("\xff\xfe[\x00]\x00", "", nil), "Placed", "m1", "[]"},
	{"Latin-1", FormatJSON, newDelivery("\"\xe9\"", "application/json; charset=iso-8859-1", nil), "Placed", "m1", `"é"`},
	{"bytes", FormatRaw, newDelivery("\xff\xfe\x00\x01", "", nil), "Placed", "m1", `"//4AAQ=="`},
	{"empty", FormatRaw, newDelivery("", "", nil), "Placed", "m1", `""`},
	{"structured", FormatCloudEvents, newDelivery(cloudEvent+`"data":`+order+`}`, "application/json", nil), "Placed", "/shop 7", order},
	{"structured with properties", FormatCloudEvents, newDelivery(cloudEvent+`"data":1}`, "application/cloudevents+json; charset=utf-8", binary("cloudEvents_")), "Placed", "/shop 7", "1"},
	{"JSON in base64", FormatCloudEvents, newDelivery(cloudEvent+`"datacontenttype":"application/json","data_base64":"e30="}`, "", nil), "Placed", "/shop 7", "{}"},
	{"string data", FormatCloudEvents, newDelivery(cloudEvent+`"data":"{}"}`, "", nil), "Placed", "/shop 7", `"{}"`},
	{"binary", FormatCloudEvents, newDelivery(order, "application/json", binary("cloudEvents_")), "Placed", "/shop 7", order},
	{"binary with colons", FormatCloudEvents, newDelivery(order, "", binary("cloudEvents:")), "Placed", "/shop 7", order},
	{"binary text", FormatCloudEvents, newDelivery("<a/>", "application/xml", binary("cloudEvents_")), "Placed", "/shop 7", `"<a/>"`},
	{"binary bytes", FormatCloudEvents, newDelivery("12", "application/octet-stream", binary("cloudEvents_")), "Placed", "/shop 7", `"MTI="`},
	{"binary without data", FormatCloudEvents, newDelivery("", "", binary("cloudEvents_")), "Placed", "/shop 7", "null"},
	{"object", FormatEventGrid, newDelivery(gridEvent, "", nil), "Placed", "/t 7", order},
	{"array of one", FormatEventGrid, newDelivery("\r\n[ "+gridEvent+" ]", "", nil), "Placed", "/t 7", order},
	{"encoded twice", FormatEventGrid, newDelivery(strconv.Quote(gridEvent), "", nil), "Placed", "/t 7", order},
	{"envelope", FormatMassTransit, newDelivery(massTransit, "application/vnd.masstransit+json", nil), "urn:message:Shop:Rush", "7", order},
	{"PascalCase", FormatMassTransit, newDelivery(strings.ReplaceAll(massTransit, `"message`, `"Message`), "", nil), "urn:message:Shop:Rush", "7", order},
	{"raw JSON", FormatMassTransit, newDelivery(order, "application/json", properties{"MessageId": "7", "MT-MessageType": "urn:message:Shop:Rush;urn:message:Shop:Placed"}), "urn:message:Shop:Rush", "7", order},
	{"headers", FormatNServiceBus, newDelivery("\ufeff"+order, "", properties{nServiceBusID: "7", nServiceBusTypes: "Shop.Rush, Shop, Version=1.2.0.0, Culture=neutral, PublicKeyToken=null;Shop.Placed, Shop"}), "Shop.Rush", "7", order},
	{"generic type", FormatNServiceBus, newDelivery(order, "", properties{nServiceBusID: "7", nServiceBusTypes: "Pair`2[[A, Shop, Version=1.0.0.0],[B, Shop]], Shop;Placed"}), "Pair`2[[A],[B]]", "7", order},
}

func TestDecode_Formats(t *testing.T) {
	for _, test := range samples {
		got, err := consumer(t, Options{Format: test.format}, "Placed").Decode(t.Context(), test.delivery)
		if err != nil || got.Type != "Placed" || got.Origin.Type != test.messageType || got.Origin.Key != test.key || string(got.Payload) != test.payload {
			t.Errorf("%s, %s: got %+v from %+v, %v; want type %s, key %s, payload %s", test.format, test.name, got, got.Origin, err, test.messageType, test.key, test.payload)
		}
	}
}

func TestHandle_DeadLettersWithTheCause(t *testing.T) {
	for _, test := range []struct{ format, key, body, want string }{
		{FormatJSON, "", "<order/>", "use -format raw"},
		{FormatJSON, "", "", "not JSON"},
		{FormatJSON, "", `{"id":1,"id":2}`, "duplicate"},
		{FormatJSON, "", "\"\xff\"", "UTF-8"},
		{FormatJSON, ".body.id", `{}`, "-key .body.id: .body.id is missing"},
		{FormatJSON, ".body.id", `{"id":null}`, "null or empty"},
		{FormatJSON, ".body.id", `{"id":""}`, "null or empty"},
		{FormatJSON, ".body.id", `{"id":" "}`, "null or empty"},
		{FormatJSON, ".body.id", `{"id":false}`, "type boolean"},
		{FormatJSON, ".body.id", `{"id":{}}`, "type object"},
		{FormatJSON, ".body[]", `[1,2]`, "more than one"},
		{FormatJSON, `"\(.body.a)/\(.body.b)"`, `{"a":1}`, "no key"},
		{FormatJSON, ".properties.id", `{}`, "no key"},
		{FormatCloudEvents, "", "{}", "specversion"},
		{FormatCloudEvents, "", `{"specversion":"1.0","id":"7"}`, "source or id"},
		{FormatCloudEvents, "", cloudEvent + `"data":1,"data_base64":"e30="}`, "both data and data_base64"},
		{FormatCloudEvents, "", cloudEvent + `"datacontenttype":"text/json","data_base64":"e3s="}`, "payload"},
		{FormatEventGrid, "", "[" + gridEvent + "," + gridEvent + "]", "batch of 2"},
		{FormatEventGrid, "", cloudEvent + `"data":1}`, "use -format cloudevents"},
		{FormatEventGrid, "", `{"topic":"/t","eventType":"a"}`, "id is missing"},
		{FormatMassTransit, "", order, "no message field"},
	} {
		s := handle(t, consumer(t, Options{Format: test.format, Key: test.key, Type: "ship"}, "ship"), newDelivery(test.body, "application/json; charset=utf-8", nil), io.Discard)
		if s.Action != delivery.DeadLetter || s.Reason != message.InvalidMessage || !s.Private || !strings.Contains(s.Description, test.want) {
			t.Errorf("%s %s: got %+v, want a dead letter about %q", test.format, test.body, s, test.want)
		}
	}
}

func TestKey_AnyTextOrNumber(t *testing.T) {
	d := newDelivery(`{"text":"a/b #ü😀","big":12345678901234567891,"float":42.0,"long":1.000000000000000001,"zero":0}`, "",
		properties{"n": int64(1<<62 + 1), "guid": amqp.UUID{1}, "traceparent": "x", delivery.PropertyRun: "2"})
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for expression, want := range map[string]string{
		".body.text": "a/b #ü😀", ".payload.big": "12345678901234567891", ".body.float": "42", ".body.long": "1.000000000000000001", ".body.zero": "0",
		".properties.n": "4611686018427387905", ".properties.guid": "01000000-0000-0000-0000-000000000000",
		`.properties | keys | join(",")`: "guid,n", ".messageId + .subject + .correlationId + .sessionId": "m1Placedc1s1", ".body.none // .messageId": "m1",
	} {
		if got, err := consumer(t, Options{Format: FormatJSON, Key: expression}, "Placed").Decode(cancelled, d); err != nil || got.Origin.Key != want {
			t.Errorf("%s: got %+v, %v; want %q", expression, got.Origin, err, want)
		}
	}
}

func TestKey_Function(t *testing.T) {
	c := consumer(t, Options{Format: FormatRaw, KeyFunc: func(m Message) (string, error) { return string([]byte{m.Body[0]}), nil }}, "Placed")
	if a, b := inputOf(t, c, newDelivery("\xfe", "", nil)), inputOf(t, c, newDelivery("\xff", "", nil)); a.ExecutionID == b.ExecutionID || !utf8.ValidString(a.Origin.Key) {
		t.Errorf("binary keys gave %+v and %+v", a, b)
	}
	if s := handle(t, c, newDelivery("", "", nil), io.Discard); s.Reason != message.InvalidMessage || !strings.Contains(s.Description, "panic") {
		t.Errorf("a panic gave %+v", s)
	}
}

func inputOf(t *testing.T, c *Consumer, d delivery.Delivery) worker.Task {
	t.Helper()
	in, err := c.Decode(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func TestClaimID_IsStableAndScoped(t *testing.T) {
	// The expected id comes from `printf 6:orders6:Placed7 | sha256sum`, with the UUID version and variant bits set.
	if got, want := ClaimID("orders", "Placed", "7"), "84c38708-4d75-87e2-870d-ed6b64f8bd3c"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	seen := map[string]bool{}
	for _, parts := range [][3]string{{"a", "b", "c"}, {"x", "b", "c"}, {"a", "x", "c"}, {"a", "b", "C"}, {"ab", "", "c"}, {"a", "", "bc"}, {"a", "", "1:bc"}} {
		id := ClaimID(parts[0], parts[1], parts[2])
		if seen[id] {
			t.Errorf("%q collides", parts)
		}
		seen[id] = true
	}
}

func TestInput_IgnoresHandlersAndEnvelope(t *testing.T) {
	o := Options{Format: FormatMassTransit, Consumer: "orders"}
	first := inputOf(t, consumer(t, o, "Shop.Placed"), newDelivery(massTransit, "", nil))
	if want := (claim.Origin{Consumer: "orders", Type: "urn:message:Shop:Rush", Key: "7", MessageID: "m1"}); *first.Origin != want {
		t.Errorf("origin %+v, want %+v", *first.Origin, want)
	}
	renamed := o
	renamed.Type = "ship"
	resent := newDelivery(`{"sentTime":"2020-01-01T00:00:00Z",`+massTransit[1:], "", nil)
	for handler, c := range map[string]*Consumer{"Shop.Rush": consumer(t, o, "Shop.Placed", "Shop.Rush"), "ship": consumer(t, renamed, "ship")} {
		if got := inputOf(t, c, resent); got.Type != handler || got.ExecutionID != first.ExecutionID || got.Fingerprint != first.Fingerprint {
			t.Errorf("%s: got %+v, want the id and fingerprint of %+v", handler, got, first)
		}
	}
}

func TestHandle_FaultIsNotItsArgument(t *testing.T) {
	fault := `{"messageId":"7","messageType":["urn:message:MassTransit:Fault[[Shop:Placed]]"],"message":{}}`
	s := handle(t, consumer(t, Options{Format: FormatMassTransit}, "Placed", "Shop.Placed"), newDelivery(fault, "", nil), io.Discard)
	if s.Reason != message.UnknownTaskType || !strings.Contains(s.Description, "named MassTransit.Fault.Shop.Placed") {
		t.Errorf("got %+v", s)
	}
}

func TestNewConsumer_RejectsInvalidOptions(t *testing.T) {
	project := func(p ...Projection) Options { return Options{Format: FormatEventGrid, Projections: p} }
	for want, o := range map[string]Options{
		"use cloudevents, eventgrid": {Format: "xml"},
		"set -key":                   {Format: FormatJSON},
		"invalid jq expression":      {Format: FormatJSON, Key: "now"},
		"did you mean .body.n?":      {Format: FormatJSON, Key: ".n"},
		"did you mean .payload.n?":   {Format: FormatMassTransit, Key: ".n"},
		"-type shop has no handler":  {Format: FormatEventGrid, Type: "shop"},
		"Container is required":      project(Projection{}),
		"one top-level field":        project(Projection{Container: "c", PartitionKeyPath: "/a/b"}),
		"another partition key":      project(Projection{Container: "c", PartitionKeyPath: "/id"}),
		"already has a handler":      project(Projection{Type: "ship", Container: "c", PartitionKeyPath: "/a"}),
		"both /a and /b":             project(Projection{Container: "c", PartitionKeyPath: "/a"}, Projection{Type: "t", Container: "c", PartitionKeyPath: "/b"}),
	} {
		if _, err := NewConsumer(o, []string{"ship"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about %q", err, want)
		}
	}
}

func TestSource_Validate(t *testing.T) {
	for _, s := range []Source{{}, {Topic: "t"}, {Queue: "q", Topic: "t", Subscription: "s"}, {Topic: "t", Subscription: "s", RetryQueue: "T"}} {
		if s.Validate() == nil {
			t.Errorf("%+v is accepted", s)
		}
	}
}

// FuzzDecode checks that an accepted message has a key and can be stored.
func FuzzDecode(f *testing.F) {
	var consumers []*Consumer
	for name := range formats {
		consumers = append(consumers, consumer(f, Options{Format: name, Type: "ship"}, "ship"))
	}
	for _, s := range samples {
		f.Add(string(s.delivery.Body), s.delivery.ContentType, s.messageType)
	}
	f.Fuzz(func(t *testing.T, body, contentType, header string) {
		d := newDelivery(body, contentType, properties{nServiceBusID: header, nServiceBusTypes: header})
		for _, c := range consumers {
			m, err := c.Decode(t.Context(), d)
			if string(d.Body) != body {
				t.Fatalf("%s modified the body", c.options.Format)
			}
			if err == nil {
				if _, err := json.Marshal(m); err != nil || m.Origin.Key == "" {
					t.Fatalf("%s accepted %+v: %v", c.options.Format, m, err)
				}
			}
		}
	})
}

func TestHandle_LogsTheCauseWithoutThePayload(t *testing.T) {
	for _, test := range []struct{ key, body, want string }{
		{".body.id", `{"a":"private"}`, `-key \.body\.id.*missing`},
		{".body.id", `{"id":null,"a":"private"}`, `-key \.body\.id.*null`},
		{".body.id | tonumber", `{"id":"private"}`, "tonumber.*dead letter"},
		{"error(.body)", `"private"`, "no key"},
		{".body.id", `{"private":1,"private":2}`, "-format json.*dead letter"},
	} {
		var log strings.Builder
		c := consumer(t, Options{Format: FormatJSON, Key: test.key}, "Placed")
		handle(t, c, newDelivery(test.body, "", nil), &log)
		if got := log.String(); !regexp.MustCompile(test.want).MatchString(got) || strings.Contains(got, "private") {
			t.Errorf("%s: log = %s, want %q and no payload", test.body, got, test.want)
		}
	}
}

// With retries in place, a claim may exist even at delivery count 1. Another worker may have started the task and
// released its message, which does not raise the count (servicebus/S15). So a worker that lacks the handler must put
// the claim's id on the dead letter.
func TestHandle_NamesTheClaimOfAMessageThatMayHaveBeenReleased(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		d := newDelivery(massTransit, "", nil)
		d.MessageID, d.Count, d.InPlace = d.OriginalID, 1, inPlace
		_, err := consumer(t, Options{Format: FormatMassTransit, Consumer: "orders"}, "Other").Decode(t.Context(), d)
		if rejected, ok := errors.AsType[*worker.DecodeError](err); !ok || (rejected.DeadLetter.Claim != "") != inPlace {
			t.Errorf("in place: %t; got %#v", inPlace, err)
		}
	}
}
