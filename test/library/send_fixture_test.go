package library_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// relayWorld is a test system whose workers receive from the queue "in". It also has the queues "out" and
// "sessions".
type relayWorld struct {
	*fixture.Fixture
	t        *testing.T
	bus      *azservicebus.Client
	register func(*oneeffect.Worker)
	stop     func() // stops the newest worker
	workers  int
}

func inRelayWorld(t *testing.T, register func(*oneeffect.Worker), test func(*relayWorld)) {
	t.Helper()
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}, {Name: "out"}, {Name: "sessions", RequiresSession: true}}
	fixture.SetLock(&o.ServiceBus, time.Minute)
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		w := &relayWorld{Fixture: f, t: t, bus: f.ServiceBusSDK("test"), register: register}
		w.startWorker()
		time.Sleep(time.Second)
		test(w)
	})
}

func (w *relayWorld) id() string { return fmt.Sprint("worker-", w.workers) }

func (w *relayWorld) startWorker() {
	w.workers++
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, w.id())
	worker := oneeffect.NewWorker(oneeffect.Config{
		ID: w.id(), Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: w.Log.Logger(slog.LevelWarn), TracerProvider: sdktrace.NewTracerProvider(),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
	w.register(worker)
	w.stop = w.Go(func(ctx context.Context) error {
		if err := worker.Run(ctx); !w.Hub.Isolated(at.ID) {
			return err
		}
		return nil
	})
}

const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"

func (w *relayWorld) produce(id, body string) {
	w.t.Helper()
	sender, err := w.bus.NewSender("in", nil)
	w.Must(err)
	w.Must(sender.SendMessage(w.Context(), &azservicebus.Message{
		MessageID: &id, Subject: new("t"), Body: []byte(body), ApplicationProperties: map[string]any{"traceparent": "00-" + traceID + "-00f067aa0ba902b7-01"},
	}, nil))
	w.Must(sender.Close(w.Context()))
}

// fault injects a fault into the newest worker's requests. The parameter "where" has the form
// "SERVICE OPERATION [ENTITY]".
func (w *relayWorld) fault(where string, r control.Rule) string {
	_, _ = fmt.Sscan(where, &r.Match.Service, &r.Match.Operation, &r.Match.Entity) // the scan fails harmlessly without ENTITY
	r.Match.Client = w.id()
	return w.Arm(r)
}

// crashAt sends one message, kills the worker at the given operation, and lets another worker finish the task.
func (w *relayWorld) crashAt(where, when, body string) {
	rule := w.fault(where, control.Rule{When: when, Do: "hold", Times: 1})
	w.produce("m1", body)
	w.WaitReached(rule)
	w.Hub.Isolate(w.id())
	w.startWorker()
	time.Sleep(3 * time.Minute)
}

func (w *relayWorld) peek(queue string, sub azservicebus.SubQueue) []*azservicebus.ReceivedMessage {
	w.t.Helper()
	receiver, err := w.bus.NewReceiverForQueue(queue, &azservicebus.ReceiverOptions{SubQueue: sub})
	w.Must(err)
	messages, err := receiver.PeekMessages(w.Context(), 200, nil)
	w.Must(err)
	w.Must(receiver.Close(w.Context()))
	return messages
}

// expectOut checks how many messages the queue "out" has, and how many distinct MessageIds.
func (w *relayWorld) expectOut(messages, ids int) []*azservicebus.ReceivedMessage {
	w.t.Helper()
	all, distinct := w.peek("out", 0), map[string]bool{}
	for _, m := range all {
		distinct[m.MessageID] = true
	}
	if len(all) != messages || len(distinct) != ids {
		w.t.Fatalf("%d messages with %d ids were sent, want %d with %d; dead letters: %s", len(all), len(distinct), messages, ids, w.deadLetters())
	}
	return all
}

func (w *relayWorld) deadLetters() (text string) {
	for _, m := range w.peek("in", azservicebus.SubQueueDeadLetter) {
		text += *m.DeadLetterReason + ": " + *m.DeadLetterErrorDescription + "\n"
	}
	return text
}

// query returns the values of a query over the container "totals".
func (w *relayWorld) query(query string) string {
	w.t.Helper()
	container, err := w.CosmosSDK("test").NewContainer("oneeffect", "totals")
	w.Must(err)
	var values [][]byte
	for pager := container.NewQueryItemsPager(query, azcosmos.NewPartitionKey(), nil); pager.More(); {
		page, err := pager.NextPage(w.Context())
		w.Must(err)
		values = append(values, page.Items...)
	}
	return fmt.Sprintf("%s", values)
}
