// Package workersvc assembles a worker from its configuration. The worker command, the
// Go library, package oneeffecttest, the simulation and the benchmarks all use New.
package workersvc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/call/yamlhandler"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
)

// Service is a worker with its connections. It can be run only once.
type Service struct {
	standaloneParts
	peers     *peers
	cfg       Config
	deps      process.Deps
	conns     process.Connections
	yaml      yamlhandler.Loaded
	handlers  map[string]*handler.Handler
	decode    func(context.Context, delivery.Delivery) (worker.Task, error)
	publish   func(context.Context, message.Message) error // nil: no events are published
	counters  worker.Counters
	admission *admission.Controller
	receiver  servicebus.Receiver
	health    process.Health
	sources   []*exclusive.Source       // empty unless a handler is ordered
	joined    atomic.Pointer[time.Time] // set by join: when the consumer's workers began to receive

	// The worker is built once, when the lock duration is known. Until then it is nil, and
	// timing holds the durations that New validated.
	build  sync.Once
	timing constraints.Timing
	worker *worker.Worker
	handle servicebus.Handle
}

// New validates the configuration, loads the handlers and creates the clients. It does
// not use the network.
func New(cfg Config, deps process.Deps) (*Service, error) {
	if cfg.ChangeDeps != nil {
		cfg.ChangeDeps(&deps)
	}
	if len(cfg.Handlers) == 0 && cfg.HandlersFile == "" && cfg.HandlersYAML == nil {
		// The worker has only projections, which cannot be paused. So do not poll for paused task types. The worker
		// then needs no claims container.
		cfg.PausePoll = 0
	}
	s := &Service{cfg: cfg, deps: deps.WithDefaults()}
	if deps.HTTPTransport == nil {
		s.deps.HTTPTransport = httpcall.NewPool(cfg.Slots)
	}
	s.deps.HTTPTransport = httpcall.Managed(s.deps.HTTPTransport)
	var handlers map[string]*handler.Handler
	var err error
	if s.yaml, err = cfg.loadYAML(s.deps); err == nil {
		handlers, err = cfg.loadHandlers(s.yaml)
	}
	if err == nil {
		s.consumer, err = cfg.newConsumer(handlers)
	}
	timing, timingErr := cfg.startupTiming(declarations(handlers))
	if err := errors.Join(cfg.Validate(), cfg.check(), err, timingErr); err != nil {
		return nil, err
	}
	s.warnOfFallback()
	s.logSchedules(handlers)
	if cfg.OnHandlers != nil {
		cfg.OnHandlers(slices.Sorted(maps.Keys(handlers)))
	}
	s.timing, s.handlers = timing, handlers
	cfg.StoreLimit, cfg.Concurrency = timing.StoreTimeout, cfg.Slots
	throttle := servicebus.NewThrottle()
	if s.conns, err = cfg.Open(s.deps, throttle.Signal); err != nil {
		return nil, err
	}
	if err := s.wire(throttle); err != nil {
		return nil, errors.Join(err, s.close(context.Background()))
	}
	return s, nil
}

// wire creates the parts of the service that do not depend on the lock duration.
func (s *Service) wire(throttle *servicebus.Throttle) (err error) {
	meter := s.deps.Telemetry.Metrics.Meter("oneeffect/worker")
	options := admission.Options{Handlers: s.handlers, Slots: s.cfg.Slots, Poll: s.cfg.PausePoll, Worker: s.cfg.ID, Log: s.deps.Log, Meter: meter}
	s.peers = s.newPeers()
	options.Source, options.Consumer = s.setup().Source(), s.setup().Consumer
	options.Rates, options.Peers = s.conns.Cosmos.Rates(), s.peers.count
	// A worker of an existing queue stores its open circuit breakers even if it does not poll for pauses. Otherwise the
	// search for overdue claims would report the tasks that a breaker holds back.
	if s.cfg.PausePoll > 0 || s.consumer != nil && len(s.handlers) > 0 {
		options.Store, options.IgnorePauses = s.conns.Cosmos.TypesOf(options.Source), s.cfg.PausePoll == 0
	}
	if s.admission, err = admission.New(options); err != nil {
		return err
	}
	if s.counters, err = worker.NewCounters(meter, slices.Collect(maps.Keys(s.handlers))...); err != nil {
		return err
	}
	events, err := s.conns.ServiceBus.Sender(s.cfg.EventsTopicName())
	if err != nil {
		return err
	}
	s.decode, s.publish = worker.DecodeTask, events.Send
	s.receiver = servicebus.Receiver{
		Client: s.conns.ServiceBus, Queue: s.cfg.QueueName(), Slots: s.cfg.Slots,
		LockDuration: cmp.Or(s.cfg.Lock, constraints.MaxLock), SettleTimeout: s.timing.SettleTimeout, Grace: s.timing.Drain(),
		Gate: s.admission.Gate, Throttle: throttle, Log: s.deps.Log, Attachment: &servicebus.Attachment{}, Reasons: message.Reasons(),
		Room: cmp.Or(s.cfg.Room, &concurrency.Room{}), ClockSkew: s.conns.Cosmos.ClockSkew,
	}
	if s.cfg.PausePoll > 0 {
		// When this worker's calls fail, Yield lets other workers receive the next messages. That works only if this
		// worker polls the outages that they report.
		s.receiver.Yield = s.admission.Yields
	}
	s.receiver.Handled, s.health.Ready = s.health.Handled, s.Ready
	return errors.Join(s.wireSendCheck(), s.wireStandalone(), s.wireOrder())
}

