package oneeffect

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel"

	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

// Worker receives tasks and runs their handlers. Register the handlers from one goroutine,
// then call [Worker.Run] once.
type Worker struct {
	outboxHost
	outboxes                             []workersvc.SQLOutbox
	cfg                                  Config
	calls                                *httpcall.Client
	warnings                             requestWarnings
	startWarnings                        sync.Map     // the handlers for which Start has logged a warning
	checkedStarts                        sync.Map     // see workersvc.NewTasks
	client                               *http.Client // its Transport is Worker.calls
	handlers                             []*registration
	projections                          []decoder.Projection
	middleware                           []handler.Middleware
	log                                  *slog.Logger // set by Run
	shareMetrics, shareTraces, shareLogs bool
	started                              atomic.Bool
	running                              atomic.Pointer[workersvc.Service]
	connected                            atomic.Pointer[process.Connections] // set by Connect
	removals                             queues.Removals                     // shared by concurrent calls of Erase
}

// NewWorker returns a worker with no Go handlers. It does no I/O.
func NewWorker(cfg Config) *Worker {
	cfg.HTTPTransport = httpcall.Managed(cfg.HTTPTransport) // Go and YAML handlers share its connections
	base := cfg.HTTPTransport
	if base == nil {
		pool := httpcall.NewPool(cfg.Concurrency)
		pool.DisableCompression = false
		base = pool
	}
	calls := httpcall.NewClient(base)
	w := &Worker{cfg: cfg, calls: calls, client: calls.HTTP(nil)}
	w.outboxHost = w.attachOutbox
	return w
}

// Run handles tasks until ctx is cancelled. It then lets running tasks finish within
// [Config.ShutdownGrace] and returns nil.
//
// Run returns an error for an invalid configuration or handler. It keeps retrying while
// Service Bus or Cosmos DB is unreachable; [Worker.Ready] and the log give the cause.
func (w *Worker) Run(ctx context.Context) (err error) {
	if w.started.Swap(true) {
		return errors.New("oneeffect: Run was already called: create a new Worker")
	}
	defer w.client.CloseIdleConnections()
	cfg := w.serviceConfig()
	err = cfg.Clean()
	for _, r := range w.handlers {
		err = errors.Join(err, r.check())
	}
	if err != nil {
		return err
	}
	cfg.Override(ctx)
	deps, release, err := w.cfg.deps(ctx, cfg.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	providers := deps.Telemetry.WithDefaults()
	if w.shareMetrics {
		otel.SetMeterProvider(providers.Metrics)
	}
	if w.shareTraces {
		otel.SetTracerProvider(providers.Traces)
	}
	if w.shareLogs {
		outgoing.ShareLog(deps.Log)
	}
	requests, err := httpcall.NewTelemetry(providers.Traces.Tracer(httpcall.Scope), providers.Metrics.Meter(httpcall.Scope), providers.Propagator)
	if err != nil {
		return err
	}
	w.calls.SetTelemetry(requests)
	w.log = deps.Log
	service, err := workersvc.New(cfg, deps)
	if err != nil {
		return err
	}
	w.running.Store(service)
	defer w.running.Store(nil)
	return service.Run(ctx)
}

// serviceConfig returns the configuration of the worker service, with everything that was registered.
func (w *Worker) serviceConfig() workersvc.Config {
	cfg := w.cfg.service()
	cfg.Projections, cfg.Middleware, cfg.Room, cfg.Connected = w.projections, w.middleware, sharedRoom(), w.connected.Load()
	cfg.SQLOutboxes = w.outboxes
	for _, r := range w.handlers {
		cfg.Handlers = append(cfg.Handlers, &r.Handler)
	}
	return cfg
}

// tasks returns what starts, reads and changes tasks: the running service, or else a connection of its own.
func (w *Worker) tasks() workersvc.Tasks {
	if service := w.running.Load(); service != nil {
		return service.Tasks()
	}
	return workersvc.NewTasks(w.serviceConfig(), w.cfg.baseDeps(), &w.checkedStarts)
}

// ShareMetrics makes [Worker.Run] set its meter provider as OpenTelemetry's global one. The metrics
// of package outbox, and of your own code, are then exported with the worker's. Call it before Run.
func (w *Worker) ShareMetrics() { w.shareMetrics = true }

// ShareTraces makes [Worker.Run] set its tracer provider as OpenTelemetry's global one. The spans
// of package outbox, and of your own code, are then exported with the worker's. Call it before Run.
func (w *Worker) ShareTraces() { w.shareTraces = true }

// ShareLogs makes [Worker.Run] give its logger to every outbox of the process that has no Logger of
// its own, so that their lines are exported with the worker's. Call it before Run.
func (w *Worker) ShareLogs() { w.shareLogs = true }

// Ready returns nil if the worker is receiving messages and can reach Cosmos DB. Use it in
// the readiness check of a program that has its own HTTP server.
func (w *Worker) Ready(ctx context.Context) error {
	service := w.running.Load()
	if service == nil {
		return errors.New("the worker is not running")
	}
	return service.Ready(ctx)
}

// HTTPClient returns a client for downstream calls, for example to pass to a vendor's SDK. Use it instead of
// [http.DefaultClient], which can resend a request that has already had its effect. It also traces each request, and
// follows no redirects. Under oneeffecttest it reaches the test's downstream.
//
// When a handler returns an error, the worker uses the responses to the handler's requests to decide whether the call
// may have had an effect; see [Permanent]. Give each request the handler's context, or send it through
// [Task.HTTPClient]. Otherwise it counts for every running call, and one order's timeout can make the effect of another
// unknown.
//
// In an [AtMostOnce] call, the client refuses to repeat a request whose outcome is unknown. A repeat has the same
// method, URL, length and first 64 KiB of body. Bodies of unknown length count as equal.
//
// The worker's circuit breaker and backoff use the last status and its Retry-After, even if the handler returns a plain
// error.
func (w *Worker) HTTPClient() *http.Client { return w.client }

func (w *Worker) checkNotStarted() {
	if w.started.Load() {
		panic("oneeffect: a handler or middleware was registered after Run")
	}
}
