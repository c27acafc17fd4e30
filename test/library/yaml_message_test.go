package library_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
	"oneeffect/oneeffecttest"
)

func TestYAML_ReadsTheMessageAfterRetriesAndPolls(t *testing.T) {
	config := existingQueue
	config.HandlersYAML = []byte(`
- type: t
  steps:
    - {name: skipped, when: '.subject != "Placed"', request: {url: "https://api.example/200"}, idempotency: {honoured: true}}
    - name: charge
      when: .properties.amount > 4
      request: {url: "https://api.example/429,202/{{ .messageId }}", json: .properties}
      idempotency: {honoured: true}
      poll: {url: "https://api.example/503,200/{{ .subject }}", done: '.status == 200 and .subject == "Placed"', failed: .status == 422}
      compensate: {request: {url: "https://api.example/204", json: .subject}, idempotency: {honoured: true}}
    - {name: ship, request: {url: "https://api.example/400", text: "{{ .correlationId }}"}, idempotency: {honoured: false}}
`)
	oneeffecttest.Run(t, oneeffecttest.Options{Config: config, Downstream: scripted()}, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(oneeffecttest.Message{Body: "7", MessageID: "m1", CorrelationID: "c1", Subject: "Placed", Properties: map[string]any{"amount": int32(5)}})
		sys.Drain()
		var seen trail
		for _, call := range sys.Calls() {
			seen.add("%s %s", call.URL.Path, call.Body)
		}
		const charge, poll = `/429,202/m1 {"amount":5}`, "/503,200/Placed"
		seen.want(t, charge, charge, poll, poll, "/400 c1", `/204 "Placed"`)
	})
}

func TestYAML_OutageSparesAMessageThatSkipsItsStep(t *testing.T) {
	config := existingQueue
	config.HandlersYAML = []byte(`
- type: t
  steps:
    - {name: down, when: .properties.digital | not, request: {url: "https://api.example/down"}, idempotency: {honoured: true}}
    - {name: up, request: {url: "https://api.example/up"}, idempotency: {honoured: true}}
`)
	var seen trail
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/down" {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else {
			seen.add("up")
		}
	})
	oneeffecttest.Run(t, oneeffecttest.Options{Config: config, Downstream: api}, func(t *testing.T, sys *oneeffecttest.System) {
		for n := range 6 {
			sys.Send(oneeffecttest.Message{Body: fmt.Sprint(n)})
		}
		sys.Advance(300 * time.Millisecond) // the breaker opens, and no trial is due for a second
		sys.Send(oneeffecttest.Message{Body: "7", Properties: map[string]any{"digital": true}})
		sys.Advance(300 * time.Millisecond)
		seen.want(t, "up")
	})
}

func TestYAML_ReadsTheMessageAfterAReplay(t *testing.T) {
	t.Parallel()
	var seen trail
	respond := scripted()
	d := openTourDesk(t, func(c *oneeffect.Config) {
		c.HandlersYAML = []byte(`[{type: t, request: {url: "https://api.example/400,200", json: "[.subject, .messageId, .properties]"}, idempotency: {honoured: true}}]`)
		c.HTTPTransport = oneeffecttest.HTTPClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			seen.add("%s", body)
			respond(w, r)
		})).Transport
	})
	sender, err := d.ServiceBusSDK("shop").NewSender(tourQueue, nil)
	d.Must(err)
	d.Must(sender.SendMessage(d.Context(), &azservicebus.Message{
		MessageID: new("m1"), CorrelationID: new("ada"), Subject: new("t"), Body: []byte("{}"), ApplicationProperties: map[string]any{"tenant": "acme"},
	}, nil))
	id := decoder.ClaimID(tourQueue, "t", "ada")
	d.awaitLetters(id)
	d.expect("dead-letters replay ada --reason=fixed", command.ExitOK, "replayed")
	d.await(id, claim.StatusCompleted)
	const want = `["t","m1",{"tenant":"acme"}]`
	seen.want(t, want, want)
}
