package servicebus

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/door"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/test/fixture"
)

var (
	decimalStandIn = amqpvalue.StandIn([]byte("\x94\x0c\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x32\x96")) // the .NET decimal 129.50m
	charStandIn    = amqpvalue.StandIn([]byte("\x73\x00\x00\x00\xdf"))
)

// unusual returns a message with a body of the given size, and with AMQP values that go-amqp cannot decode. They are
// written as stand-in strings, which amqpfilter converts to the real values during the send.
func unusual(id string, size int) *azservicebus.AMQPAnnotatedMessage {
	return &azservicebus.AMQPAnnotatedMessage{
		Properties:            &azservicebus.AMQPAnnotatedMessageProperties{MessageID: id},
		ApplicationProperties: map[string]any{"total": decimalStandIn},
		Body:                  azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{bytes.Repeat([]byte("x"), size)}},
		Footer:                map[any]any{"grades": []any{charStandIn}},
	}
}

func (w *world) sendRaw(queue string, m *azservicebus.AMQPAnnotatedMessage) {
	w.t.Helper()
	s, err := w.client.sdk.NewSender(queue, nil)
	w.Must(err)
	w.Must(s.SendAMQPAnnotatedMessage(w.t.Context(), m, nil))
}

// wantRealDecimal checks that the first message of a queue is one that the SDK alone cannot decode.
func (w *world) wantRealDecimal(queue string) {
	w.t.Helper()
	r, err := w.ServiceBusSDK("unfiltered").NewReceiverForQueue(queue, nil)
	w.Must(err)
	if _, err := r.PeekMessages(w.t.Context(), 1, nil); err == nil || !strings.Contains(err.Error(), "decimal128 not implemented") {
		w.t.Errorf("a peek without the filter returns %v, want an error about the decimal", err)
	}
}

func TestFilter_UnusualMessageHarmsNoOther(t *testing.T) {
	wrongTypes := unusual("3", 1) // without the filter, a numeric DeadLetterReason makes the SDK panic
	wrongTypes.ApplicationProperties["DeadLetterReason"] = int32(1)
	// With their stand-ins, these no longer fit in the frames in which they arrive.
	growing, growingLarge := unusual("3", 60_000), unusual("3", 190_000)
	growing.Footer["grades"] = slices.Repeat([]any{charStandIn}, 500)
	growingLarge.Footer["grades"] = slices.Repeat([]any{charStandIn}, 1500)
	for name, odd := range map[string]*azservicebus.AMQPAnnotatedMessage{
		"one frame": unusual("3", 1), "several frames": unusual("3", 200_000), "wrong types": wrongTypes,
		"outgrows one frame": growing, "outgrows several frames": growingLarge,
	} {
		for _, queue := range []string{"orders", "ordered"} {
			t.Run(name+" in "+queue, func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					for i := range 8 {
						m := unusual(strconv.Itoa(i), 1)
						if m.ApplicationProperties, m.Footer = nil, nil; i == 3 {
							m = odd
						}
						m.Properties.GroupID = new("customer")
						w.sendRaw(queue, m)
					}
					deliveries := make(chan delivery.Delivery, 8)
					defer w.run(Receiver{Client: w.client, Queue: queue, Sessions: true, Slots: 8, LockDuration: time.Minute}, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
						deliveries <- d
						return delivery.Done()
					})()
					for range 8 {
						d := <-deliveries
						if d.Count != 1 || d.MessageID == "3" && (d.Properties["total"] != amqpvalue.Decimal("129.50") || !bytes.Equal(d.Body, odd.Body.Data[0])) {
							t.Errorf("delivery %d of message %s has %v and %d bytes", d.Count, d.MessageID, d.Properties, len(d.Body))
						}
					}
				})
			})
		}
	}
}

