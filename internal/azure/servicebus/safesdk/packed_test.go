package safesdk

import (
	"errors"
	"reflect"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/test/fixture"
)

func TestPacked_FallsBackIfGoAMQPChanges(t *testing.T) {
	decimal := amqpvalue.StandIn([]byte("\x94\x0c\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x32\x96")) // the .NET decimal 129.50m
	symbol := amqpvalue.StandIn(amqpvalue.Variable(amqpvalue.Symbol8, []byte("xxx")))
	type otherBuffer struct{}
	wantErr(t, verbatim[otherBuffer]{amqpvalue.True}.Marshal(otherBuffer{}), errors.ErrUnsupported)
	for name, wrap := range map[string]func(amqpvalue.Value) any{
		"it rejects the value": func(v amqpvalue.Value) any { return verbatim[otherBuffer](v) },
		"it sends binary":      func(v amqpvalue.Value) any { return []byte(v) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *fixture.Fixture, client *Client) {
				want := map[string]any{"prices": []any{decimal, nil}, "unit": symbol}
				s, err := client.NewSender("tasks", nil)
				w.Must(err)
				w.Must(s.SendAMQPAnnotatedMessage(t.Context(), &azservicebus.AMQPAnnotatedMessage{Body: azservicebus.AMQPAnnotatedMessageBody{Value: packer(wrap)(want)}}, nil))
				r, err := client.NewReceiver("tasks", nil)
				w.Must(err)
				arrived, err := r.PeekMessages(t.Context(), 1, nil)
				w.Must(err)
				if got := arrived[0].RawAMQPMessage.Body.Value; !reflect.DeepEqual(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		})
	}
}
