package servicebus

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/amqpvalue"
)

func symbolOf(size int) string {
	return amqpvalue.StandIn(amqpvalue.Variable(amqpvalue.Symbol8, []byte(strings.Repeat("x", size))))
}

// retryThenReject runs a receiver that retries each message of the queue "tasks" once, and then dead-letters it. It
// returns the deliveries and the dead letters.
func (w *world) retryThenReject() (seen []delivery.Delivery, dead []delivery.Dead) {
	w.t.Helper()
	r := w.receiver()
	r.AnyBody = true
	stop := w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
		if seen = append(seen, d); d.Retries == 0 && d.MessageID == d.OriginalID {
			return delivery.RetryAfter(10 * time.Second)
		}
		s := delivery.Reject("Rejected", "")
		s.Claim = "claim"
		return s
	})
	time.Sleep(time.Minute)
	stop()
	dead, err := w.client.DeadLetters("tasks").Browse(w.t.Context(), 0, 10)
	w.Must(err)
	return seen, dead
}

// replayed replays a dead letter to "orders" and returns what arrives.
func (w *world) replayed(d delivery.Dead) *azservicebus.ReceivedMessage {
	w.t.Helper()
	w.Must(w.sender("orders").Resubmit(w.t.Context(), d))
	r, err := w.client.sdk.NewReceiver("orders", nil)
	w.Must(err)
	got, err := r.PeekMessages(w.t.Context(), 1, nil)
	w.Must(err)
	return got[0]
}

func TestPacked_CopiesEveryMessageThatFits(t *testing.T) {
	type body = azservicebus.AMQPAnnotatedMessageBody
	decimals := slices.Repeat([]any{decimalStandIn}, 15_000)
	for name, sent := range map[string]*azservicebus.AMQPAnnotatedMessage{
		"decimals":   {Body: body{Value: map[string]any{"prices": decimals}}},
		"sequence":   {Body: body{Sequence: [][]any{decimals}}},
		"symbol":     {Body: body{Value: symbolOf(255_000)}},
		"small maps": {Body: body{Value: slices.Repeat([]any{map[string]any{"n": true}}, 36_000)}},
		"property":   {Body: body{Value: strings.Repeat("x", 200_000)}, ApplicationProperties: map[string]any{"p": symbolOf(55_000)}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.sendRaw("tasks", copyOf(sent, "1"))
				_, dead := w.retryThenReject()
				if len(dead) != 1 || dead[0].MessageID == "1" {
					t.Fatalf("the dead letters are %v, want the scheduled retry", idsOf(dead))
				}
				got := w.replayed(dead[0]).RawAMQPMessage
				if !reflect.DeepEqual(got.Body, sent.Body) || got.ApplicationProperties["p"] != sent.ApplicationProperties["p"] {
					t.Error("the replay differs from the original")
				}
			})
		})
	}
}

func TestRetry_TooLargeMessageDoesNotPauseOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.sendRaw("tasks", unusual("large", 262_000))
		w.sendRaw("tasks", unusual("small", 1))
		_, dead := w.retryThenReject()
		if len(dead) != 2 || dead[0].MessageID != "large" || dead[1].MessageID == "small" {
			t.Fatalf("the dead letters are %v, want the large message and a scheduled retry of the small one", idsOf(dead))
		}
		w.loggedTimes(1, "WARN", "retrying in place", "message=large", "size limit")
		wantErr(t, w.sender("tasks").Resubmit(t.Context(), dead[0]), delivery.ErrTooLarge)
		wantErr(t, w.sender("ordered").Resubmit(t.Context(), dead[1]), delivery.ErrNotAllowed)
	})
}

func TestCopy_KeepsWhatImitatesTheFilter(t *testing.T) {
	for _, text := range []string{charStandIn, amqpvalue.Literal(charStandIn), amqpvalue.Prefix + "?"} {
		inBubble(t, func(t *testing.T, w *world) {
			literal := amqpvalue.Literal(text)
			w.sendRaw("tasks", &azservicebus.AMQPAnnotatedMessage{
				Properties:            &azservicebus.AMQPAnnotatedMessageProperties{MessageID: literal},
				ApplicationProperties: map[string]any{"oneeffect-text": literal, "oneeffect-total": decimalStandIn, amqpfilter.PropertyUndecodable: "mine"},
				Body:                  azservicebus.AMQPAnnotatedMessageBody{Value: literal},
			})
			seen, dead := w.retryThenReject()
			if len(seen) != 2 || len(dead) != 1 {
				t.Fatalf("%d deliveries and %d dead letters, want 2 and 1", len(seen), len(dead))
			}
			check := func(stage string, m delivery.Metadata, body []byte) {
				p := m.Properties
				if m.OriginalID != text || string(body) != text || p["oneeffect-text"] != text || p["oneeffect-total"] != amqpvalue.Decimal("129.50") || p[amqpfilter.PropertyUndecodable] != "mine" {
					t.Errorf("%s of %q has the id %q, the body %q and %q", stage, text, m.OriginalID, body, p)
				}
			}
			replay := deadLetter(w.replayed(dead[0]))
			check("the delivery", seen[0].Metadata, seen[0].Body)
			check("the retry", seen[1].Metadata, seen[1].Body)
			check("the dead letter", dead[0].Metadata, dead[0].Body)
			check("the replay", replay.Metadata, replay.Body)
		})
	}
}

func TestSession_RenewsALockWhoseIDImitatesAStandIn(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := task("1")
		m.Session = charStandIn
		w.Must(w.sender("ordered").Send(t.Context(), m))
		var sessions []string
		stop := w.run(Receiver{Client: w.client, Queue: "ordered", Sessions: true, Slots: 1, LockDuration: time.Minute}, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			sessions = append(sessions, d.SessionID)
			time.Sleep(3 * time.Minute)
			return delivery.Done()
		})
		time.Sleep(10 * time.Minute)
		stop()
		if !slices.Equal(sessions, []string{charStandIn}) {
			t.Errorf("the deliveries have the sessions %q, want one with %q", sessions, charStandIn)
		}
	})
}

func TestSend_KeepsTextThatImitatesAStandIn(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := task(charStandIn)
		m.Subject = charStandIn
		w.Must(w.sender("tasks").Send(t.Context(), m))
		seen, _ := w.retryThenReject()
		if d := seen[0]; d.MessageID != charStandIn || d.CorrelationID != charStandIn || d.Subject != charStandIn {
			t.Errorf("got %q, %q and %q, want %q", d.MessageID, d.CorrelationID, d.Subject, charStandIn)
		}
	})
}
