package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/test/fixture"
)

func TestEvents_NameTheirTaskUnlessItIsErased(t *testing.T) {
	namespace := embedded.Entities{Lock: time.Minute}
	namespace.AddQueue("in", false)
	namespace.AddSubscription("events", "shop")
	fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: namespace.Config}}, func(t *testing.T, f *fixture.Fixture) {
		w := oneeffect.NewWorker(onFixture(f, oneeffect.Config{Queue: "in", Type: "charge", EventsTopic: "events"}))
		oneeffect.HandleWorkflow(w, "charge", func(wf *oneeffect.Workflow[string]) (int, error) {
			wf.Sleep("later", 2*time.Minute) // so that a scheduled message publishes the event
			if wf.Payload == "8" {
				return 0, errors.New("declined")
			}
			return 1, nil
		})
		f.Go(w.Run)
		bus := f.ServiceBusSDK("test")
		sender, err := bus.NewSender("in", nil)
		f.Must(err)
		events, err := bus.NewReceiverForSubscription("events", "shop", &azservicebus.ReceiverOptions{ReceiveMode: azservicebus.ReceiveModeReceiveAndDelete})
		f.Must(err)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
		defer cancel()
		expect := func(key, correlationID, want string) {
			t.Helper()
			f.Must(sender.SendMessage(ctx, &azservicebus.Message{MessageID: &key, Subject: new("t"), CorrelationID: &correlationID, Body: []byte(`"` + key + `"`)}, nil))
			received, err := events.ReceiveMessages(ctx, 1, nil)
			f.Must(err)
			var e struct {
				Type string
				Data map[string]any
			}
			f.Must(json.Unmarshal(received[0].Body, &e))
			if got := fmt.Sprintln(e.Type, e.Data["key"], e.Data["messageType"], e.Data["taskType"], e.Data["correlationId"]); got != want+"\n" {
				t.Errorf("got %s, want %s", received[0].Body, want)
			}
		}
		expect("7", "first", "TaskCompleted 7 t charge first")
		expect("7", "again", "TaskCompleted 7 t charge again")
		expect("8", "other", "TaskFailed 8 t charge other")
		f.Must(w.Erase(ctx, order7))
		expect("7", "late", "TaskCompleted <nil> t charge <nil>")
	})
}
