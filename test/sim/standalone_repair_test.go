package sim

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// edited returns a dead letter's body with an extra, random field in its payload.
func edited(l deadletter.Message) []byte {
	return bytes.Replace(decoder.BodyText(l.Dead), []byte(`"for":`), fmt.Appendf(nil, `"%s":1,"for":`, claim.Nonce()), 1)
}

// portalCopy returns the message that a tool such as the Azure portal sends to resubmit a dead letter.
func portalCopy(l deadletter.Message, body []byte) *azservicebus.Message {
	return &azservicebus.Message{MessageID: new(claim.Nonce()), Subject: &l.Subject, SessionID: &l.SessionID, Body: body, ApplicationProperties: l.Properties}
}

// rejectedOrder sends m, makes the downstream reject its call, and returns the resulting dead letter.
func (w *world) rejectedOrder(s decoder.Source, m *azservicebus.Message) deadletter.Message {
	w.failCalls(http.StatusBadRequest, 1)
	w.produce(s, m)
	return w.newestDead(s)
}

func (w *world) newestDead(s decoder.Source) deadletter.Message {
	w.drain(s)
	letters := w.inspectDead(s.Entity())
	return letters[len(letters)-1]
}

// A repair replaces the payload (claim/C20) with UTF-8 text, whatever the encoding of the original body.
func TestStandaloneRepair_SendsAnyBodyAsUTF8(t *testing.T) {
	const fixed = `{"for":"7","city":"Zürich"}`
	var compressed bytes.Buffer
	z := gzip.NewWriter(&compressed)
	if _, err := z.Write([]byte(`{"for":"7"}`)); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	for name, original := range map[string]*azservicebus.AMQPAnnotatedMessage{
		"gzip":       {Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{compressed.Bytes()}}, Properties: &azservicebus.AMQPAnnotatedMessageProperties{ContentEncoding: new("gzip")}},
		"Latin-1":    {Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte(`{"for":"7"}`)}}, Properties: &azservicebus.AMQPAnnotatedMessageProperties{ContentType: new("application/json; charset=iso-8859-1")}},
		"AMQP value": {Body: azservicebus.AMQPAnnotatedMessageBody{Value: map[string]any{"for": "7"}}},
	} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", ordersQueue, "-type=customer.create")
			w.failCalls(http.StatusBadRequest, 1)
			client := w.ServiceBusSDK("producer")
			sender, err := client.NewSender("orders", nil)
			w.Must(err)
			w.Must(cmp.Or(sender.SendAMQPAnnotatedMessage(t.Context(), original, nil), client.Close(t.Context())))
			w.resubmit(ordersQueue, w.newestDead(ordersQueue), deadletter.ReplayOptions{Body: []byte(fixed), By: "ada", Reason: "city"})
			c := w.newestDead(ordersQueue).Claim
			w.wantLedger("/customers", 2, 1)
			if r := c.Repairs[0]; !c.Matches("", []byte(fixed)) || r.Before != `{"for":"7"}` || r.After != fixed || r.By != "ada" || r.Reason != "city" {
				t.Errorf("%s: %+v", name, r)
			}
		})
	}
}

// A repair replaces the payload of the same claim, so it cannot change the task's key (claim/C20, claim/C22).
func TestStandaloneRepair_KeepsTheKey(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue)
		l := w.rejectedOrder(ordersQueue, plainOrder("7"))
		if _, err := l.Replay(deadletter.ReplayOptions{Body: []byte(`{"for":"7",}`)}); err == nil {
			t.Error("a body that is no longer JSON is accepted")
		}
		w.produce(ordersQueue, portalCopy(l, []byte(`{"for":"8"}`)))
		for _, body := range []string{`{"for":"8"}`, `{"no":"key"}`, `{"for":"9"}`} {
			w.resubmit(ordersQueue, w.newestDead(ordersQueue), deadletter.ReplayOptions{Body: []byte(body)})
		}
		rejected := w.newestDead(ordersQueue)
		w.produce(ordersQueue, portalCopy(rejected, rejected.Body))
		rejected = w.newestDead(ordersQueue)
		w.wantLedger("/customers", 1, 0)
		if _, err := rejected.Replay(deadletter.ReplayOptions{}); err == nil || rejected.Reason != message.RepairRejected || rejected.ClaimID != l.ClaimID {
			t.Fatalf("%s of claim %s: %v", rejected.Reason, rejected.ClaimID, err)
		}
		w.resubmit(ordersQueue, rejected, deadletter.ReplayOptions{Body: edited(l)})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 2, 1)
	})
}

