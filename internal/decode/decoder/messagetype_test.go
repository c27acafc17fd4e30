package decoder

import (
	"io"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
)

func TestTypeFrom_ChoosesIDAndHandler(t *testing.T) {
	d := newDelivery(`{"kind":"orders/paid"}`, "", properties{"rbs2-msg-type": "Shop.Placed, Shop"})
	for _, test := range []struct{ typeFrom, fixed, messageType, handler string }{
		{"", "ship", "Placed", "ship"},
		{".subject", "", "Placed", "Placed"},
		{NoType, "ship", "", "ship"},
		{".body.kind", "", "orders/paid", "orders.paid"},
		{`.properties["rbs2-msg-type"] | split(",")[0]`, "", "Shop.Placed", "Shop.Placed"},
	} {
		o := Options{Format: FormatJSON, Consumer: "orders", TypeFrom: test.typeFrom, Type: test.fixed}
		got := inputOf(t, consumer(t, o, "ship", "Placed", "orders.paid", "Shop.Placed"), d)
		if got.ExecutionID != ClaimID("orders", test.messageType, "m1") || got.Origin.Type != test.messageType || got.Type != test.handler {
			t.Errorf("%q: got %+v from %+v", test.typeFrom, got, got.Origin)
		}
		if changed := test.messageType != "Placed"; changed != (len(former.Of(got)) > 0) || changed && former.Of(got)[0].ID != ClaimID("orders", "Placed", "m1") {
			t.Errorf("%q: former tasks %+v", test.typeFrom, former.Of(got))
		}
	}
}

func TestTypeFrom_DeadLettersAMessageWithoutAType(t *testing.T) {
	for body, want := range map[string]string{`{}`: "is missing", `{"kind":" "}`: "empty", `{"kind":["private"]}`: "type array"} {
		var log strings.Builder
		s := handle(t, consumer(t, Options{Format: FormatJSON, TypeFrom: ".body.kind", Type: "ship"}, "ship"), newDelivery(body, "", nil), &log)
		if s.Reason != message.InvalidMessage || !strings.Contains(s.Description, want) || !strings.Contains(log.String(), "-type-from") || strings.Contains(log.String(), "private") {
			t.Errorf("%s: got %+v and log %s", body, s, &log)
		}
	}
}

func TestTypeFrom_RejectsInvalidValues(t *testing.T) {
	for typeFrom, want := range map[string]string{NoType: "set -type", ".kind": "did you mean .body.kind?", "None": "-type-from None: "} {
		if _, err := NewConsumer(Options{Format: FormatJSON, Key: ".messageId", TypeFrom: typeFrom}, []string{"ship"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %q", typeFrom, err, want)
		}
	}
}

func TestHandlerName_AdviceIsAcceptedForEveryType(t *testing.T) {
	long, advised := strings.Repeat("Long.", 1000), map[string]bool{}
	for _, messageType := range []string{long[:73], long[:254], long + "A", long + "B", "Bücher/Bestellt", "Bächer/Bestellt", "注文", "///", "a\xffb"} {
		d := newDelivery(`{}`, "", nil)
		d.Subject = messageType
		s := handle(t, consumer(t, Options{Format: FormatJSON}, "other"), d, io.Discard)
		advice := regexp.MustCompile(`handler named ([^\s,]+)`).FindStringSubmatch(s.Description)
		if advice == nil || message.CheckHandlerName(advice[1]) != nil || advised[advice[1]] {
			t.Fatalf("%.80q: %s", messageType, s.Description)
		}
		advised[advice[1]] = true
		if got := inputOf(t, consumer(t, Options{Format: FormatJSON}, "other", advice[1]), d); got.Type != advice[1] {
			t.Errorf("%.80q went to %s, want %s", messageType, got.Type, advice[1])
		}
	}
}

func TestRoute_MatchesTheClassOfAnyNamespace(t *testing.T) {
	for _, namespace := range []string{"Bücher", strings.Repeat("Long", 100)} {
		d := newDelivery(order, "", properties{nServiceBusTypes: namespace + ".Placed"})
		if got := inputOf(t, consumer(t, Options{Format: FormatNServiceBus}, "Placed"), d); got.Type != "Placed" {
			t.Errorf("%s went to %s", namespace, got.Type)
		}
	}
}

func TestDecode_WarnsOnceOfUniqueTypes(t *testing.T) {
	for _, test := range []struct {
		name, typeFrom     string
		subject            func(n int) string
		messages, warnings int
	}{
		{"counter", "", strconv.Itoa, 1000, 1},
		{"many kinds", "", func(n int) string { return strconv.Itoa(n % 40) }, 1000, 0},
		{"a new kind now and then", "", func(n int) string { return strconv.Itoa(n / 10) }, 1000, 0},
		{"ignored", NoType, strconv.Itoa, 1000, 0},
	} {
		var log strings.Builder
		c := consumer(t, Options{Format: FormatJSON, Type: "ship", TypeFrom: test.typeFrom}, "ship")
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		for n := range test.messages {
			d := newDelivery(`{}`, "", nil)
			d.Subject, d.OriginalID = test.subject(n), "message-1"
			inputOf(t, c, d)
		}
		if got := strings.Count(log.String(), "look unique"); got != test.warnings || len(c.types.seen) > typeSample {
			t.Errorf("%s: %d warnings and %d stored types, want %d warnings", test.name, got, len(c.types.seen), test.warnings)
		}
		if got := strings.Count(log.String(), "taskctl accept"); got != test.warnings {
			t.Errorf("%s: %d warnings name taskctl accept, want %d", test.name, got, test.warnings)
		}
	}
}

func TestKey_FallsBackToTheProducersMessageID(t *testing.T) {
	for _, test := range []struct {
		format, body string
		headers      properties
	}{
		{FormatNServiceBus, order, nil},
		{FormatMassTransit, `{"messageId":null,"message":{}}`, nil},
		{FormatMassTransit, order, properties{"MT-MessageType": "Placed", "MessageId": " "}},
	} {
		c, retry := consumer(t, Options{Format: test.format, Type: "ship"}, "ship"), newDelivery(test.body, "", test.headers)
		if got := inputOf(t, c, retry); got.Origin.Key != retry.OriginalID {
			t.Errorf("%s %s has key %q", test.format, test.body, got.Origin.Key)
		}
		retry.OriginalID = ""
		if s := handle(t, c, retry, io.Discard); !strings.Contains(s.Description, "MessageId is missing") {
			t.Errorf("%s without any id: %+v", test.format, s)
		}
	}
}
