package sim

import (
	"cmp"
	"net/http"
	"testing"
	"time"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// exhaust sends a message to "orders", and abandons it until Service Bus dead-letters it.
func (w *world) exhaust(m *azservicebus.Message) {
	w.t.Helper()
	w.produce(ordersQueue, m)
	client := w.ServiceBusSDK("thief")
	receiver, err := client.NewReceiverForQueue(ordersQueue.Queue, nil)
	w.Must(err)
	for range 10 {
		got, err := receiver.ReceiveMessages(w.t.Context(), 1, nil)
		w.Must(err)
		w.Must(receiver.AbandonMessage(w.t.Context(), got[0], nil))
	}
	w.Must(client.Close(w.t.Context()))
}

func TestStandalone_BrokerDeadLetterThatCreatedNoClaim(t *testing.T) {
	const unstarted = "no worker has started it"
	letter := func(key string) *azservicebus.Message { return foreign(decoder.FormatJSON, "letter.print", key) }
	run := func(w *world, m *azservicebus.Message, flags ...string) {
		_, stop := w.standaloneWorker("worker-"+*m.MessageID, ordersQueue, flags...)
		w.produce(ordersQueue, m)
		w.drain(ordersQueue)
		stop()
		time.Sleep(time.Minute)
	}
	for name, tt := range map[string]struct {
		before func(w *world)
		want   deadletter.Verdict
		key    string // the message's key; empty means "7"
	}{
		unstarted:                   {func(w *world) { run(w, letter("1")) }, deadletter.OutcomeUnknown, ""},
		"a duplicate has completed": {func(w *world) { run(w, letter("7")) }, deadletter.AlreadyDone, ""},
		"a duplicate is in doubt": {func(w *world) {
			w.failCalls(http.StatusGatewayTimeout, 1)
			run(w, letter("7"))
		}, deadletter.OutcomeUnknown, ""},
		"it has completed under an earlier key": {func(w *world) {
			run(w, letter("7"), `-key="old" + .body.for`)
			run(w, letter("1"))
		}, deadletter.AlreadyDone, "old7"},
		"it has completed under an earlier consumer": {func(w *world) {
			run(w, letter("7"), "-consumer=old")
			run(w, letter("1"), "-consumer=orders")
		}, deadletter.AlreadyDone, ""},
		"it was rejected under an earlier key": {func(w *world) {
			w.failCalls(http.StatusBadRequest, 1)
			run(w, letter("7"), `-key="old" + .body.for`)
			run(w, letter("1"))
		}, deadletter.OutcomeUnknown, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				tt.before(w)
				w.exhaust(letter("7"))
				fleet, err := w.db.Fleet(t.Context())
				w.Must(err)
				op := &queues.Source{From: ordersQueue, Bus: w.bus, Claims: w.db.Claims(), Records: w.db.Finder(), Fleet: fleet, Timeout: storeTimeout}
				letters, err := firstLetters(t.Context(), op, deadletter.Filter{Reason: "MaxDeliveryCountExceeded", Type: "letter.print", Key: cmp.Or(tt.key, "7")}, 10)
				if err != nil || len(letters) != 1 || letters[0].Verdict != tt.want {
					t.Fatalf("want %q: %+v, %v", tt.want, letters, err)
				}
				if name != unstarted {
					return
				}
				if byKey := op.Lookup(t.Context(), "7", 0, true); byKey.Err != nil || len(byKey.Letters) != 1 || byKey.Letters[0].Message.Repairable() == nil {
					t.Errorf("by key, and not repairable: %+v", byKey)
				}
				w.standaloneWorker("worker-2", ordersQueue)
				if _, err := letters[0].Replay(deadletter.ReplayOptions{}); err == nil {
					t.Error("it can be replayed without an assertion")
				}
				w.resubmit(ordersQueue, letters[0], deadletter.ReplayOptions{Asserted: true})
				time.Sleep(time.Minute)
				w.wantLedger("/letters", 2, 2)
			})
		})
	}
}