// Another tool resubmits a task with a repaired payload (claim/C20), and Service Bus dead-letters that message at
// MaxDeliveryCount. Unlike a worker, Service Bus does not update the message's run number, so the dead letter still
// names the run before the repair. Its verdict must be "safe" anyway, and replaying it must cause exactly one effect.
func TestStandaloneRepair_ByAnotherToolSurvivesTheDeliveryLimit(t *testing.T) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		w := newWorldAt(t, fastPace, fixture.Options{}, func(c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: "orders", MaxDelivery: 1})
		})
		_, stop := w.standaloneWorker("worker-1", ordersQueue)
		original := w.rejectedOrder(ordersQueue, plainOrder("7"))
		w.Arm(control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "hold", Times: 1})
		w.produce(ordersQueue, portalCopy(original, edited(original)))
		time.Sleep(5 * time.Second)
		w.hub.Isolate("worker-1")
		stop()
		time.Sleep(10 * time.Minute)
		w.standaloneWorker("worker-2", ordersQueue)
		repaired := w.wantDead("orders", deadletter.Inert, deadletter.Safe)[1]
		w.resubmit(ordersQueue, repaired, deadletter.ReplayOptions{})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 3, 1)
	})
}

// A repair's message is lost, and the producer's resend of the old payload expires in the queue. That dead letter names
// neither a claim nor a run, but the task can be repaired through it (claim/C33).
func TestStandaloneRepair_ThroughAnExpiredResend(t *testing.T) {
	for runs := 1; runs <= 2; runs++ {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			_, stop := w.standaloneWorker("worker-1", ordersQueue)
			original := w.rejectedOrder(ordersQueue, plainOrder("7"))
			removeLetter := func() {
				_, err := w.bus.DeadLetters("orders").Remove(t.Context(), []delivery.Ref{original.Ref()})
				w.Must(err)
			}
			for range runs - 1 {
				w.failCalls(http.StatusBadRequest, 1)
				w.resubmit(ordersQueue, original, deadletter.ReplayOptions{})
				removeLetter()
				original = w.newestDead(ordersQueue)
			}
			repair := deadletter.ReplayOptions{Reason: "corrected", Body: edited(original)}
			lost, err := original.Replay(repair)
			w.Must(err)
			w.Must(original.RecordRepair(t.Context(), w.db.Claims(), storeTimeout, lost))
			w.Must(original.RecordQueuedRun(t.Context(), w.db.Claims(), storeTimeout, lost))
			removeLetter()
			stop()
			resend := plainOrder("7")
			resend.TimeToLive = new(3 * time.Second)
			w.produce(ordersQueue, resend)
			time.Sleep(time.Minute)
			w.standaloneWorker("worker-2", ordersQueue)
			time.Sleep(time.Minute)

			fleet, err := w.db.Fleet(t.Context())
			w.Must(err)
			op := &queues.Source{From: ordersQueue, Bus: w.bus, Claims: w.db.Claims(), Records: w.db.Finder(), Fleet: fleet, Timeout: storeTimeout}
			letters, err := firstLetters(t.Context(), op, deadletter.Filter{}, 10)
			if err != nil || len(letters) != 1 || letters[0].Reason != "TTLExpiredException" || letters[0].ClaimID != original.ClaimID {
				t.Fatalf("got the dead letters %+v, %v", letters, err)
			}
			if _, err := letters[0].Replay(deadletter.ReplayOptions{}); !errors.Is(err, deadletter.ErrSuperseded) {
				t.Errorf("a replay of the old payload returns %v", err)
			}
			w.Must(undone(op.Replay(t.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{letters[0].ID}}}, repair)))
			w.drain(ordersQueue)
			w.wantLedger("/customers", runs+1, 1)
		})
	}
}

func TestStandaloneRepair_OfAMessageWithoutAClaim(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", sessionQueue)
		m := plainOrder("7")
		m.Body = []byte("for: 7\xff" + strings.Repeat(" ", claim.MaxRepairText))
		w.produce(sessionQueue, m)
		l := w.newestDead(sessionQueue)
		for range 2 { // an operator repeats an interrupted command
			w.resubmit(sessionQueue, l, deadletter.ReplayOptions{Body: []byte(`{"for":"7"}`)})
		}
		w.drain(sessionQueue)
		w.wantLedger("/customers", 1, 1)
		repairs := w.claim(decoder.ClaimID("ordered", "customer.create", "7")).Repairs
		if len(repairs) != 1 || !strings.HasPrefix(repairs[0].Before, "for: 7\uFFFD") || len(repairs[0].Before) > claim.MaxRepairText {
			t.Errorf("history: %.200v", repairs)
		}
	})
}