// handlerFor returns the function that handles deliveries. The first call builds the
// worker for the given lock duration: that of -lock, or the one a receiver has observed.
func (s *Service) handlerFor(ctx context.Context, lock time.Duration) servicebus.Handle {
	s.build.Do(func() {
		s.timing = s.timingFor(ctx, lock)
		s.worker = s.newWorker(s.timing)
		s.handle = s.worker.Handle
		if len(s.projectors) > 0 {
			s.handle = s.consumer.WithProjections(s.worker, s.projectors)
		}
	})
	return s.handle
}

// timingFor derives the worker's durations from the lock duration, and logs them.
func (s *Service) timingFor(ctx context.Context, lock time.Duration) constraints.Timing {
	handlers := declarations(s.handlers)
	t, warnings, err := s.cfg.timing(lock, handlers)
	if err != nil {
		// Keep the durations that New validated, which are safe with any lock. Do not exit: the lock duration is
		// learned from a received message, so every restart would raise a message's delivery count.
		t = s.timing
		s.deps.Log.LogAttrs(ctx, slog.LevelError, "the configuration does not fit the queue's lock duration", slog.Any("err", err))
	}
	s.deps.Log.LogAttrs(ctx, slog.LevelInfo, "timing", slog.String("settings", t.Flags()))
	for _, warning := range warnings {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "configuration warning", slog.String("constraint", warning.Error()))
	}
	_, unchecked := constraints.Check(s.cfg.constraints(t, handlers))
	constraints.Log(ctx, s.deps.Log, unchecked)
	return t
}

// minAttempts leaves every task an attempt that runs alone, which its first never does (worker/W11).
const minAttempts = 2

func (s *Service) newWorker(t constraints.Timing) *worker.Worker {
	w := &worker.Worker{
		Claims: &claim.Manager{
			Store:   s.conns.Cosmos.Claims(),
			Process: s.cfg.ID + "/" + claim.Nonce(),
			Clock:   s.cfg.Clock,
			Timeout: t.StoreTimeout,
			Renewal: t.Renewal,
			Policy: claim.Policy{
				Lease: t.Lease, OwnerMargin: t.OwnerMargin, ChallengerMargin: t.ChallengerMargin,
				MaxStarts: max(s.cfg.MaxAttempts, minAttempts), Retention: t.Keep, Forget: s.cfg.Forget,
			},
			Fenced: func(ctx context.Context, id, taskType string) {
				s.counters.Fenced(ctx)
				s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "fenced", slog.String("task", id), slog.String("type", taskType))
			},
			Renewed: s.reportRenewal,
		},
		Decode:     s.decode,
		Handlers:   s.handlers,
		Middleware: s.cfg.Middleware,
		Publish:    s.publish,
		Admission:  s.admission,
		Peers:      s.peers.lookUp,

		StoresSecrets: len(s.cfg.SQLOutboxes) > 0,

		StoreMessage:     s.conns.Cosmos.Claims().StoreMessage,
		IndexBusinessKey: s.conns.Cosmos.Claims().IndexBusinessKey,

		RecordConsumption: s.conns.Cosmos.Claims().RecordConsumption,

		SendChildren: func(ctx context.Context, children []delivery.Child) (int, error) {
			return s.conns.ServiceBus.SendChildren(ctx, cmp.Or(s.cfg.RetryQueue, s.cfg.Queue), children)
		},
		TypeStates: s.conns.Cosmos.Types().States,

		BusyWait: t.BusyWait, PublishTimeout: t.PublishTimeout, CleanupTimeout: t.SettleTimeout, KeyWindowMargin: t.KeyMargin,
		Log:      s.deps.Log,
		Counters: s.counters,
	}
	if since := s.joined.Load(); since != nil {
		w.ReceivingSince = *since
	}
	w.ExclusiveKeys = &exclusive.Keys{Store: s.conns.Cosmos.ExclusiveKeys(), Claims: w.Claims, Pages: s.conns.Cosmos.ExclusiveKeys(), Sources: s.sources}
	return w
}

