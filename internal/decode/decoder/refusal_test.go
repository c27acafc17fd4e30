package decoder

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

const (
	topUpKey = `"\(.body.account)-\(.body.topUpId)"`
	nullPart = `{"account":"secret","topUpId":null}`
)

// fresh returns a producer's message.
func fresh(body, contentType string, p properties) delivery.Delivery {
	d := newDelivery(body, contentType, p)
	d.MessageID = d.OriginalID
	return d
}

// refusalOf returns the description of a readable message's refusal, or "".
func refusalOf(t *testing.T, c *Consumer, d delivery.Delivery) string {
	t.Helper()
	task, err := c.Decode(t.Context(), d)
	if e, ok := errors.AsType[*worker.DecodeError](err); ok && e.Handlers != nil {
		task.Refusal = e.Refusal
	} else if err != nil {
		t.Fatalf("%s: %v", d.Body, err)
	}
	if task.Refusal == nil {
		return ""
	}
	return task.Refusal.Description
}

func TestRefusal_SparesWhatAWorkerHasAccepted(t *testing.T) {
	id := ClaimID("", "Placed", "secret-null")
	for name, c := range map[string]struct {
		messageID, subject string
		properties         properties
		refused            bool
	}{
		"new message":              {"m1", "Placed", nil, true},
		"another worker's type":    {"m1", "Other", nil, true},
		"replay without a claim":   {"replay/1", "Placed", properties{delivery.PropertyReplayReason: "again"}, true},
		"scheduled retry":          {"copy/1", "Placed", nil, false},
		"wake-up":                  {"replay/1", "Placed", properties{delivery.PropertyWakeUp: delivery.NewWakeUp(1)}, false},
		"replay of a claim":        {"replay/1", "Placed", properties{delivery.PropertyReplay: id + " abc"}, false},
		"resubmitted after a fail": {"m1", "Placed", properties{delivery.PropertyClaim: id, delivery.PropertyFailedRun: id + " 1 "}, false},
	} {
		d := fresh(nullPart, "", c.properties)
		d.MessageID, d.Subject = c.messageID, c.subject
		reader := consumer(t, Options{Format: FormatJSON, Key: topUpKey}, "Placed")
		if !c.refused {
			if task := inputOf(t, reader, d); task.Refusal != nil || task.ExecutionID != id {
				t.Errorf("%s: got the claim %q and %+v", name, task.ExecutionID, task.Refusal)
			}
			continue
		}
		s := handle(t, reader, d, io.Discard)
		if s.Reason != message.InvalidMessage || !strings.Contains(s.Description, ".body.topUpId") || !strings.Contains(s.Description, "-strict-key=false") || strings.Contains(s.Description, "secret") {
			t.Errorf("%s: got %+v, want InvalidMessage with the path and the flag, and without data", name, s)
		}
	}
}

func TestAllowNullKeyParts_KeepsTheKey(t *testing.T) {
	task := inputOf(t, consumer(t, Options{Format: FormatJSON, Key: topUpKey, AllowNullKeyParts: true}, "Placed"), fresh(nullPart, "", nil))
	if task.Refusal != nil || task.BusinessKey != "secret-null" {
		t.Errorf("got the key %q and %+v", task.BusinessKey, task.Refusal)
	}
}

var offeredTypeFrom = regexp.MustCompile(`-type-from (?:'([^']+)'|([\w.]+))`)

