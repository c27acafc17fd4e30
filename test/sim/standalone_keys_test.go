package sim

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect"
	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture"
)

func TestTypeFrom_AdoptionRepeatsNoEffect(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		send := func(subject, key string) { w.produce(ordersQueue, foreign(decoder.FormatJSON, subject, key)) }
		_, stop := w.standaloneWorker("worker-1", ordersQueue, "-type=customer.create")
		send("1", "done")
		w.drain(ordersQueue)
		w.failCalls(400, 1)
		send("2", "dead")
		w.drain(ordersQueue)
		w.throttleCall()
		send("3", "waiting")
		time.Sleep(time.Minute)
		stop()

		w.standaloneWorker("worker-2", ordersQueue, "-type=customer.create", "-type-from=none")
		w.resubmit(ordersQueue, w.wantDead("orders", deadletter.Safe)[0], deadletter.ReplayOptions{})
		send("1", "done")
		send("4", "new")
		send("5", "new")
		w.drain(ordersQueue)
		for key, messageType := range map[string]string{"done": "1", "dead": "2", "waiting": "3", "new": ""} {
			if c := w.claim(decoder.ClaimID("orders", messageType, key)); c.Status != claim.StatusCompleted {
				t.Errorf("%s is %s", key, c.Status)
			}
		}
		w.wantLedger("/customers", 6, 4) // six calls had four effects: one call was rejected, and one throttled
	})
}

// A task fails. Then -type-from is set, which gives the task a new claim id, and a resent message completes it under
// that id. Replaying the earlier dead letters must not continue the old claim (worker/W8).
func TestTypeFrom_CorrectionRepeatsNoTaskThatAResendHasCompleted(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		_, stop := w.standaloneWorker("worker-1", ordersQueue, "-type=customer.create")
		rejected := w.rejectedOrder(ordersQueue, foreign(decoder.FormatJSON, "1", "7"))
		corrected := foreign(decoder.FormatJSON, "1", "7")
		corrected.Body = edited(rejected)
		w.produce(ordersQueue, corrected)
		conflict := w.newestDead(ordersQueue)
		stop()

		w.standaloneWorker("worker-2", ordersQueue, "-type=customer.create", "-type-from=none")
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "2", "7"))
		w.drain(ordersQueue)
		w.resubmit(ordersQueue, rejected, deadletter.ReplayOptions{Body: edited(rejected)})
		w.resubmit(ordersQueue, conflict, deadletter.ReplayOptions{NewKey: true})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 2, 1)
	})
}

// A task has a repaired claim under its present id, and an unused one under its former id, which a stopped worker's
// late request has created. A duplicate with the old payload must not run under the former id (worker/W8).
func TestTypeFrom_UnusedFormerClaimRunsNoReplacedPayload(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue, "-type=customer.create", "-type-from=none")
		rejected := w.rejectedOrder(ordersQueue, foreign(decoder.FormatJSON, "1", "7"))
		id := decoder.ClaimID("orders", "1", "7")
		late, _, _ := claim.Acquire(nil, 0, claim.Request{
			Identity: claim.Identity{ID: id, Fingerprint: rejected.Claim.Fingerprint, Origin: &claim.Origin{Consumer: "orders", Type: "1", Key: "7"}},
			Replay:   claim.Replay{Run: 1}, Handler: claim.Handler{Plan: rejected.Claim.Plan}, NotAfter: time.Now().Add(time.Hour), Now: time.Now,
		}, "stopped/1/1", claim.Policy{Lease: time.Second, MaxStarts: 8, Retention: time.Hour})
		_, err := w.db.Claims().Record(id).Create(t.Context(), late)
		w.Must(err)
		w.resubmit(ordersQueue, rejected, deadletter.ReplayOptions{Body: edited(rejected)})
		w.drain(ordersQueue)
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "1", "7"))
		w.drain(ordersQueue)
		w.wantLedger("/customers", 2, 1)
	})
}

func TestTypeFrom_AdoptionRepeatsNoProjection(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		book := func(subject string, p posting) {
			m := p.message()
			m.Subject = &subject
			w.produce(ordersQueue, m)
			w.drain(ordersQueue)
		}
		before := w.libraryWorker("worker-1", oneeffect.Config{})
		oneeffect.Project(before, postings, applyPosting)
		stop := w.run(before, nil)
		book("A", posting{"1", "a", 5, 0})
		stop()

		after := w.libraryWorker("worker-2", oneeffect.Config{TypeFrom: "none"})
		states := oneeffect.Project(after, postings, applyPosting)
		w.run(after, nil)
		book("A", posting{"1", "a", 5, 0})
		book("A", posting{"1", "a", 6, 0})
		book("B", posting{"2", "a", 20, 0})
		book("C", posting{"2", "a", 20, 0})
		wantBalance(t, states, 25)
		w.wantDead("orders", deadletter.PayloadConflict)
	})
}

