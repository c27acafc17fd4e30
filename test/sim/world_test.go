package sim

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	downstreamemulator "oneeffect/emulator/downstream"
	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/constraints"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/embedded"
	"oneeffect/internal/embedded/connect"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
	"oneeffect/internal/service/workersvc"
	"oneeffect/internal/servicebus"

	"go.opentelemetry.io/otel/trace"
)

// The diagram's own numbers: lock and lease of five minutes; and the proposals.
const (
	lock  = 5 * time.Minute
	lease = 5 * time.Minute

	reconcileAge    = 15 * time.Minute
	reconcilePeriod = 5 * time.Minute
)

// pace are the durations of a world.
type pace struct {
	lock, lease                   time.Duration
	publish, grace                time.Duration
	reconcileAge, reconcilePeriod time.Duration
	relayAge, relayPeriod         time.Duration
	replaySettle                  time.Duration // 0: no replay waits
}

// diagram is the pace of the stories.
var diagram = pace{
	lock: lock, lease: lease, publish: 30 * time.Second, grace: 80 * time.Second,
	reconcileAge: reconcileAge, reconcilePeriod: reconcilePeriod, relayAge: 30 * time.Second, relayPeriod: 30 * time.Second,
}

// What is the same at any pace.
const (
	storeTimeout     = 10 * time.Second
	settleTimeout    = 10 * time.Second
	challengerMargin = 5 * time.Second
	maxAttempts      = 8
)

// subscription is what the event log calls the orchestrator's subscription.
const subscription = message.TaskEvents + "/subscriptions/" + message.Orchestrator

// handlers are the two of the diagram and its note, and two of several steps.
const handlers = `
- type: customer.create
  request: { method: POST, url: "http://crm.example/customers", timeout: 20s }
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 8, backoff: 2s..5m }
- type: letter.print
  request: { method: POST, url: "http://print.example/letters", timeout: 20s }
  idempotency: { honoured: false }
- type: customer.move
  steps:
    - name: invoice
      request: { url: "http://crm.example/customers", timeout: 20s }
      idempotency: { honoured: true, window: 24h }
    - name: address
      request: { url: "http://crm.example/customers", timeout: 20s }
      idempotency: { honoured: true, window: 24h }
    - name: contract
      request: { url: "http://crm.example/customers", timeout: 20s }
      idempotency: { honoured: true, window: 24h }
- type: customer.welcome
  steps:
    - name: letter
      request: { url: "http://print.example/letters", timeout: 20s }
      idempotency: { honoured: false }
    - name: customer
      request: { url: "http://crm.example/customers", timeout: 20s }
      idempotency: { honoured: true, window: 24h }
`

// world is everything outside the processes, and a view of it that is the test's own.
type world struct {
	t       *testing.T
	azure   *embedded.Emulators
	hub     *control.Hub
	broker  *brokeremulator.Server
	store   *cosmosemulator.Server
	outside *downstreamemulator.Server

	view   *cosmos.Database // as "test"
	bus    *servicebus.Client
	mu     sync.Mutex
	stops  []func() // what ends the processes
	ended  bool
	traces trace.TracerProvider // of all processes started from now on; nil: none
	api    *api.Server

	pace    pace
	calls   http.RoundTripper                 // to the downstream
	loggers func(process string) *slog.Logger // nil: the test's output
	problem func(error)                       // a process that ends with an error; nil: the test fails
	clock   func(process string) claim.Clock  // nil: all are right
}

// newWorld starts the emulators. Everything ends with the test, before its bubble does.
func newWorld(t *testing.T, change ...func(*brokeremulator.Config)) *world {
	return newWorldAt(t, control.New(), diagram, cosmosemulator.Options{Partitions: 4}, change...)
}

var connection = embedded.ConnectionString("bus.example")

func newWorldAt(t *testing.T, hub *control.Hub, p pace, account cosmosemulator.Options, change ...func(*brokeremulator.Config)) *world {
	file, err := os.Open("../../emulator/config.json")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	config, err := brokeremulator.ReadConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range change {
		f(&config)
	}
	for i := range config.Namespace.Queues {
		config.Namespace.Queues[i].LockDuration = p.lock
	}
	for i := range config.Namespace.Topics {
		for j := range config.Namespace.Topics[i].Subscriptions {
			config.Namespace.Topics[i].Subscriptions[j].LockDuration = p.lock
		}
	}
	azure, err := embedded.Start(hub, config, account)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, azure: azure, hub: hub, broker: azure.ServiceBus, store: azure.Cosmos, pace: p}
	w.outside = downstreamemulator.New(w.hub)
	w.calls = w.outside.Transport()
	conns, err := connect.Setup(t.Context(), azure, process.Defaults("test"), "test")
	if err != nil {
		t.Fatal(err)
	}
	w.view, w.bus = conns.Cosmos, conns.ServiceBus
	return w
}