func TestStandaloneRepair_OfAnEventThatAProjectionRejected(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		states := w.project("worker-1", postings)
		overdraft, fixed := posting{For: "1", Account: "a", Cents: -5}, posting{For: "1", Account: "a", Cents: 5}
		w.book(overdraft)
		l := w.newestDead(ordersQueue)
		for range 2 {
			w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Body: fixed.message().Body})
			w.drain(ordersQueue)
		}
		w.book(overdraft)
		wantBalance(t, states, 5)
		if late := w.wantDead("orders", deadletter.AlreadyDone, deadletter.PayloadConflict)[1]; late.Repairable() == nil {
			t.Error("an event whose key has a receipt can be repaired")
		}
	})
}

// After a task has failed, its producer sends it again with a corrected payload. That message conflicts with the claim
// and is dead-lettered. Replaying it with a new idempotency key repairs the task (claim/C20, claim/C21).
func TestStandaloneRepair_TakesACorrectedResend(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue)
		original, resend := w.rejectedOrder(ordersQueue, plainOrder("7")), plainOrder("7")
		resend.Body = edited(original)
		w.produce(ordersQueue, resend)
		conflict := w.newestDead(ordersQueue)
		if _, err := conflict.Replay(deadletter.ReplayOptions{}); wire.FixOf(err).Set != wire.FieldNewKey {
			t.Errorf("a plain replay: %v", err)
		}
		// Resubmitting this dead letter causes no call. It was dead-lettered for a payload conflict, so it names no
		// failed run that a resubmit could reopen.
		w.produce(ordersQueue, portalCopy(conflict, conflict.Body))
		w.drain(ordersQueue)
		w.wantLedger("/customers", 1, 0)

		w.failCalls(http.StatusBadRequest, 1)
		w.resubmit(ordersQueue, conflict, deadletter.ReplayOptions{NewKey: true})
		w.drain(ordersQueue)
		letters := w.wantDead("orders", deadletter.Inert, deadletter.PayloadConflict, deadletter.PayloadConflict, deadletter.Safe)
		if _, err := letters[0].Replay(deadletter.ReplayOptions{}); err == nil || letters[0].Repairable() == nil {
			t.Error("the replaced original can be replayed or repaired")
		}
		w.resubmit(ordersQueue, letters[3], deadletter.ReplayOptions{})
		w.drain(ordersQueue)
		w.wantLedger("/customers", 3, 1)
		if _, err := w.inspectDead("orders")[1].Replay(deadletter.ReplayOptions{NewKey: true}); err == nil {
			t.Error("a conflict replaces the payload of a completed task")
		}
	})
}

// A dead letter that is resubmitted to a topic reopens only the task of its own subscription (claim/C22).
func TestStandaloneResubmit_ToATopicConcernsOneSubscription(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", billing)
		l := w.rejectedOrder(billing, plainOrder("7"))
		w.failCalls(http.StatusBadRequest, 1)
		w.standaloneWorker("worker-2", shipping)
		w.drain(shipping)
		w.produce(billing, portalCopy(l, l.Body))
		w.drain(billing)
		w.drain(shipping)
		w.wantLedger("/customers", 3, 1)
		w.wantDead(billing.Entity(), deadletter.AlreadyDone)
		w.wantDead(shipping.Entity(), deadletter.Safe, deadletter.Safe)
	})
}

// Resubmitting with another tool cannot assert that nothing was applied, nor create a claim (claim/C22).
func TestStandaloneResubmit_NeverAssertsAndNeverCreatesAClaim(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue)
		w.failCalls(http.StatusInternalServerError, 1)
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "letter.print", "7"))
		l := w.newestDead(ordersQueue)
		l.Properties[delivery.PropertyRun], l.Properties[delivery.PropertyAsserted], l.Properties[delivery.PropertyNewKey] = "2", "true", "true"
		w.produce(ordersQueue, portalCopy(l, l.Body))
		delete(l.Properties, delivery.PropertyFailedRun) // the dead letters of release 0.2.0 lack this property
		w.produce(ordersQueue, portalCopy(l, l.Body))
		w.drain(ordersQueue)

		id := decoder.ClaimID("orders", "letter.print", "8")
		l.Properties[delivery.PropertyFailedRun] = delivery.FailedRun{Claim: id, Run: 1, Consumer: "orders"}.String()
		w.produce(ordersQueue, portalCopy(l, []byte(`{"for":"8"}`)))
		if lost := w.newestDead(ordersQueue); lost.Reason != message.ClaimMissing || lost.Verdict != deadletter.HorizonExpired || lost.Repairable() == nil {
			t.Errorf("without its claim: %s, %q", lost.Reason, lost.Verdict)
		}
		w.wantLedger("/letters", 1, 0)
	})
}