func TestFilter_RetryAndReplayKeepTheValues(t *testing.T) {
	for _, size := range []int{1, 200_000} {
		inBubble(t, func(t *testing.T, w *world) {
			sent := unusual("1", size)
			w.sendRaw("tasks", sent)
			retried := false
			stop := w.run(w.receiver(), func(context.Context, delivery.Delivery) delivery.Settlement {
				if retried = !retried; retried {
					return delivery.RetryAfter(time.Minute)
				}
				return delivery.Reject("Rejected", "")
			})
			time.Sleep(2 * time.Minute)
			stop()

			dead, err := w.client.DeadLetters("tasks").Browse(t.Context(), 0, 10)
			if err != nil || len(dead) != 1 || dead[0].MessageID == "1" || dead[0].Properties["total"] != amqpvalue.Decimal("129.50") {
				t.Fatalf("the dead letters are %.300v, %v; want the retry", dead, err)
			}
			// Resubmit on a new connection, to show that a connection can send a decimal that it never received.
			other, err := w.dial("taskctl").Sender("orders")
			w.Must(err)
			w.Must(other.Resubmit(t.Context(), dead[0]))
			_, err = w.client.DeadLetters("tasks").Remove(t.Context(), []delivery.Ref{dead[0].Ref()})
			w.Must(err)

			w.wantRealDecimal("orders")
			r, err := w.client.sdk.NewReceiver("orders", nil)
			w.Must(err)
			replayed, err := r.PeekMessages(t.Context(), 1, nil)
			w.Must(err)
			got := replayed[0].RawAMQPMessage
			if got.ApplicationProperties["total"] != decimalStandIn || !reflect.DeepEqual(got.Footer, sent.Footer) || !reflect.DeepEqual(got.Body, sent.Body) {
				t.Errorf("the replay has %q, the footer %q and %d bytes", got.ApplicationProperties, got.Footer, len(replayed[0].Body))
			}
		})
	}
}

func TestFilter_CoversBatchesSchedulingAndDeferral(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		ctx := t.Context()
		o := Options{ConnectionString: connectionString, NewConn: w.connect}
		sdk, err := o.connect(o.OpenConn)
		w.Must(err)
		w.CloseClient(sdk)
		sender, err := sdk.NewSender("orders", nil)
		w.Must(err)
		batch, err := sender.NewMessageBatch(ctx, nil)
		w.Must(err)
		w.Must(errors.Join(batch.AddAMQPAnnotatedMessage(unusual("1", 1), nil), batch.AddAMQPAnnotatedMessage(unusual("2", 1), nil)))
		w.Must(sender.SendMessageBatch(ctx, batch, nil))
		_, err = sender.ScheduleAMQPAnnotatedMessages(ctx, []*azservicebus.AMQPAnnotatedMessage{unusual("3", 1)}, time.Now().Add(time.Second), nil)
		w.Must(err)

		receiver, err := sdk.NewReceiverForQueue("orders", nil)
		w.Must(err)
		for range 3 {
			received, err := receiver.ReceiveMessages(ctx, 1, nil)
			w.Must(err)
			w.Must(receiver.DeferMessage(ctx, received[0], nil))
			deferred, err := receiver.ReceiveDeferredMessages(ctx, []int64{*received[0].SequenceNumber}, nil)
			w.Must(err)
			// The SDK cannot decode an AMQP decimal, so our connection replaces it with the string decimalStandIn. Receiving
			// exactly that string proves that the broker stored a decimal, because a stored string would arrive escaped.
			if got := deferred[0].ApplicationProperties["total"]; got != decimalStandIn {
				t.Errorf("message %s has %q, want %q", deferred[0].MessageID, got, decimalStandIn)
			}
		}
	})
}

// replacingConn replaces old with new in the bytes that it reads. That produces malformed messages, which no client
// could make the emulator send.
type replacingConn struct {
	net.Conn
	old, new string
}

func (c replacingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return copy(p, bytes.ReplaceAll(p[:n], []byte(c.old), []byte(c.new))), err
}

func TestFilter_DeadLettersOnlyTheUndecodableMessage(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.wrap = func(c net.Conn) net.Conn { return replacingConn{c, "\xa0\x03xxx", "\xa1\x03xxx"} } // Make the message undecodable, by turning the binary value of its data section into a string.
		for size := 1; size <= 5; size++ {
			w.sendRaw("tasks", unusual(strconv.Itoa(size), size))
		}
		handled := map[string]int{}
		r := w.receiver()
		r.Attachment = new(Attachment)
		defer w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			handled[d.MessageID] = d.Count
			return delivery.Done()
		})()
		w.settled("5")
		if want := map[string]int{"1": 1, "2": 1, "4": 1, "5": 1}; !maps.Equal(handled, want) {
			t.Errorf("the delivery counts are %v, want %v", handled, want)
		}
		w.Must(r.Attachment.Check(t.Context()))
		w.logged("message=3", "cannot be decoded", "amqp:data:binary")
		dead, err := w.client.DeadLetters("tasks").Browse(t.Context(), 0, 10)
		if err != nil || !slices.Equal(idsOf(dead), []string{"3"}) || dead[0].Reason != message.InvalidMessage {
			t.Fatalf("the dead letters are %v, %v", dead, err)
		}
		wantErr(t, w.sender("tasks").Resubmit(t.Context(), dead[0]), delivery.ErrUndecodable)
	})
}