// Run handles messages until ctx is cancelled, then drains and closes the connections.
func (s *Service) Run(ctx context.Context) error { return s.Serve(ctx, nil) }

// Serve is like Run, but with a callback for the end of the startup checks. started receives the
// address of the health probes, or nil if Config.Probes is empty.
func (s *Service) Serve(ctx context.Context, started func(probes net.Addr)) (err error) {
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	defer s.addSibling()()
	group, running := errgroup.WithContext(ctx)
	var address net.Addr
	if s.cfg.Probes != "" { // before the startup checks, or another worker of the process could report it as ready
		var stopProbes func() error
		if address, stopProbes, err = process.ServeProbes(running, s.cfg.Probes, s.deps.Log, s.Ready); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stopProbes()) }()
	}
	if proceed, err := s.confirmFinishOnly(ctx); !proceed {
		return err
	}
	reachable, err := s.start(ctx)
	if err != nil {
		return err
	}
	stopObserving, err := s.health.Observe(s.deps.Telemetry.Metrics, observe.KeySource.String(s.setup().Source()))
	if err != nil {
		return err
	}
	defer stopObserving()
	if connections, ok := s.deps.HTTPTransport.(*httpcall.Connections); ok {
		defer connections.WatchCertificates(s.deps.Log, s.yaml.Certificates)()
	}
	unregister, joinsLater := func() {}, s.needsIdentity()
	defer func() { unregister() }()
	if !joinsLater {
		unregister = s.cfg.KeepRegistered(ctx, s.conns.Cosmos, s.setup(), &s.health, reachable, s.deps.Log)
	}
	if s.consumer != nil {
		defer s.consumer.RecordScopes(ctx, s.conns.Cosmos.Finder().AddScopes)()
	}
	stopAdmission, err := s.admission.Start(ctx)
	if err != nil {
		return err
	}
	defer stopAdmission()
	if started != nil {
		started(address)
	}
	group.Go(func() error { return s.cfg.Profile(running, s.deps.Log) })
	group.Go(func() error {
		if joinsLater {
			if err := s.awaitIdentity(running); err != nil || running.Err() != nil {
				return err
			}
			unregister = s.cfg.KeepRegistered(ctx, s.conns.Cosmos, s.setup(), &s.health, true, s.deps.Log)
		}
		if s.cfg.Lock != 0 {
			s.handlerFor(ctx, s.cfg.Lock)
		}
		return s.receive(running)
	})
	if err = group.Wait(); s.worker == nil {
		return err
	}
	rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timing.SettleTimeout)
	defer cancel()
	return errors.Join(err, s.worker.Wait(rest))
}

// start checks Cosmos DB. An unreachable account is not an error, because a worker may
// start before its dependencies.
func (s *Service) start(ctx context.Context) (reachable bool, err error) {
	err = s.checkClaims(ctx)
	if err := s.conns.Cosmos.CheckAccount(); err != nil {
		return false, err
	}
	if errors.Is(err, cosmos.ErrNoClock) || errors.Is(err, message.ErrUpgradeRequired) {
		return false, err
	}
	if err != nil {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "Cosmos DB is not reachable yet", slog.Any("err", err))
		return false, nil
	}
	if err := s.join(ctx); errors.Is(err, queues.ErrIdentity) && ctx.Err() == nil { // awaitIdentity handles any other
		return false, err
	}
	return true, nil
}

// Ready returns nil if the worker is receiving and can reach its containers.
func (s *Service) Ready(ctx context.Context) error {
	return errors.Join(s.receiver.Attachment.Check(ctx), s.checkClaims(ctx), s.checkStandalone(ctx))
}

func (s *Service) close(ctx context.Context) error {
	s.yaml.Close()
	return s.conns.Close(ctx, s.timing.SettleTimeout)
}

// Receiver returns the receiver and its handler, for a benchmark that starts and stops
// receiving on warm connections. Use it instead of Run, with a PausePoll of zero, and
// call release at the end.
func (s *Service) Receiver() (r servicebus.Receiver, newHandler servicebus.NewHandler, release func(context.Context) error) {
	return s.receiver, s.handlerFor, s.close
}

// reportRenewal counts a lease renewal, and logs a failed one. When the lease expires, the downstream call is
// cancelled. Without this log line, that would look like a failure of the downstream.
func (s *Service) reportRenewal(ctx context.Context, id, taskType string, err error) {
	s.counters.Renewed(ctx, id, taskType, err)
	if err != nil && !errors.Is(err, claim.ErrFenced) {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "lease not renewed; a call is cancelled when it expires", slog.String("task", id), slog.String("type", taskType),
			slog.String("remedy", "check Cosmos DB; a longer -lease tolerates a longer outage"), slog.Any("err", err))
	}
}
