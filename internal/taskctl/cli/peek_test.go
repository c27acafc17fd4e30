package cli

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
)

// sendOrders sends messages without a Subject to the queue "orders".
func (s *system) sendOrders(bodies ...string) *azservicebus.Sender {
	sender, err := s.ServiceBusSDK("shop").NewSender("orders", nil)
	s.Must(err)
	for _, body := range bodies {
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(rand.Text()), Body: []byte(body)}, nil))
	}
	return sender
}

func TestPeek_CountsWithoutReceivingOrCosmosDB(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	const first = `{"type":"ship","id":1}`
	sender := s.sendOrders(`{"type":"bill","id":1}`, first, `{"id":1, "type":"ship"}`, `{"type":"ship","id":1,"n":2}`, `{"type":"ship"}`, `<order/>`)
	for name, value := range map[string]string{delivery.PropertyOriginalID: "m1", delivery.PropertyChild: claim.ChildKey(decoder.ClaimID("orders", "ship", "1"), 1, "a")} {
		s.Must(sender.SendMessage(t.Context(), &azservicebus.Message{
			Subject: new("ship"), Body: []byte(first), ApplicationProperties: map[string]any{name: value}, ScheduledEnqueueTime: new(time.Now().Add(time.Hour)),
		}, nil))
	}
	old, err := s.ServiceBusSDK("old").NewReceiverForQueue("orders", nil)
	s.Must(err)
	for _, settle := range []func(*azservicebus.ReceivedMessage) error{
		func(m *azservicebus.ReceivedMessage) error { return old.DeferMessage(t.Context(), m, nil) },
		func(m *azservicebus.ReceivedMessage) error { return old.AbandonMessage(t.Context(), m, nil) },
	} {
		received, err := old.ReceiveMessages(t.Context(), 1, nil)
		s.Must(err)
		s.Must(settle(received[0]))
	}
	runCases(t, s.env[:1], []commandCase{
		{"peek" + readOrders, command.ExitOK, "messages & 8 | 1 bill & 5 ship | invalid & .body.id | bill & deferred"},
		{"peek -o json --limit=8" + readOrders, command.ExitOK, `"messages": 8 | "ship": 5 | "invalid": 2 | "duplicates": 1 | "conflicts": 1 | "redelivered": 2 | "copies": 2 | "more": false`},
		{"peek -o json --limit=2" + readOrders + " --type-from=none", command.ExitOK, `"messages": 2 | "conflicts": 1 | "more": true`},
		{"peek --topic=sales --subscription=billing --format=cloudevents", command.ExitOK, "messages & 0"},
		{"peek" + readOrders + " --key=.orderId", command.ExitUsage, "--key & .body"},
		{"peek --queue=orders", command.ExitUsage, "--format"},
		{"peek" + readOrders + " --queue=order", command.ExitFailed, `"order" | --queue`},
		{"peek" + readOrders + " --queue=ordered", command.ExitFailed, "sessions"},
		{"peek" + readOrders + " --queue=moved", command.ExitFailed, "forwards & --queue"},
	})
}

func TestPeek_CountsKeysWithANullPart(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.sendOrders(`{"account":"A","id":"1"}`, `{"account":"A","id":null}`, `{"account":"A","id":null}`, `{"account":"B"}`, `<order/>`)
	const peek = "peek --queue=orders --format=json --key=.body.account+.body.id"
	runCases(t, s.env[:1], []commandCase{
		{peek, command.ExitOK, "null keys & 3 & -strict-key=false | invalid & .body.id"},
		{peek + " --strict-key=false", command.ExitOK, "null keys & 3 | duplicate & .body.id"},
		{peek + " -o json", command.ExitOK, `"nullKeys": 3 | "invalid": 4 | "duplicates": 0`},
		{peek + " -o json --strict-key=false", command.ExitOK, `"nullKeys": 3 | "invalid": 1 | "duplicates": 1`},
		{peek + " -o json --strict-key", command.ExitOK, `"nullKeys": 3 | "invalid": 4 | "duplicates": 0`},
		{peek + ` -o json --key=.body.account+(.body.id//"")`, command.ExitOK, `"nullKeys": 0 | "duplicates": 1`},
	})
}