func TestOpenConn_FiltersTCP(t *testing.T) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t), NoDatabase: true})
	client, err := Dial(Options{ConnectionString: f.ListenServiceBus()})
	f.Must(err)
	f.CloseClient(client)
	(&world{Fixture: f, t: t, client: client}).sendRaw("tasks", unusual("1", 200_000))
	r, err := client.sdk.NewReceiver("tasks", nil)
	f.Must(err)
	got, err := r.PeekMessages(t.Context(), 1, nil)
	if err != nil || len(got) != 1 || got[0].ApplicationProperties["total"] != decimalStandIn {
		t.Errorf("peeked %d messages, %v; want one with the decimal", len(got), err)
	}
}

func TestOpenConn_CarriesAMQPOverWebSockets(t *testing.T) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t), NoDatabase: true})
	onlyWebSockets := http.NewServeMux()
	onlyWebSockets.Handle("/$servicebus/websocket", door.WebSocket(func(ctx context.Context, c net.Conn) { _ = f.ServiceBus.ServeConn(ctx, c) }))
	address := strings.TrimPrefix(f.ListenHTTP(onlyWebSockets), "http://")
	client, err := Dial(Options{ConnectionString: embedded.ConnectionString(address), WebSockets: true})
	f.Must(err)
	(&world{Fixture: f, t: t, client: client}).sendRaw("tasks", unusual("1", 200_000))
	r, err := client.sdk.NewReceiver("tasks", nil)
	f.Must(err)
	got, err := r.ReceiveMessages(t.Context(), 1, nil)
	if err != nil || len(got) != 1 || len(got[0].Body) != 200_000 || got[0].ApplicationProperties["total"] != decimalStandIn {
		t.Errorf("received %d messages, %v; want the whole one with the decimal", len(got), err)
	}
	f.Must(client.Close(t.Context()))
}

func TestOpenConn_HonoursTransportType(t *testing.T) {
	var upgrades atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { upgrades.Add(1) }))
	defer server.Close()
	address := server.Listener.Addr().String()
	for setting, want := range map[string]int32{
		"TransportType=AmqpWebSockets": 1, " transporttype = amqpwebsockets ;": 1,
		"": 0, "TransportType=Amqp": 0, "TransportType=AmqpTcp": 0, "EntityPath=TransportType=AmqpWebSockets": 0,
	} {
		o := Options{ConnectionString: embedded.ConnectionString(address) + ";" + setting}
		if conn, err := o.OpenConn(t.Context(), azservicebus.NewWebSocketConnArgs{Host: "wss://" + address}); err == nil {
			conn.Close()
		}
		if got := upgrades.Swap(0); got != want {
			t.Errorf("%q: %d WebSocket requests, want %d", setting, got, want)
		}
	}
}

func TestOpenConn_VerifiesTheCertificateUnlessItIsAnEmulator(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	args := azservicebus.NewWebSocketConnArgs{Host: "wss://" + server.Listener.Addr().String() + "/$servicebus/websocket"}
	for connection, secure := range map[string]bool{
		"": true, "UseDevelopmentEmulator=false": true, "SharedAccessKey=UseDevelopmentEmulator=true": true, "a=b;usedevelopmentemulator=True;": false,
	} {
		conn, err := Options{ConnectionString: connection}.OpenConn(t.Context(), args)
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted != secure || !secure && err != nil {
			t.Errorf("%q: the error is %v", connection, err)
		}
		if err == nil {
			conn.Close()
		}
		_, err = Options{ConnectionString: connection, WebSockets: true}.OpenConn(t.Context(), args)
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted != secure {
			t.Errorf("%q over WebSockets: the error is %v", connection, err)
		}
	}
}
