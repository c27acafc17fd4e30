package library_test

import (
	"net/http"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
	"oneeffect/oneeffecttest"
)

// A resend that continues a task does not change the MessageId that its handler reads (claim/C40).
func TestMessageID_SurvivesAResend(t *testing.T) {
	const request = `request: {url: "https://api.example/400,200", headers: {Idempotency-Key: "{{ .messageId }}"}}, idempotency: {honoured: true, scheme: natural}`
	for name, handlers := range map[string]string{
		"one call":  `[{type: t, ` + request + `}]`,
		"condition": `[{type: t, steps: [{name: charge, when: '.messageId == "original"', ` + request + `}]}]`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var keys trail
			respond := scripted()
			d := openTourDesk(t, func(c *oneeffect.Config) {
				c.HandlersYAML = []byte(handlers)
				c.HTTPTransport = oneeffecttest.HTTPClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					keys.add("%s", r.Header.Get("Idempotency-Key"))
					respond(w, r)
				})).Transport
			})
			sender, err := d.ServiceBusSDK("shop").NewSender(tourQueue, nil)
			d.Must(err)
			id := decoder.ClaimID(tourQueue, "t", "ada")
			send := func(messageID string) {
				d.Must(sender.SendMessage(d.Context(), &azservicebus.Message{MessageID: &messageID, CorrelationID: new("ada"), Subject: new("t"), Body: []byte("{}")}, nil))
				d.awaitLetters(id)
			}
			send("original")
			d.expect("dead-letters discard ada --reason=lost", command.ExitOK, "discarded")
			send("resend")
			d.expect("dead-letters replay ada --reason=fixed", command.ExitOK, "replayed")
			d.await(id, claim.StatusCompleted)
			keys.want(t, "original", "original")
		})
	}
}
