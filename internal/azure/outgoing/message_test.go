package outgoing

import (
	"bytes"
	"encoding/json/v2"
	"math"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

func TestEncode_AcceptsOnlyQueueAndTopicNames(t *testing.T) {
	for valid, names := range map[bool][]string{
		true:  {"q", "Orders.v2_eu-1", "shop/orders", "billing/subscriptions", "subscriptions/new", strings.Repeat("q", 260)},
		false: {"", "t/subscriptions/x", "t/Subscriptions/x", "q/$DeadLetterQueue", "$cbs", "a b", "/q", "q/", "q-", "q\n", "küche", "sb://host/q", strings.Repeat("q", 261)},
	} {
		for _, name := range names {
			if _, err := Encode(name, &azservicebus.Message{}); (err == nil) != valid {
				t.Errorf("%q: got %v, want valid: %t", name, err, valid)
			}
		}
	}
}

func FuzzEntry_PreservesItsMessage(f *testing.F) {
	f.Add("key", "subject", []byte("body"), uint64(math.MaxUint64))
	f.Add("", "\x00\"<ü", []byte{}, math.Float64bits(math.NaN()))
	f.Fuzz(func(t *testing.T, key, text string, body []byte, bits uint64) {
		m, err := Encode("orders", &azservicebus.Message{
			Subject: &text, Body: body, ApplicationProperties: map[string]any{"n": bits, "x": math.Float64frombits(bits), "s": text},
		})
		if err != nil {
			t.Skip()
		}
		document, err := Entry{Pending: Pending{Message: m, PartitionKey: key}}.Document("/a/b")
		if err != nil {
			t.Skip()
		}
		var stored struct {
			Entry
			A map[string]string `json:"a"`
		}
		if err := json.Unmarshal(document, &stored); err != nil || stored.A["b"] != key || stored.PartitionKey != key || !IsEntry(document) {
			t.Fatalf("%s: %v", document, err)
		}
		got, err := stored.Decode()
		if err != nil {
			t.Fatal(err)
		}
		p := got.ApplicationProperties
		if *got.Subject != text || !bytes.Equal(got.Body, body) || p["n"] != bits || math.Float64bits(p["x"].(float64)) != bits || p["s"] != text {
			t.Errorf("decoded %+v", got)
		}
	})
}
