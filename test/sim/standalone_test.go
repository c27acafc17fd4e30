package sim

import (
	"bytes"
	"cmp"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

func plainOrder(key string) *azservicebus.Message {
	return foreign(decoder.FormatJSON, "customer.create", key)
}

// failCalls makes the downstream respond with the given status to the given number of calls.
func (w *world) failCalls(status, times int) {
	w.Arm(control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "answer", Status: status, Times: times})
}

// throttleCall makes the downstream respond to the next call with 429, and a Retry-After of over ten lock durations.
func (w *world) throttleCall() {
	w.Arm(control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "answer", Status: http.StatusTooManyRequests, RetryAfter: control.Duration(12 * time.Minute), Times: 1})
}

func sentByWorker(e control.Event) bool {
	return strings.HasPrefix(e.Client, "worker") && (e.Kind == "enqueued" || e.Kind == "scheduled")
}

// wantDead checks the verdicts of an entity's dead letters.
func (w *world) wantDead(entity string, want ...deadletter.Verdict) []deadletter.Message {
	w.t.Helper()
	letters := w.inspectDead(entity)
	if !slices.EqualFunc(letters, want, func(l deadletter.Message, v deadletter.Verdict) bool { return l.Verdict == v }) {
		w.t.Fatalf("dead letters of %s: got %+v, want %q", entity, letters, want)
	}
	return letters
}

func TestStandalone_CostsTwoWritesNoReadNoSend(t *testing.T) {
	for format, key := range foreignFormats {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", ordersQueue, "-format", format, "-key", key)
			w.produce(ordersQueue, foreign(format, "customer.create", "warm-up"))
			w.drain(ordersQueue)
			time.Sleep(5 * time.Second) // let the worker's one-time write for a new message type finish
			from, spent := w.hub.Last(), map[string]int{}
			w.produce(ordersQueue, foreign(format, "customer.create", "7"))
			w.drain(ordersQueue)
			for _, e := range w.hub.Events(from) {
				// Ignore reads of "~paused", which a worker polls periodically and not per message.
				if e.Service == "cosmos" && e.Kind == "request" && e.Key != "~paused" {
					spent[e.Operation]++
				}
			}
			if want := map[string]int{"create": 1, "replace": 1}; !maps.Equal(spent, want) {
				t.Errorf("%s: %v, want %v", format, spent, want)
			}
			w.produce(ordersQueue, foreign(format, "customer.create", "7")) // a resend with a new timestamp
			w.drain(ordersQueue)
			w.wantCount(0, format+": a send", sentByWorker)
			w.wantLedger("/customers", 2, 2)
			w.wantDead("orders")
		})
	}
}

func TestStandalone_PublishesToAGivenEventsTopic(t *testing.T) {
	inStandaloneWorld(t, func(_ *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue, "-events-topic", message.TaskEvents)
		w.produce(ordersQueue, plainOrder("7"))
		w.until("the event", onBroker("enqueued", subscription, decoder.ClaimID("orders", "customer.create", "7")+"/completed"))
	})
}

func TestStandalone_ConsumersAndTypesDoNotSuppressEachOther(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", shipping, "-type=customer.create")
		w.standaloneWorker("worker-2", billing, "-type=customer.create")
		const key = "a/b #ü😀"
		w.produce(billing, foreign(decoder.FormatJSON, "Placed", key), foreign(decoder.FormatJSON, "Paid", key))
		w.drain(shipping)
		w.drain(billing)
		w.wantLedger("/customers", 4, 4)
		if c := w.claim(decoder.ClaimID(billing.Consumer(), "Paid", key)); c.Origin.Key != key {
			t.Errorf("the claim stores %+v", c.Origin)
		}
		// A worker with another queue and handler shares the first worker's claims if it has the same -consumer.
		w.standaloneWorker("worker-3", ordersQueue, "-type=letter.print", "-consumer", billing.Consumer())
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "Paid", key))
		w.drain(ordersQueue)
		w.wantLedger("/letters", 0, 0)
		w.wantDead("orders")
	})
}

