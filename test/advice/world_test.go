package advice_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// replayDelay is the default of --replay-settle: how long an assertion is rejected after a failure.
const replayDelay = 21 * time.Minute

// A source is where the workers receive the order.
type source struct {
	name  string
	flags string // select it in a command
}

var (
	queue        = source{"queue", " --queue orders"}
	subscription = source{"subscription", " --topic shop --subscription orders"}
	orchestrator = source{"orchestrator", ""}
)

// world is the deployment on which one row runs. Its methods fail the test on any error.
type world struct {
	*fixture.Fixture
	t          *testing.T
	source     source
	downstream downstream
	transport  http.RoundTripper // reaches the downstream
	bus        *azservicebus.Client

	programs   []string // by level, as in taskTypes
	options    []oneeffect.Option
	configure  func(*oneeffect.Config) // if set, it changes the worker's settings
	retryQueue string
	queue      string // if set, the worker reads it instead of "orders"
	workers    int
	stop       func() // stops the worker; nil if none is running

	env     process.Environment // taskctl's
	deps    process.Deps
	console http.Handler

	childOptions []oneeffect.Option // in addition to options, for the type of the order's child

	payload string // the order's first
	backup  []byte // a deleted claim
}

func inWorld(t *testing.T, from source, test func(*world)) {
	o := fixture.Options{}
	if from == orchestrator {
		o.ServiceBus = fixture.Deployed(t)
	}
	entities := &o.ServiceBus.Namespace
	entities.Queues = append(entities.Queues, broker.QueueConfig{Name: "orders", DeadLetterExpired: true}, broker.QueueConfig{Name: "retries"})
	entities.Topics = append(entities.Topics, broker.TopicConfig{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "orders"}}})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		w := &world{Fixture: f, t: t, source: from, bus: f.ServiceBusSDK("shop")}
		w.downstream.faults, w.downstream.stored = map[string]fault{}, map[string]fault{}
		w.transport = w.serve(&w.downstream)

		var at process.Settings
		w.deps = services.Connect(f, &at, "taskctl")
		w.env = process.Environment{"SERVICEBUS_CONNECTION_STRING=" + at.ConnectionString, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint, "COSMOS_KEY=" + at.CosmosKey}
		if from == orchestrator {
			service, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
			w.env = append(w.env, "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://localhost:8000")
			w.console, w.deps.HTTPTransport = service.Handler(), w.serve(service.Handler())
		} else {
			queues := &consolesvc.Queues{
				Connections: services.Open(f, "console"), Registered: true, Name: "console", StoreLimit: time.Minute, ReplayDelay: replayDelay, Log: f.Log.Logger(slog.LevelWarn),
			}
			server, err := queues.Dashboard()
			f.Must(err)
			w.console = server.Handler()
		}
		test(w)
	})
}

func (w *world) serve(h http.Handler) http.RoundTripper {
	transport := inprocess.Transport(h)
	w.OnClose(transport.Close)
	return transport
}

// startWorker replaces the running worker with one that has w.programs.
func (w *world) startWorker() {
	w.stopWorker()
	w.workers++
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, fmt.Sprint("worker-", w.workers))
	cfg := oneeffect.Config{
		ID: at.ID, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, HTTPTransport: w.transport, Logger: deps.Log, Concurrency: 2,
	}
	switch w.source {
	case queue:
		cfg.Queue, cfg.Format, cfg.Key = cmp.Or(w.queue, "orders"), oneeffect.FormatJSON, ".body.order"
	case subscription:
		cfg.Topic, cfg.Subscription, cfg.RetryQueue, cfg.Format, cfg.Key = "shop", "orders", w.retryQueue, oneeffect.FormatJSON, ".body.order"
	}
	if w.configure != nil {
		w.configure(&cfg)
	}
	w.Deploying(cfg.Queue, string(cfg.Format), cfg.Key, cfg.TypeFrom)
	worker := oneeffect.NewWorker(cfg)
	for level, program := range w.programs {
		options := w.options
		if level == 1 {
			options = slices.Concat(options, w.childOptions)
		}
		register(worker, level, program, options)
	}
	w.stop = w.Go(worker.Run)
}

func (w *world) stopWorker() {
	if w.stop != nil {
		w.stop()
	}
	w.stop = nil
}

// skip lets a long time pass in which no task is due. The worker is stopped meanwhile, because its polls cost CPU time.
func (w *world) skip(d time.Duration) {
	running := w.stop != nil
	w.stopWorker()
	if time.Sleep(d); running {
		w.startWorker()
		time.Sleep(moment)
	}
}

// send sends an order as its producer does.
func (w *world) send(payload string) {
	w.sendTo(map[source]string{queue: "orders", subscription: "shop"}[w.source], &azservicebus.Message{Subject: &taskTypes[0], Body: []byte(payload)})
}

func (w *world) sendTo(entity string, m *azservicebus.Message) {
	sender, err := w.bus.NewSender(entity, nil)
	w.Must(err)
	defer w.close(sender)
	w.Must(sender.SendMessage(w.Context(), m, nil))
}

func (w *world) close(link interface{ Close(context.Context) error }) {
	w.Must(link.Close(w.Context()))
}

// receiver opens the existing queue, or one of its subqueues. The caller closes it.
func (w *world) receiver(part azservicebus.SubQueue) *azservicebus.Receiver {
	r, err := w.bus.NewReceiverForQueue("orders", &azservicebus.ReceiverOptions{SubQueue: part})
	w.Must(err)
	return r
}

func (w *world) peek(part azservicebus.SubQueue) []*azservicebus.ReceivedMessage {
	r := w.receiver(part)
	defer w.close(r)
	messages, err := r.PeekMessages(w.Context(), 100, nil)
	w.Must(err)
	return messages
}

// take receives the newest message of the existing queue or its dead letters, and passes it to settle.
func (w *world) take(part azservicebus.SubQueue, settle func(*azservicebus.Receiver, *azservicebus.ReceivedMessage) error) {
	r, left := w.receiver(part), len(w.peek(part))
	defer w.close(r)
	for ; left > 0; left-- {
		messages, err := r.ReceiveMessages(w.Context(), 1, nil)
		w.Must(err)
		if left == 1 {
			w.Must(settle(r, messages[0]))
		} else {
			defer func() { w.Must(r.AbandonMessage(w.Context(), messages[0], nil)) }()
		}
	}
}

// await polls a condition at growing intervals.
func (w *world) await(what string, reached func() bool) {
	w.t.Helper()
	for interval := time.Second; !reached(); interval *= 2 {
		if interval > time.Hour {
			w.t.Fatalf("waited two hours for %s", what)
		}
		time.Sleep(interval)
	}
}

func (w *world) effects() string { return strings.Join(w.downstream.applied(), " ") }