// The first -type-from of the error makes a resend a duplicate, and the second keeps the message's id.
func TestRefusal_OfATypeWithAnIDOffersTwoWorkingFlags(t *testing.T) {
	bodyWith := func(body string) func(string) delivery.Delivery {
		return func(kind string) delivery.Delivery { return fresh(strings.ReplaceAll(body, "TYPE", kind), "", nil) }
	}
	property := func(name, suffix string, others properties) func(string) delivery.Delivery {
		return func(kind string) delivery.Delivery {
			others[name] = kind + suffix
			return fresh(`{}`, "application/json", others)
		}
	}
	subject := func(kind string) delivery.Delivery {
		d := fresh(`{}`, "", nil)
		d.Subject = kind
		return d
	}
	const event, grid = `{"specversion":"1.0","source":"/s","id":"7","type":"TYPE"}`, `{"id":"7","eventType":"TYPE"}`
	uuids := [2]string{"0f8fad5b-d9cb-469f-a165-70867728950e", "7C9E6679742540DE944BE07FC1F90AE7"}
	for _, source := range []struct {
		format  string
		message func(kind string) delivery.Delivery
	}{
		{FormatJSON, subject},
		{FormatRaw, subject},
		{FormatCloudEvents, bodyWith(event)},
		{FormatCloudEvents, bodyWith(strconv.Quote(event))},
		{FormatCloudEvents, property("cloudEvents_type", "", binary("cloudEvents_"))},
		{FormatCloudEvents, property("cloudEvents:type", "", binary("cloudEvents:"))},
		{FormatEventGrid, bodyWith(grid)},
		{FormatEventGrid, bodyWith("[" + grid + "]")},
		{FormatMassTransit, bodyWith(`{"messageType":["TYPE","Base"],"message":{}}`)},
		{FormatMassTransit, property("MT-MessageType", ";Base", properties{})},
		{FormatNServiceBus, property(nServiceBusTypes, ", Shop;Base, Shop", properties{})},
	} {
		for _, c := range []struct {
			prefix          string
			ids, messageIDs [2]string
		}{
			{"Placed/", uuids, [2]string{"m1", "m2"}},
			{"Placed/", uuids, uuids},
			{"Placed", [2]string{"0f8fad5bd9cb469fa16570867728950e", uuids[1]}, [2]string{"m1", "m2"}}, // "aced" is hexadecimal too
			{"Placed/", [2]string{"message-1", "message-2"}, [2]string{"message-1", "message-2"}},
			{"", uuids, [2]string{"m1", "m2"}},
		} {
			send := func(n int) delivery.Delivery {
				d := source.message(c.prefix + c.ids[n])
				d.MessageID, d.OriginalID = c.messageIDs[n], c.messageIDs[n]
				return d
			}
			with := func(typeFrom string) *Consumer {
				return consumer(t, Options{Format: source.format, Key: ".correlationId", Type: "ship", TypeFrom: typeFrom}, "ship")
			}
			description := refusalOf(t, with(""), send(0))
			offers := offeredTypeFrom.FindAllStringSubmatch(description, -1)
			if len(offers) != 2 || len(description) > message.MaxDescription {
				t.Fatalf("%s %s: got %q, want two values of -type-from", source.format, c.ids[0], description)
			}
			stable, whole := with(offers[0][1]+offers[0][2]), with(offers[1][1]+offers[1][2])
			want := strings.TrimSuffix(c.prefix, "/") // the type of a message without an id
			if first, resend := inputOf(t, stable, send(0)), inputOf(t, stable, send(1)); first.ExecutionID != resend.ExecutionID || first.Origin.Type != want || first.Refusal != nil {
				t.Errorf("%s: got the types %q and %q, want %q", offers[0][0], first.Origin.Type, resend.Origin.Type, want)
			}
			if got := inputOf(t, whole, send(0)); got.ExecutionID != inputOf(t, with(""), send(0)).ExecutionID || got.Refusal != nil {
				t.Errorf("%s: got the type %q and %+v", offers[1][0], got.Origin.Type, got.Refusal)
			}
		}
	}
}

// A queue's producers may use several kinds of id. The flag that one dead letter offers ends the refusal of them all.
func TestRefusal_OffersAFlagThatRemovesEveryKindOfID(t *testing.T) {
	const dashless = "0f8fad5bd9cb469fa16570867728950e"
	messages := []struct{ subject, messageID, want string }{
		{"Placed/0f8fad5b-d9cb-469f-a165-70867728950e", "m1", "Placed"},
		{"Placed/message-1", "message-1", "Placed"},
		{"Placed" + dashless + ".v1", "1", "Placed.v1"},
		{"Placed" + dashless + "_v1", "1", "Placed_v1"},
		{dashless + "Cancelled", "m1", "Cancelled"},
	}
	deliver := func(subject, messageID string) delivery.Delivery {
		d := fresh(`{}`, "", nil)
		d.Subject, d.MessageID, d.OriginalID = subject, messageID, messageID
		return d
	}
	plain := consumer(t, Options{Format: FormatJSON, Type: "ship"}, "ship")
	for _, refused := range messages {
		offer := offeredTypeFrom.FindStringSubmatch(refusalOf(t, plain, deliver(refused.subject, refused.messageID)))
		mended := consumer(t, Options{Format: FormatJSON, Type: "ship", TypeFrom: offer[1]}, "ship")
		for _, m := range messages {
			if got := inputOf(t, mended, deliver(m.subject, m.messageID)).Origin.Type; got != m.want {
				t.Errorf("the flag offered for %s turns %s into %q, want %q", refused.subject, m.subject, got, m.want)
			}
		}
	}
}

// One of several ids may be a tenant's. Without it, two tenants with the same key would share a task.
func TestRefusal_OffersNoFlagThatRemovesSeveralIDs(t *testing.T) {
	const id = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
	tenants := []string{"00000000-0000-4000-8000-000000000001", "00000000-0000-4000-8000-000000000002"}
	for _, c := range []struct{ rest, messageID string }{{"/Placed/message-1", "message-1"}, {"/Placed/" + id, id}, {"/Placed/" + id, "m1"}, {"/" + id, "m1"}} {
		deliver := func(tenant string) delivery.Delivery {
			d := fresh(`{}`, "", nil)
			d.Subject, d.MessageID, d.OriginalID = tenant+c.rest, c.messageID, c.messageID
			return d
		}
		with := func(typeFrom string) *Consumer {
			return consumer(t, Options{Format: FormatJSON, Type: "ship", TypeFrom: typeFrom}, "ship")
		}
		description := refusalOf(t, with(""), deliver(tenants[0]))
		offers := offeredTypeFrom.FindAllStringSubmatch(description, -1)
		if len(offers) != 1 {
			t.Fatalf("%s: got %q, want one value of -type-from", c.rest, description)
		}
		mended := with(offers[0][1] + offers[0][2])
		if inputOf(t, mended, deliver(tenants[0])).ExecutionID == inputOf(t, mended, deliver(tenants[1])).ExecutionID {
			t.Errorf("%s: with %s, two tenants share a task", c.rest, offers[0][0])
		}
	}
}

