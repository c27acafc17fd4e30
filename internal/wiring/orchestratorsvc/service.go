// Package orchestratorsvc assembles the orchestrator: the HTTP API, the dashboard, the
// event receiver and the background loops.
package orchestratorsvc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"golang.org/x/sync/errgroup"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/ui/auth"
	"oneeffect/internal/ui/dashboard"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
)

// apiConcurrency is the number of concurrent API requests for which the Cosmos DB connection pool is sized.
const apiConcurrency = 128

// Service is an assembled orchestrator.
type Service struct {
	// Orchestrator and API may be adjusted until Run is called.
	Orchestrator *orchestrator.Orchestrator
	API          *api.Server

	cfg       Config
	deps      process.Deps
	conns     process.Connections
	receiver  servicebus.Receiver
	dashboard *dashboard.Server
	health    process.Health
	missing   atomic.Pointer[error] // describes a missing container or queue; set by checkStartup
	started   time.Time

	listener net.Listener // nil until Listen
	guard    *auth.Middleware
}

// New validates cfg and assembles a service. It opens no connection and no port.
func New(cfg Config, deps process.Deps) (*Service, error) {
	if err := errors.Join(cfg.Validate(), cfg.check()); err != nil {
		return nil, err
	}
	deps = deps.WithDefaults()
	cfg.Concurrency = max(cfg.Concurrency, cfg.Slots+apiConcurrency)
	throttle := servicebus.NewThrottle()
	conns, err := cfg.Open(deps, throttle.Signal)
	if err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, deps: deps, conns: conns, started: time.Now().UTC(), receiver: servicebus.Receiver{
		Client: conns.ServiceBus, Topic: cfg.EventsTopicName(), Subscription: cfg.EventsSubscriptionName(),
		Slots: cfg.Slots, LockDuration: cfg.lock(), SettleTimeout: cfg.SettleTimeout,
		Grace: cfg.Grace - cfg.SettleTimeout - constraints.Closing, Throttle: throttle, Log: deps.Log,
		Attachment: &servicebus.Attachment{}, Reasons: []string{message.InvalidMessage, orchestrator.UnknownExecution, orchestrator.ResultChanged},
	}}
	if s.Orchestrator, err = s.newOrchestrator(); err == nil {
		s.API = s.newAPI()
		s.dashboard, err = s.newDashboard()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close(context.Background()))
	}
	s.receiver.Handled, s.health.Ready = s.health.Handled, s.checkAll
	s.API.Changed = s.dashboard.Live.Publish
	s.API.Watched = s.dashboard.Live.HasSubscribers
	return s, nil
}

func (s *Service) newOrchestrator() (*orchestrator.Orchestrator, error) {
	cfg, bus, db := s.cfg, s.conns.ServiceBus, s.conns.Cosmos
	tasks, err := bus.Sender(cfg.QueueName())
	if err != nil {
		return nil, err
	}
	counters, err := orchestrator.NewCounters(s.deps.Telemetry.Metrics.Meter("oneeffect/orchestrator"))
	if err != nil {
		return nil, err
	}
	o := &orchestrator.Orchestrator{
		Store: db.Executions(), Send: tasks.Send, Pace: bus.Pace, DeadLetters: bus.DeadLetters(cfg.QueueName()),
		Claims: &claim.Manager{
			Store: db.Claims(), Process: cfg.ID + "/" + claim.Nonce(), Timeout: cfg.StoreLimit, Clock: cfg.Clock,
			Policy: claim.Policy{Lease: cfg.Lease, ChallengerMargin: cfg.ChallengerMargin, Retention: cfg.Keep},
		},
		SendTimeout: cfg.SendTimeout, RelayAge: cfg.RelayAge, RelayPeriod: cfg.RelayPeriod, MaxMessage: cfg.MaxMessage,
		ReconcileAge: cfg.ReconcileAge, ReconcilePeriod: cfg.ReconcilePeriod, ReconcileRU: cfg.ReconcileRU, TypeStates: db.Types().States,
		ReplaySettle: cfg.ReplaySettle, SendLater: tasks.SendLater,
		Fleet: db.Fleet, Queue: cfg.QueueName(), Timers: bus, Bookmarks: db.Finder(), Log: s.deps.Log, Counters: counters,
	}
	if cfg.NotifyTopic != "" {
		topic, err := bus.Sender(cfg.NotifyTopic)
		if err != nil {
			return nil, err
		}
		o.Notify(topic.Send)
	}
	if !cfg.NoEvents {
		o.Attached = s.receiver.Attachment.Check
		o.Events = s.receiver.Topic + "/subscriptions/" + s.receiver.Subscription
		o.DeadEvents = bus.DeadLetters(o.Events)
	}
	return o, nil
}

