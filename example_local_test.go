package oneeffect_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/oneeffecttest"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// localSystem is a worker on embedded emulators, in real time and without a network.
// Examples use it because oneeffecttest needs a *testing.T.
type localSystem struct {
	ctx    context.Context // expires after a minute, so that a broken example does not hang
	worker *oneeffect.Worker
	config oneeffect.Config // the worker's
	api    *client.Client   // the orchestrator; nil if the worker reads an existing queue
	bus    *azservicebus.Client
	queue  string // the queue that the worker reads
	stop   func()
}

// ordersQueue returns the Config for an existing queue of orders, which all go to one handler.
func ordersQueue(handler string) oneeffect.Config {
	return oneeffect.Config{Queue: "orders", Format: oneeffect.FormatJSON, Key: ".body.number", Type: handler, TypeFrom: "none"}
}

// printRequests returns a downstream that prints the path and body of each request, and responds like a FakeAPI.
func printRequests() http.Handler {
	api := &oneeffecttest.FakeAPI{}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		panicOn(err)
		fmt.Println(r.Method, r.URL.Path, string(body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		api.ServeHTTP(w, r)
	})
}

// startLocal starts a localSystem, with a queue "reports" to send to, and waits until the worker is ready.
// Every HTTP request of a task handler goes to "downstream", whatever its host.
func startLocal(cfg oneeffect.Config, downstream http.Handler, register func(*oneeffect.Worker)) *localSystem {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	settings := process.Defaults("example")
	l := &localSystem{ctx: ctx, queue: cmp.Or(cfg.Queue, settings.QueueName())}

	namespace := embedded.Entities{Lock: time.Minute}
	namespace.AddQueue(settings.QueueName(), true)
	namespace.AddQueue(l.queue, false)
	namespace.AddQueue("reports", false)
	namespace.AddSubscription(settings.EventsTopicName(), settings.EventsSubscriptionName())
	f := fixture.ForExample(fixture.Options{ServiceBus: servicebus.Config{Namespace: namespace.Config}})
	l.bus, l.stop = f.ServiceBusSDK("producer"), func() {
		f.Close()
		cancel()
	}

	if cfg.Queue == "" {
		orchestrator, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
		var err error
		l.api, err = client.New("http://127.0.0.1", client.Options{Transport: oneeffecttest.HTTPClient(orchestrator.Handler()).Transport})
		panicOn(err)
	}

	deps := services.Connect(f, &settings, "worker")
	cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = settings.ConnectionString, settings.Endpoint, settings.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport = deps.Dial, deps.CosmosTransport
	cfg.HTTPTransport, cfg.Logger = oneeffecttest.HTTPClient(downstream).Transport, slog.New(slog.DiscardHandler)
	l.worker, l.config = oneeffect.NewWorker(cfg), cfg
	register(l.worker)
	f.Go(func(ctx context.Context) error {
		// oneeffect.Config cannot set the transport for the Service Bus management API, so use an internal override.
		return l.worker.Run(workersvc.WithOverride(ctx, func(c *workersvc.Config) {
			c.ChangeDeps = func(d *process.Deps) { d.Management = deps.Management }
		}))
	})
	for l.worker.Ready(ctx) != nil {
		panicOn(ctx.Err())
		time.Sleep(5 * time.Millisecond)
	}
	return l
}

// send sends a message to the worker's queue, as another system would.
func (l *localSystem) send(messageID, body string) {
	sender, err := l.bus.NewSender(l.queue, nil)
	panicOn(err)
	panicOn(sender.SendMessage(l.ctx, &azservicebus.Message{MessageID: &messageID, Body: []byte(body)}, nil))
	panicOn(sender.Close(l.ctx))
}

// waitUntilEmpty waits until the worker has settled every message of its queue.
func (l *localSystem) waitUntilEmpty() {
	receiver, err := l.bus.NewReceiverForQueue(l.queue, nil)
	panicOn(err)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		left, err := receiver.PeekMessages(l.ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: new(int64(1))})
		panicOn(err)
		if len(left) == 0 {
			panicOn(receiver.Close(l.ctx))
			return
		}
		time.Sleep(pause)
	}
}

// receive waits for a message of a queue, and removes it.
func (l *localSystem) receive(queue string) *azservicebus.ReceivedMessage {
	receiver, err := l.bus.NewReceiverForQueue(queue, &azservicebus.ReceiverOptions{ReceiveMode: azservicebus.ReceiveModeReceiveAndDelete})
	panicOn(err)
	received, err := receiver.ReceiveMessages(l.ctx, 1, nil)
	panicOn(err)
	panicOn(receiver.Close(l.ctx))
	return received[0]
}

// deadLetters returns the reason of each dead letter of the worker's queue.
func (l *localSystem) deadLetters() (reasons []string) {
	receiver, err := l.bus.NewReceiverForQueue(l.queue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	panicOn(err)
	letters, err := receiver.PeekMessages(l.ctx, 10, nil)
	panicOn(err)
	panicOn(receiver.Close(l.ctx))
	for _, m := range letters {
		reasons = append(reasons, *m.DeadLetterReason)
	}
	return reasons
}

func panicOn(err error) {
	if err != nil {
		panic(err)
	}
}