func TestStandalone_UnreadableMessageStaysIntact(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue, "-slots=1")
		var sent []*azservicebus.Message
		for _, body := range []string{"\x00\xff", "", `{"for":null}`} {
			m := plainOrder("")
			m.Body, m.ApplicationProperties = []byte(body), map[string]any{"tenant": int64(3)}
			sent = append(sent, m)
		}
		w.produce(ordersQueue, sent...)
		w.drain(ordersQueue)
		for i, l := range w.wantDead("orders", deadletter.Inert, deadletter.Inert, deadletter.Inert) {
			cause := []string{"not JSON", "not JSON", "no key"}[i]
			if !bytes.Equal(l.Body, sent[i].Body) || l.MessageID != *sent[i].MessageID || l.Properties["tenant"] != int64(3) || !strings.Contains(l.Description, cause) {
				t.Errorf("dead letter %d: %+v", i, l)
			}
		}
		w.wantLedger("/customers", 0, 0)
	})
}

func TestStandalone_RetryCarriesTheOriginal(t *testing.T) {
	for _, s := range []decoder.Source{ordersQueue, shipping} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", s, "-key=.messageId + .properties.tenant + .correlationId + .sessionId")
			w.failCalls(http.StatusInternalServerError, 8)
			m, sent := plainOrder("7"), time.Now()
			m.MessageID, m.CorrelationID, m.ApplicationProperties = new("m1"), new("c1"), map[string]any{"tenant": "t1"}
			w.produce(s, m)
			w.drain(s)
			l := w.wantDead(cmp.Or(s.RetryQueue, s.Queue), deadletter.Safe)[0]
			if l.MessageID == "m1" || l.OriginalID != "m1" || l.OriginalEnqueuedAt.Sub(sent).Abs() > time.Second || !bytes.Equal(l.Body, m.Body) {
				t.Errorf("the last retry: %+v", l)
			}
			w.resubmit(s, l, deadletter.ReplayOptions{})
			w.resubmit(s, l, deadletter.ReplayOptions{})
			w.drain(s)
			entries := w.Downstream.Ledger().Entries
			if len(entries) != 1 || entries[0].Key != decoder.ClaimID(s.Consumer(), "customer.create", "m1t1c1s1") || entries[0].Effects != 1 {
				t.Errorf("ledger: %+v", entries)
			}
			w.wantCount(0, "a send to the topic", func(e control.Event) bool { return sentByWorker(e) && strings.HasPrefix(e.Entity, "shop") })
		})
	}
}

func TestStandalone_RetriesInPlace(t *testing.T) {
	for name, s := range map[string]decoder.Source{"no retry queue": billing, "no send rights": ordersQueue} {
		inStandaloneWorld(t, func(_ *testing.T, w *world) {
			w.standaloneWorker("worker-1", s)
			if s == ordersQueue {
				w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: "worker-1"}, Do: "answer", Condition: "amqp:unauthorized-access"})
			}
			w.throttleCall()
			w.produce(s, plainOrder("7"))
			w.drain(s)
			w.wantLedger("/customers", 2, 1)
			w.wantCount(0, name+": a send", sentByWorker)
			// Without a retry queue, the worker keeps the message locked while the task waits. It releases the
			// message before it replaces the idle AMQP link, because closing the link would raise the delivery count
			// (servicebus/S15).
			releases := 0
			for _, e := range w.hub.Events(0) {
				if s == billing && e.Kind == "settled" && e.Disposition == "released" {
					releases++
				}
			}
			// The upper limit has three parts. The worker releases the message once. Service Bus may redeliver it for
			// each of the link's 8 AMQP credits, which adds 8 releases. Between two receive calls, the SDK may also
			// release it once for each remaining credit, which adds 8+7+...+1.
			if releases > 1+8+8*9/2 {
				t.Errorf("%s: %d releases", name, releases)
			}
			w.wantCount(1+releases, name+": a delivery", func(e control.Event) bool { return e.Kind == "delivered" })
			w.wantCount(0, name+": a spent delivery", func(e control.Event) bool { return e.Kind == "delivered" && e.Delivery != 1 })
		})
	}
}

