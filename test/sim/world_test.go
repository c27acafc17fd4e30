package sim

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"

	"go.opentelemetry.io/otel/trace"
)

// The durations of the scripted tests.
const (
	lock  = 5 * time.Minute
	lease = 5 * time.Minute

	reconcileAge    = 15 * time.Minute
	reconcilePeriod = 5 * time.Minute
)

// pace holds the durations that differ between tests.
type pace struct {
	lock, lease                   time.Duration // if lease is zero, the worker derives it from the lock
	publish, grace                time.Duration
	reconcileAge, reconcilePeriod time.Duration
	relayAge, relayPeriod         time.Duration
	replaySettle                  time.Duration // the wait before an operator may assert that nothing was applied
}

// diagramPace has the durations for the scripted tests, as opposed to the random simulations.
var diagramPace = pace{
	lock: lock, lease: lease, publish: 30 * time.Second, grace: 80 * time.Second,
	reconcileAge: reconcileAge, reconcilePeriod: reconcilePeriod, relayAge: 30 * time.Second, relayPeriod: 30 * time.Second,
}

// Settings that are the same in all tests.
const (
	storeTimeout     = 10 * time.Second
	settleTimeout    = 10 * time.Second
	challengerMargin = 5 * time.Second
	maxAttempts      = 8
)

// subscription is the name of the orchestrator's subscription in the event log.
const subscription = message.TaskEvents + "/subscriptions/" + message.Orchestrator

// handlers declares an idempotent type, a non-idempotent type and two types with steps.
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

// world is a test's environment: the emulators, the test's own clients, and the settings for the processes it starts.
type world struct {
	*fixture.Fixture
	t   *testing.T
	hub *control.Hub

	db  *cosmos.Database // the test's own client, named "test" in the event log
	bus *servicebus.Client
	api *api.Server // the API of the orchestrator that was started last

	// A change to the following fields affects only processes that are started afterwards.
	pace    pace
	traces  trace.TracerProvider              // nil: no tracing
	calls   http.RoundTripper                 // the transport for downstream calls
	loggers func(process string) *slog.Logger // if nil, processes log to the test's output
	onError func(error)                       // called when a process exits with an error; if nil, the test fails
	clock   func(process string) claim.Clock  // nil: every clock is correct
}

// newWorld starts the emulators with the product's entities and the durations of diagramPace.
func newWorld(t *testing.T, change ...func(*brokeremulator.Config)) *world {
	return newWorldAt(t, diagramPace, fixture.Options{Cosmos: cosmosemulator.Options{Partitions: 4}}, change...)
}

func newWorldAt(t *testing.T, p pace, o fixture.Options, change ...func(*brokeremulator.Config)) *world {
	o.ServiceBus, o.NoDatabase = fixture.Deployed(t), true
	for _, f := range change {
		f(&o.ServiceBus)
	}
	fixture.SetLock(&o.ServiceBus, p.lock)
	f := fixture.New(t, o)
	w := &world{Fixture: f, t: t, hub: f.Hub, pace: p, calls: f.Downstream.Transport()}
	w.openClients()
	return w
}

func (w *world) openClients() {
	conns := services.Open(w.Fixture, "test")
	w.db, w.bus = conns.Cosmos, conns.ServiceBus
	w.Must(w.db.Setup(w.t.Context()))
}

// sleepDisconnected closes the test's clients, sleeps for d, and reconnects. Simulating days of keep-alives would be
// slow.
func (w *world) sleepDisconnected(d time.Duration) {
	wake := time.Now().Add(d)
	if err := (process.Connections{Cosmos: w.db, ServiceBus: w.bus}).Close(w.t.Context(), time.Minute); err != nil {
		w.t.Logf("close: %v", err) // the broker may have closed the connection already
	}
	time.Sleep(time.Until(wake))
	w.openClients()
}

// connect points a service's settings at the test's emulators, and returns the service's dependencies.
func (w *world) connect(s *process.Settings, id string) process.Deps {
	deps := services.Connect(w.Fixture, s, id)
	deps.Log, deps.HTTPTransport, deps.Telemetry.Traces = w.log(id), w.calls, w.traces
	return deps
}

// run takes the results of a service's constructor and runs the service. See [fixture.Fixture.Go].
func (w *world) run(service interface{ Run(context.Context) error }, err error) (stop func()) {
	w.Must(err)
	return w.Go(func(ctx context.Context) error {
		err := service.Run(ctx)
		if err != nil && w.onError != nil {
			w.onError(err)
			return nil
		}
		return err
	})
}

// worker starts a worker with the default settings.
func (w *world) worker(id string) { w.workerWith(id, handlers, 4, w.pace.grace) }

// workerWith starts a worker with the given YAML handlers, number of slots, and time to finish its tasks at shutdown.
func (w *world) workerWith(id, file string, slots int, drain time.Duration, change ...func(*workersvc.Config)) (stop func()) {
	cfg := workersvc.Defaults()
	deps := w.connect(&cfg.Settings, id)
	cfg.HandlersYAML, cfg.Slots, cfg.MaxAttempts, cfg.Clock = []byte(file), slots, maxAttempts, w.clockOf(id)
	cfg.PausePoll = 0 // Polling for pauses is slow over days of virtual time, so only the tests of pauses turn it on.
	cfg.Timing = constraints.Timing{
		Lock: w.pace.lock, Lease: w.pace.lease, PublishTimeout: w.pace.publish, KeyMargin: 15 * time.Minute,
		Grace: drain + storeTimeout + settleTimeout + constraints.Closing,
	}
	for _, f := range change {
		f(&cfg)
	}
	return w.run(workersvc.New(cfg, deps))
}

// orchestrator starts the orchestrator. Tests call its API directly, without a network.
func (w *world) orchestrator() { w.orchestratorAs("orchestrator", true) }

// orchestratorAs starts an orchestrator with the given id. It receives completion events only if listens is true.
func (w *world) orchestratorAs(id string, listens bool, change ...func(*orchestratorsvc.Config)) (stop func()) {
	cfg := orchestratorsvc.Defaults()
	deps := w.connect(&cfg.Settings, id)
	cfg.Slots, cfg.NoEvents, cfg.NoList, cfg.Clock = 4, !listens, true, w.clockOf(id)
	cfg.Lock, cfg.Lease, cfg.Grace = w.pace.lock, cmp.Or(w.pace.lease, cfg.Lease), w.pace.grace+settleTimeout+constraints.Closing
	cfg.RelayAge, cfg.RelayPeriod = w.pace.relayAge, w.pace.relayPeriod
	cfg.ReconcileAge, cfg.ReconcilePeriod = w.pace.reconcileAge, w.pace.reconcilePeriod
	for _, f := range change {
		f(&cfg)
	}
	service, err := orchestratorsvc.New(cfg, deps)
	if err == nil {
		w.api = service.API
		// Set the field directly, because the flag does not accept zero.
		service.Orchestrator.ReplaySettle = w.pace.replaySettle
	}
	return w.run(service, err)
}

func (w *world) clockOf(id string) claim.Clock {
	if w.clock == nil {
		return nil
	}
	return w.clock(id)
}

// log returns the logger of a process. By default, -v shows its output.
func (w *world) log(id string) *slog.Logger {
	if w.loggers != nil {
		return w.loggers(id)
	}
	return slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("process", id)
}

func (w *world) send(entity string, m message.Message, err error) {
	w.t.Helper()
	w.Must(err)
	sender, err := w.bus.Sender(entity)
	w.Must(err)
	w.Must(sender.Send(w.t.Context(), m))
}
