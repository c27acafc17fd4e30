package outbox_test

import (
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/emulator/control"
	"oneeffect/outbox"
	"oneeffect/test/fixture"
)

func fullMessage() *azservicebus.Message {
	return &azservicebus.Message{
		Body: []byte("{\"total\": 10.50}\x00\xff"), ContentType: new("application/json"), CorrelationID: new("correlation"),
		MessageID: new(`order/1?"ü"#`), PartitionKey: new("session"), SessionID: new("session"), ReplyTo: new("replies"),
		ReplyToSessionID: new(""), Subject: new("Zoë"), To: new("to"), TimeToLive: new(49*24*time.Hour + time.Millisecond),
		ScheduledEnqueueTime: new(time.Now().Add(time.Hour + time.Millisecond)),
		ApplicationProperties: map[string]any{
			"nil": nil, "bool": true, "string": "1.0", "empty": "", "bytes": []byte{0, 255}, "no bytes": []byte{}, "pointer": new(int16(7)),
			"int": 1, "int8": int8(-1), "int16": int16(1), "int32": int32(1), "int64": int64(math.MinInt64 + 1),
			"uint": uint(1), "uint8": uint8(1), "uint16": uint16(1), "uint32": uint32(1), "uint64": uint64(math.MaxUint64),
			"float32": float32(0.1), "float64": 1.0, "infinity": math.Inf(-1), "uuid": amqp.UUID{1, 2},
			"time": time.Date(2031, 1, 2, 3, 4, 5, 678_900_000, time.FixedZone("", 3600)), "zero time": time.Time{},
			"before 1970": time.Date(1969, 1, 1, 0, 0, 0, 1_500_000, time.UTC), "last time": time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		},
	}
}

func TestSend_RelayedMessageEqualsADirectOne(t *testing.T) {
	run(t, func(w *world) {
		fields := reflect.ValueOf(*fullMessage())
		for field, value := range fields.Fields() {
			if value.IsZero() {
				t.Errorf("the test does not cover %s", field.Name)
			}
		}
		sender, err := w.ServiceBusSDK("direct").NewSender("invoices", nil)
		w.Must(err)
		for i, m := range []*azservicebus.Message{fullMessage(), {MessageID: new("empty")}} {
			w.Must(sender.SendMessage(w.ctx, m, nil))
			b := w.box.NewBatch(customer)
			b.Send("orders", m)
			clear(m.Body) // the batch has its own copy
			clear(m.ApplicationProperties)
			w.fault("cosmos", "batch", control.Rule{When: "after", Do: "drop", Times: 1})
			w.expectError(b.Commit(w.ctx), outbox.ErrOutcomeUnknown)
			stop := w.Go(w.box.Run)
			time.Sleep(time.Minute)
			stop()

			got, want := w.peek("orders")[i].RawAMQPMessage, w.peek("invoices")[i].RawAMQPMessage
			for _, m := range []*azservicebus.AMQPAnnotatedMessage{got, want} { // ignore the times that the broker sets
				delete(m.MessageAnnotations, "x-opt-enqueued-time")
				m.Properties.CreationTime, m.Properties.AbsoluteExpiryTime = nil, nil
			}
			for _, section := range [][2]any{
				{got.Header, want.Header}, {got.Properties, want.Properties}, {got.MessageAnnotations, want.MessageAnnotations},
				{got.ApplicationProperties, want.ApplicationProperties}, {got.Body, want.Body},
			} {
				if !reflect.DeepEqual(section[0], section[1]) {
					t.Errorf("relayed %#v\ndirect %#v", section[0], section[1])
				}
			}
		}
	})
}

func TestSend_GeneratesAnIDForEachUseOfAMessage(t *testing.T) {
	run(t, func(w *world) {
		b, m := w.box.NewBatch(customer), &azservicebus.Message{}
		b.Send("orders", m)
		b.Send("orders", m)
		w.Must(b.Commit(w.ctx))
		w.expect("orders", 2, 0)
	})
}

func TestSend_LargerLimitOnPremium(t *testing.T) {
	o := withQueues("orders")
	o.ServiceBus.MessagingSKU, o.ServiceBus.Namespace.Queues[0].MaxMessage = "Premium", 1<<20
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		w := newWorld(t, f, azcosmos.ContainerProperties{})
		b := w.open("shop", outbox.Options{MaxMessageSize: 1 << 20}).NewBatch(customer)
		b.Send("orders", &azservicebus.Message{Body: make([]byte, 1000<<10)})
		w.Must(b.Commit(w.ctx))
		w.expect("orders", 1, 0)
	})
}