func TestRefusal_IgnoresAShortMessageIDInTheType(t *testing.T) {
	d := fresh(`{}`, "", nil)
	d.Subject, d.MessageID, d.OriginalID = "Placed.v1", "1", "1"
	if got := refusalOf(t, consumer(t, Options{Format: FormatJSON, Type: "ship"}, "ship"), d); got != "" {
		t.Error(got)
	}
}

func TestHalfAnEmoji_ReadsAsAReplacementExceptInTheKey(t *testing.T) {
	event := func(data string) string { return cloudEvent + data + "}" }
	for name, c := range map[string]struct {
		format, path string
		wrap         func(order string) delivery.Delivery
	}{
		"json":       {FormatJSON, ".body", func(o string) delivery.Delivery { return fresh(o, "", nil) }},
		"quoted":     {FormatJSON, ".body", func(o string) delivery.Delivery { return fresh(strconv.Quote(o), "", nil) }},
		"structured": {FormatCloudEvents, ".payload", func(o string) delivery.Delivery { return fresh(event(`"data":`+o), "", nil) }},
		"quoted envelope": {FormatCloudEvents, ".payload", func(o string) delivery.Delivery {
			return fresh(strconv.Quote(event(`"data":`+o)), "", nil)
		}},
		"binary": {FormatCloudEvents, ".body", func(o string) delivery.Delivery { return fresh(o, "application/json", binary("cloudEvents_")) }},
		"base64": {FormatCloudEvents, ".payload", func(o string) delivery.Delivery {
			return fresh(event(`"datacontenttype":"application/json","data_base64":"`+base64.StdEncoding.EncodeToString([]byte(o))+`"`), "", nil)
		}},
	} {
		d := c.wrap(`{"id":"\ud83d\ude00\ufffd","note":"Thanks \ud83d"}`)
		task := inputOf(t, consumer(t, Options{Format: c.format, Key: c.path + ".id"}, "Placed"), d)
		if payload := jsontext.Value(task.Payload); task.Refusal != nil || payload.Canonicalize() != nil || string(payload) != "{\"id\":\"😀\uFFFD\",\"note\":\"Thanks \uFFFD\"}" {
			t.Errorf("%s: got the payload %s and %+v", name, payload, task.Refusal)
		}
		for _, o := range []Options{{Key: c.path + ".note"}, {Key: c.path + ".note | @base64"}, {Key: c.path + ".id", TypeFrom: c.path + ".note"}} {
			o.Format, o.Type = c.format, "Placed"
			if got := refusalOf(t, consumer(t, o, "Placed"), d); !strings.Contains(got, "surrogate") {
				t.Errorf("%s with -key %s -type-from %q: got %q, want a refusal", name, o.Key, o.TypeFrom, got)
			}
		}
	}
}

func TestHalfAnEmoji_IsRefusedInEveryKindOfKey(t *testing.T) {
	const cut = `{"specversion":"1.0","source":"/s","type":"Placed","id":"7\ud83d"}`
	for name, c := range map[string]struct {
		options Options
		body    string
	}{
		"default key":     {Options{Format: FormatCloudEvents}, cut},
		"quoted envelope": {Options{Format: FormatCloudEvents}, strconv.Quote(cut)},
		"raw":             {Options{Format: FormatRaw, Key: ".body.id"}, cut},
		"KeyFunc":         {Options{Format: FormatJSON, KeyFunc: func(m Message) (string, error) { return string(m.Body), nil }}, cut},
	} {
		if got := refusalOf(t, consumer(t, c.options, "Placed"), fresh(c.body, "", nil)); !strings.Contains(got, "surrogate") {
			t.Errorf("%s: got %q, want a refusal", name, got)
		}
	}
}

func TestHalfAnEmoji_LeavesARawPayloadAsItIs(t *testing.T) {
	const body = `{"id":"7","note":"\ud83d"}`
	task := inputOf(t, consumer(t, Options{Format: FormatRaw, Key: ".body.id"}, "Placed"), fresh(body, "", nil))
	if want := strconv.Quote(base64.StdEncoding.EncodeToString([]byte(body))); task.Refusal != nil || string(task.Payload) != want || string(task.Body) != body {
		t.Errorf("got the payload %s, the body %s and %+v", task.Payload, task.Body, task.Refusal)
	}
}