// end stops the processes and then what they stood on.
func (w *world) end() {
	if w.ended {
		return
	}
	w.ended = true
	for _, stop := range w.stops {
		stop()
	}
	w.closeConnections(w.view, w.bus)
	for _, close := range []func() error{w.azure.Close, w.outside.Close} {
		if err := close(); err != nil {
			w.t.Error(err)
		}
	}
}

// connect points a service's settings at this world and returns its dependencies.
func (w *world) connect(s *process.Settings, id string) process.Deps {
	deps := connect.To(w.azure, s, id)
	deps.Log, deps.HTTPTransport, deps.Telemetry.Traces = w.log(id), w.calls, w.traces
	return deps
}

func (w *world) closeConnections(db *cosmos.Database, bus *servicebus.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := bus.Close(ctx); err != nil {
		w.t.Logf("close: %v", err) // the broker may have cut it off already
	}
	db.Close()
}

// run runs a process until stop, which is its SIGTERM and returns when it has
// ended, or until the world ends.
func (w *world) run(service interface{ Run(context.Context) error }, err error) (stop func()) {
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- service.Run(ctx) }()
	stop = func() { // concurrent callers wait on the channel: a sync.Once would stop virtual time
		cancel()
		err, first := <-ended
		if first {
			defer close(ended)
		}
		if err != nil {
			w.fault(err)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stops = append(w.stops, stop)
	return stop
}

func (w *world) fault(err error) {
	if w.problem != nil {
		w.problem(err)
		return
	}
	w.t.Error(err)
}

// worker starts a worker with the settings that cmd/worker has by default.
func (w *world) worker(id string) { w.workerWith(id, handlers, 4, w.pace.grace) }

// workerWith starts a worker with other handlers, concurrency or time to drain.
func (w *world) workerWith(id, file string, slots int, drain time.Duration, change ...func(*workersvc.Config)) (stop func()) {
	cfg := workersvc.Defaults()
	deps := w.connect(&cfg.Settings, id)
	cfg.HandlersYAML, cfg.Slots, cfg.MaxAttempts, cfg.Clock = []byte(file), slots, maxAttempts, w.clockOf(id)
	cfg.PausePoll = 0 // polling through virtual days is slow; a test of pauses turns it on
	cfg.Timing = constraints.Timing{
		Lock: w.pace.lock, Lease: w.pace.lease, PublishTimeout: w.pace.publish, KeyMargin: 15 * time.Minute,
		Grace: drain + storeTimeout + settleTimeout + constraints.Closing,
	}
	for _, f := range change {
		f(&cfg)
	}
	return w.run(workersvc.New(cfg, deps))
}

// orchestrator starts the orchestrator; its API is called directly.
func (w *world) orchestrator() { w.orchestratorAs("orchestrator", true) }

// orchestratorAs starts another one, which listens to events or not.
func (w *world) orchestratorAs(id string, listens bool, change ...func(*orchestratorsvc.Config)) (stop func()) {
	cfg := orchestratorsvc.Defaults()
	deps := w.connect(&cfg.Settings, id)
	cfg.Slots, cfg.NoEvents, cfg.NoList, cfg.Clock = 4, !listens, true, w.clockOf(id)
	cfg.Lock, cfg.Lease, cfg.Grace = w.pace.lock, w.pace.lease, w.pace.grace+settleTimeout+constraints.Closing
	cfg.RelayAge, cfg.RelayPeriod = w.pace.relayAge, w.pace.relayPeriod
	cfg.ReconcileAge, cfg.ReconcilePeriod = w.pace.reconcileAge, w.pace.reconcilePeriod
	for _, f := range change {
		f(&cfg)
	}
	service, err := orchestratorsvc.New(cfg, deps)
	if err == nil {
		w.api = service.API
		service.Orchestrator.ReplaySettle = w.pace.replaySettle // may be zero, which the flag may not
	}
	return w.run(service, err)
}

func (w *world) clockOf(id string) claim.Clock {
	if w.clock == nil {
		return nil
	}
	return w.clock(id)
}

// log shows what the processes say, with -v.
func (w *world) log(id string) *slog.Logger {
	if w.loggers != nil {
		return w.loggers(id)
	}
	return slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("process", id)
}

func (w *world) arm(r control.Rule) {
	w.t.Helper()
	if _, err := w.hub.Arm(r); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) disarm(rule string) {
	w.t.Helper()
	if err := w.hub.Disarm(rule); err != nil {
		w.t.Fatal(err)
	}
}

// release lets go of what a rule holds.
func (w *world) release(rule, action string) {
	w.t.Helper()
	if err := w.hub.Release(rule, control.Release{Action: action}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) send(entity string, m message.Message, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	sender, err := w.bus.Sender(entity)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := sender.Send(w.t.Context(), m); err != nil {
		w.t.Fatal(err)
	}
}