func TestStandalone_SessionOrderSurvivesRetries(t *testing.T) {
	for _, s := range []decoder.Source{sessionQueue, sessionsOfTopic} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.standaloneWorker("worker-1", s)
			w.standaloneWorker("worker-2", s)
			w.throttleCall()
			w.produce(s, plainOrder("1"), plainOrder("2"), plainOrder("1"), plainOrder("3"))
			w.drain(s)
			var got, want []string
			for _, e := range w.hub.Events(0) {
				if e.Service == "downstream" && e.Kind == "call" {
					got = append(got, e.Key)
				}
			}
			for _, key := range []string{"1", "1", "2", "3"} {
				want = append(want, decoder.ClaimID(s.Consumer(), "customer.create", key))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: calls %q, want %q", s.Entity(), got, want)
			}
			w.wantCount(0, "a send", sentByWorker)
		})
	}
}

func TestStandalone_DeadLetterOutlivesItsClaim(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		_, stop := w.standaloneWorker("worker-1", ordersQueue)
		w.failCalls(http.StatusInternalServerError, 1)
		m := foreign(decoder.FormatJSON, "letter.print", "7")
		w.produce(ordersQueue, m)
		w.drain(ordersQueue)
		m.ApplicationProperties = w.wantDead("orders", deadletter.OutcomeUnknown)[0].Properties
		stop()
		w.produce(ordersQueue, plainOrder("backlog"))
		w.sleepDisconnected(31 * 24 * time.Hour)

		w.standaloneWorker("worker-2", ordersQueue)
		w.produce(ordersQueue, m) // resubmit the dead letter as another tool would
		w.drain(ordersQueue)
		letters := w.wantDead("orders", deadletter.HorizonExpired, deadletter.HorizonExpired, deadletter.HorizonExpired)
		w.wantLedger("/letters", 1, 0)
		w.wantLedger("/customers", 0, 0)
		for _, l := range letters {
			if _, err := l.Replay(deadletter.ReplayOptions{}); err == nil {
				t.Errorf("%s can be replayed without an assertion", l.MessageID)
			}
			w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Asserted: true})
		}
		w.drain(ordersQueue)
		w.wantLedger("/letters", 2, 1)
		w.wantLedger("/customers", 1, 1)
	})
}

func TestStandalone_ReplayUnderANewKey(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.standaloneWorker("worker-1", ordersQueue)
		w.failCalls(http.StatusBadRequest, 1)
		w.produce(ordersQueue, plainOrder("7"))
		w.drain(ordersQueue)
		l := w.inspectDead("orders")[0]
		for range 2 {
			w.resubmit(ordersQueue, l, deadletter.ReplayOptions{NewKey: true})
			w.drain(ordersQueue)
		}
		w.wantLedger("/customers", 2, 1)
		if keys := w.Downstream.Ledger().Entries; len(keys) != 2 {
			t.Errorf("want two keys, got %+v", keys)
		}
	})
}

func TestStandalone_LateDuplicateIsAsOldAsItsClaim(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		_, stop := w.standaloneWorker("worker-1", ordersQueue)
		w.failCalls(http.StatusBadRequest, 1)
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "letter.print", "7"))
		w.drain(ordersQueue)
		stop()
		duplicate := w.wantDead("orders", deadletter.Safe)[0].Dead
		w.hub.Jump(decoder.MaxAge + time.Hour)
		duplicate.OriginalEnqueuedAt = w.hub.Now()
		if l, err := (&queues.Inspector{Claims: w.db.Claims()}).Inspect(t.Context(), duplicate, w.hub.Now()); err != nil || l.Verdict != deadletter.HorizonExpired {
			t.Errorf("got %q, %v", l.Verdict, err)
		}
	})
}

func TestStandalone_NamesWhatIsMissing(t *testing.T) {
	for flag, s := range map[string]decoder.Source{"-queue": ordersQueue, "-topic": billing, "-subscription": billing, "-retry-queue": shipping, "-claims-container": ordersQueue} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			var log bytes.Buffer
			w.loggers = func(string) *slog.Logger {
				return slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			}
			service, stop := w.standaloneWorker("worker-1", s, flag, "misspelt")
			time.Sleep(5 * time.Second)
			err := service.Ready(t.Context())
			stop()
			if err == nil || !strings.Contains(err.Error(), "misspelt") || !strings.Contains(log.String(), "misspelt") {
				t.Errorf("%s: readiness reports %v, and the log:\n%s", flag, err, &log)
			}
		})
	}
}