func (s *Service) newAPI() *api.Server {
	cfg, db := s.cfg, s.conns.Cosmos
	return api.New(s.Orchestrator, api.Options{
		Options: catalog.Options{
			Views: db.Executions(), Types: db.Types(), FollowPeriod: cfg.FollowPeriod, FollowWindow: cfg.FollowWindow,
			MaxWaiters: cfg.MaxWaiters, MessageTTL: cfg.MessageTTL, Workers: registry.Monitor{Fleet: db.Fleet}, Stalled: s.stalledRow,
		},
		MaxRequestBytes: cfg.MaxRequestBytes, Missing: s.missingResource,
	})
}

func (s *Service) newDashboard() (*dashboard.Server, error) {
	options := dashboard.Options{API: s.API.Handler(), Workers: s.API.WorkerReport, Queues: s.cfg.Queues, MaxSubscribers: s.cfg.MaxSubscribers, Log: s.deps.Log}
	if s.cfg.Access.Client != "" {
		options.SignOut = auth.SignOut
	}
	return dashboard.New(options)
}

// Handler returns the API and dashboard for calls within the process. It does not
// authenticate: use Listen to serve a network.
func (s *Service) Handler() http.Handler { return s.dashboard.Handler() }

// Listen listens on Config.Listen and returns the bound address. Run then serves HTTP requests there, with
// authentication.
func (s *Service) Listen(ctx context.Context) (net.Addr, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen: %w (choose another address with -listen)", err)
	}
	t := s.deps.Telemetry
	s.guard, err = auth.New(auth.Options{
		Settings: s.cfg.Access, Address: listener.Addr(), Log: s.deps.Log,
		Transport: otelhttp.NewTransport(http.DefaultTransport, otelhttp.WithTracerProvider(t.Traces), otelhttp.WithMeterProvider(t.Metrics)),
	})
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	s.listener = listener
	return listener.Addr(), nil
}

// Run works until ctx is cancelled, then drains and closes the service.
func (s *Service) Run(ctx context.Context) error {
	o, log := s.Orchestrator, s.deps.Log
	_, unchecked := constraints.Check(s.cfg.Constraints())
	constraints.Log(ctx, log, unchecked)
	stopObserving, err := s.health.Observe(s.deps.Telemetry.Metrics)
	if err != nil {
		return errors.Join(err, s.Close(ctx))
	}
	defer stopObserving()
	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, s.API.ReleaseWaiters)
	for _, loop := range []func(context.Context) error{s.checkStartup, s.API.WatchPauses, s.API.WatchFleet, s.dashboard.Run} {
		group.Go(func() error { return loop(ctx) })
	}
	group.Go(func() error { return s.cfg.Profile(ctx, log) })
	if !s.cfg.NoList {
		group.Go(func() error { return s.API.Follow(ctx) })
	}
	group.Go(func() error {
		if err := process.AwaitFormat(ctx, log, s.conns.Cosmos.CheckFormat); err != nil {
			return err
		}
		for _, loop := range []func(context.Context) error{o.Relay, o.Reconcile, o.Clear} {
			group.Go(func() error { return loop(ctx) })
		}
		if s.cfg.NoEvents {
			return nil
		}
		return s.receiver.Run(ctx, o.Handle)
	})
	if s.listener != nil {
		handler := process.Instrument(s.deps.Telemetry, "orchestrator", s.guard.Handler(s.Handler()), otelhttp.WithFilter(dashboard.IsNotStream))
		group.Go(func() error { return process.Serve(ctx, s.listener, handler, s.receiver.Grace) })
		group.Go(func() error { return s.guard.Run(ctx) })
	}
	return errors.Join(group.Wait(), s.Close(ctx))
}

// Close releases the port and connections of a service that will not be run.
func (s *Service) Close(ctx context.Context) error {
	if s.listener != nil {
		_ = s.listener.Close() // already closed after Run
	}
	return s.conns.Close(ctx, s.cfg.SettleTimeout)
}

// Main runs the orchestrator command until ctx is cancelled. It prints its address and "ready"
// to stdout, and logs to stderr.
func Main(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) (err error) {
	cfg, err := Parse(args, env, stderr)
	if err != nil {
		return err
	}
	deps, err := cfg.Start(ctx, "orchestrator", env, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, deps.Telemetry.Shutdown(context.WithoutCancel(ctx))) }()
	service, err := New(cfg, deps)
	if err != nil {
		return err
	}
	address, err := service.Listen(ctx)
	if err != nil {
		return errors.Join(err, service.Close(ctx))
	}
	fmt.Fprintf(stdout, "http %s\nready\n", address)
	return service.Run(ctx)
}
