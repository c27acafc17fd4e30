package cli

import (
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

// inherit lets another consumer dead-letter an order of the queue "shop" for each key.
func (s *system) inherit(keys ...string) {
	sdk := s.ServiceBusSDK("old consumer")
	sender, err := sdk.NewSender("shop", nil)
	s.Must(err)
	receiver, err := sdk.NewReceiverForQueue("shop", nil)
	s.Must(err)
	for _, key := range keys {
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{Subject: new("ship"), Body: []byte(`{"id":"` + key + `"}`)}, nil))
		received, err := receiver.ReceiveMessages(s.Context(), 1, nil)
		s.Must(err)
		s.Must(receiver.DeadLetterMessage(s.Context(), received[0], &azservicebus.DeadLetterOptions{Reason: new(message.InvalidMessage)}))
	}
}

func TestInherited_AdviceSettlesThem(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"ours"}`)
	s.inherit("o2", "o3", "o4")
	const list, show = "dead-letters list --queue=shop", "dead-letters show --queue=shop "
	s.expectOnly(t, list+" -o json", command.ExitOK, `"inherited": true`)
	s.expectOnly(t, "dead-letters replay o2 --queue=shop --reason=r", command.ExitFailed, "#2 & --assert-not-applied")
	s.expectOnly(t, advised(t, s, show+"o2", "--assert-not-applied"), command.ExitOK, "#2 & replayed")
	s.expectOnly(t, advised(t, s, show+"o3", "mark-done"), command.ExitOK, "marked & 1")
	s.expectOnly(t, list, command.ExitOK, "o3 & already done")
	s.expectOnly(t, advised(t, s, list, "--assert-not-applied"), command.ExitOK, "#4 & replayed | skipped 1", "ours", "o3")
}