// Every message has the Subject of one of the types, so one type's present id is the other's former id (worker/W8).
func TestTypeFrom_TakesNoClaimOfAnotherType(t *testing.T) {
	inStandaloneWorld(t, func(_ *testing.T, w *world) {
		send := func(kind, key, body string) {
			m := foreign(decoder.FormatJSON, "customer.create", key)
			m.ApplicationProperties, m.Body = map[string]any{"kind": kind}, fmt.Appendf(nil, body, key)
			w.produce(ordersQueue, m)
			w.drain(ordersQueue)
		}
		w.standaloneWorker("worker-1", ordersQueue, "-type-from=.properties.kind")
		for key, letter := range map[string]string{"same": `{"for":%q}`, "other": `{"for":%q,"pages":2}`} {
			for range 2 {
				send("customer.create", key, `{"for":%q}`)
				send("letter.print", key, letter)
			}
		}
		w.wantLedger("/customers", 2, 2)
		w.wantLedger("/letters", 2, 2)
		w.wantDead("orders")
	})
}

// As for claims, one type's receipt key is the other's former key (receipt/R12).
func TestTypeFrom_TakesNoReceiptOfAnotherType(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		service := w.libraryWorker("worker-1", oneeffect.Config{TypeFrom: ".properties.kind"})
		states := oneeffect.Project(service, postings, applyPosting)
		w.run(service, nil)
		for _, kind := range []string{"deposit", "bonus", "deposit", "bonus"} {
			m := posting{"1", "a", 5, 0}.message()
			m.Subject, m.ApplicationProperties = new("deposit"), map[string]any{"kind": kind}
			w.produce(ordersQueue, m)
			w.drain(ordersQueue)
		}
		wantBalance(t, states, 10)
		w.wantDead("orders")
	})
}

// filteredSender returns a sender that can send a value of any AMQP type. The test wraps the encoded value in a string
// with amqpvalue.StandIn, and the sender's connection replaces that string with the value.
func (w *world) filteredSender(queue string) *azservicebus.Sender {
	client, err := azservicebus.NewClientFromConnectionString(fixture.ConnectionString, &azservicebus.ClientOptions{
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			conn, err := w.Dial(ctx)
			return amqpfilter.Wrap(conn, nil), err
		},
	})
	w.Must(err)
	w.CloseClient(client)
	sender, err := client.NewSender(queue, nil)
	w.Must(err)
	return sender
}

// A value of any AMQP type can be a message's key. Each message is retried once, to check that its
// scheduled retry has the same key.
func TestStandalone_EveryAMQPTypeIsAKey(t *testing.T) {
	type sample struct {
		value any
		key   string
	}
	described := func(name, value string) any {
		return amqpvalue.StandIn(fmt.Appendf(nil, "\x00\xa3%c%s%s", len(name), name, value))
	}
	uuid := sample{amqp.UUID{0xab}, "ab000000-0000-0000-0000-000000000000"}
	ids := []sample{{"text", "text"}, {uint64(1<<64 - 1), "18446744073709551615"}, uuid, {[]byte{0xca, 0xfe}, "cafe"}}
	properties := []sample{
		uuid, {int8(-1), "-1"}, {uint8(2), "2"}, {int16(-3), "-3"}, {uint16(4), "4"}, {int32(-5), "-5"}, {uint32(6), "6"}, {int64(-1 << 63), "-9223372036854775808"}, ids[1],
		{float32(0.1), "0.1"}, {2.5, "2.5"}, {time.UnixMilli(1500), "1970-01-01T00:00:01.5Z"}, {[]byte{0xca, 0xfe}, "yv4="}, {amqp.Symbol("symbol"), "symbol"},
		{amqpvalue.StandIn([]byte("\x73\x00\x00\x00\xe9")), "é"},
		{amqpvalue.StandIn([]byte("\x74\x31\x80\x32\x96")), "129.5"}, // an AMQP decimal32 with the value 12950e-2
		{described("com.microsoft:uri", "\xa1\x05urn:a"), "urn:a"},
		{described("com.microsoft:timespan", "\x55\x07"), "7"},
		{described("com.microsoft:datetime-offset", "\x81\x08\xd0\x00\x00\x00\x00\x00\x01"), "2013-04-05T10:32:25.9239937Z"},
	}
	for expression, samples := range map[string][]sample{".messageId": ids, ".correlationId": ids, ".properties.id": properties} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", ordersQueue, "-key", expression, "-type=customer.create")
			sender := w.filteredSender("orders")
			for _, s := range samples {
				m := &azservicebus.AMQPAnnotatedMessage{Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte(`{}`)}}, Properties: &azservicebus.AMQPAnnotatedMessageProperties{MessageID: claim.Nonce()}}
				switch expression {
				case ".messageId":
					m.Properties.MessageID = s.value
				case ".correlationId":
					m.Properties.CorrelationID = s.value
				default:
					m.ApplicationProperties = map[string]any{"id": s.value}
				}
				w.failCalls(503, 1)
				w.Must(sender.SendAMQPAnnotatedMessage(t.Context(), m, nil))
				w.drain(ordersQueue)
				w.wantDead("orders")
				if c := w.claim(decoder.ClaimID("orders", "", s.key)); c.Status != claim.StatusCompleted || c.Fence != 2 {
					t.Errorf("%s of %T: the claim of %q is %s with fence %d", expression, s.value, s.key, c.Status, c.Fence)
				}
			}
		})
	}
}
