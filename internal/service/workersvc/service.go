// Package workersvc assembles a worker from its configuration. The worker command, the
// Go library, the test kit, the simulation and the benchmarks all use New.
package workersvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/admission"
	"oneeffect/internal/claim"
	"oneeffect/internal/constraints"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/delivery"
	"oneeffect/internal/httpcall"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/worker"
	"oneeffect/internal/yamlhandler"
)

// Service is a worker with its connections. It runs once.
type Service struct {
	standaloneParts
	cfg       Config
	deps      process.Deps
	timing    constraints.Timing // provisional until the lock duration is known
	lockKnown sync.Once
	conns     process.Connections
	transport *http.Transport // nil if the caller supplied one
	yaml      yamlhandler.Loaded
	worker    *worker.Worker
	admission *admission.Controller
	receiver  servicebus.Receiver
}

// New validates the configuration, loads the handlers and creates the clients. It does
// not use the network.
func New(cfg Config, deps process.Deps) (*Service, error) {
	if len(cfg.Handlers) == 0 && cfg.HandlersFile == "" && cfg.HandlersYAML == nil {
		cfg.PausePoll = 0 // projections are not paused, and need no claims container
	}
	s := &Service{cfg: cfg, deps: deps.WithDefaults()}
	if deps.HTTPTransport == nil {
		s.transport = httpcall.NewPool(cfg.Slots)
		s.deps.HTTPTransport = s.transport
	}
	cfg.Handlers, cfg.Optional = withDefaults(cfg.Handlers), withDefaults(cfg.Optional)
	var handlers map[string]message.Handler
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
	if cfg.OnHandlers != nil {
		cfg.OnHandlers(slices.Sorted(maps.Keys(handlers)))
	}
	s.timing = timing
	cfg.StoreLimit, cfg.Concurrency = timing.StoreTimeout, cfg.Slots
	throttle := servicebus.NewThrottle()
	if s.conns, err = cfg.Open(s.deps, throttle.Pull); err != nil {
		return nil, err
	}
	if s.admission, err = s.newAdmission(handlers); err != nil {
		return nil, errors.Join(err, s.close(context.Background()))
	}
	s.receiver = servicebus.Receiver{
		Client: s.conns.ServiceBus, Queue: cfg.QueueName(), Slots: cfg.Slots,
		LockDuration: cfg.Lock, SettleTimeout: timing.SettleTimeout, Grace: timing.Drain(),
		Gate: s.admission.Gate, Throttle: throttle, Log: s.deps.Log, Attachment: &servicebus.Attachment{},
	}
	if s.worker, err = s.newWorker(handlers); err != nil {
		return nil, errors.Join(err, s.close(context.Background()))
	}
	if err := s.wireStandalone(); err != nil {
		return nil, errors.Join(err, s.close(context.Background()))
	}
	return s, nil
}

func (s *Service) newAdmission(handlers map[string]message.Handler) (*admission.Controller, error) {
	options := admission.Options{
		Handlers: handlers, Slots: s.cfg.Slots, Poll: s.cfg.PausePoll, Worker: s.cfg.ID,
		Log: s.deps.Log, Meter: s.deps.Telemetry.Metrics.Meter("oneeffect/worker"),
	}
	if s.cfg.PausePoll > 0 {
		options.Store = s.conns.Cosmos.Types()
	}
	return admission.New(options)
}

// newWorker wires everything except the durations, which setLock adds.
func (s *Service) newWorker(handlers map[string]message.Handler) (*worker.Worker, error) {
	events, err := s.conns.ServiceBus.Sender(s.cfg.EventsTopicName())
	if err != nil {
		return nil, err
	}
	counters, err := worker.NewCounters(s.deps.Telemetry.Metrics.Meter("oneeffect/worker"))
	if err != nil {
		return nil, err
	}
	return &worker.Worker{
		Claims: &claim.Manager{
			Store:   s.conns.Cosmos.Claims(),
			Process: s.cfg.ID + "/" + claim.Nonce(),
			Clock:   s.cfg.Clock,
			Fenced: func(ctx context.Context, id string) {
				counters.Fenced(ctx)
				s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "fenced", slog.String("task", id))
			},
			Renewed: counters.Renewed,
		},
		Handlers:  handlers,
		Publish:   events.Send,
		Admission: s.admission,
		Upgraded: func(ctx context.Context) bool {
			version, err := s.conns.Cosmos.Format(ctx)
			return err == nil && version >= cosmos.Format2
		},
		Log:      s.deps.Log,
		Counters: counters,
	}, nil
}

// setLock derives the worker's durations from the lock duration. It is called once, before
// the first message is handled.
func (s *Service) setLock(ctx context.Context, lock time.Duration) {
	handlers := declarations(s.worker.Handlers)
	t, warnings, err := s.cfg.timing(lock, handlers)
	if err != nil {
		// The durations that New validated are safe with any lock. Exiting here would
		// spend a delivery on every restart.
		t = s.timing
		s.deps.Log.LogAttrs(ctx, slog.LevelError, "the configuration does not fit the queue's lock duration", slog.Any("err", err))
	}
	s.deps.Log.LogAttrs(ctx, slog.LevelInfo, "timing", slog.String("settings", t.Flags()))
	for _, warning := range warnings {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "configuration warning", slog.String("constraint", warning.Error()))
	}
	_, unchecked := constraints.Check(s.cfg.constraints(t, handlers))
	constraints.Log(ctx, s.deps.Log, unchecked)

	w := s.worker
	s.timing = t
	w.Claims.Timeout, w.Claims.Renewal = t.StoreTimeout, t.Renewal
	w.Claims.Policy = claim.Policy{
		Lease: t.Lease, OwnerMargin: t.OwnerMargin, ChallengerMargin: t.ChallengerMargin,
		MaxAttempts: s.cfg.MaxAttempts, Retention: t.Keep,
	}
	w.BusyWait, w.PublishTimeout, w.SettleTimeout, w.KeyMargin = t.BusyWait, t.PublishTimeout, t.SettleTimeout, t.KeyMargin
}

// handle is the receiver's callback. The first delivery reveals the lock duration.
func (s *Service) handle(ctx context.Context, d delivery.Delivery) delivery.Settlement {
	s.lockKnown.Do(func() { s.setLock(ctx, d.Lock) })
	if s.consumer != nil {
		return s.consumer.Handle(ctx, d)
	}
	return s.worker.Handle(ctx, d)
}

// Run handles messages until ctx is cancelled, then drains and closes the connections.
func (s *Service) Run(ctx context.Context) error { return s.Serve(ctx, nil) }

// Serve is Run with a callback for the end of the startup checks. started receives the
// address of the health probes, or nil if Config.Probes is empty.
func (s *Service) Serve(ctx context.Context, started func(probes net.Addr)) (err error) {
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if err := s.start(ctx); err != nil {
		return err
	}
	stopAdmission, err := s.admission.Start(ctx)
	if err != nil {
		return err
	}
	defer stopAdmission()
	group, running := errgroup.WithContext(ctx)
	var address net.Addr
	if s.cfg.Probes != "" {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.cfg.Probes)
		if err != nil {
			return errors.Join(fmt.Errorf("listen: %w (choose another address with -probes)", err), group.Wait())
		}
		address = listener.Addr()
		mux := http.NewServeMux()
		process.Probes(running, mux, s.deps.Log, s.Ready)
		group.Go(func() error { return process.Serve(running, listener, mux, s.receiver.Grace) })
	}
	if started != nil {
		started(address)
	}
	group.Go(func() error { return s.cfg.Profile(running, s.deps.Log) })
	group.Go(func() error { return s.receive(running) })
	err = group.Wait()
	rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timing.SettleTimeout)
	defer cancel()
	return errors.Join(err, s.worker.Wait(rest))
}

// start checks Cosmos DB. An unreachable account is not an error, because a worker may
// start before its dependencies.
func (s *Service) start(ctx context.Context) error {
	if s.cfg.Lock != 0 {
		s.lockKnown.Do(func() { s.setLock(ctx, s.cfg.Lock) })
	}
	err := s.checkClaims(ctx) // also gives an empty database its format version
	if errors.Is(err, cosmos.ErrNoClock) {
		return err
	}
	if err != nil {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "Cosmos DB is not reachable yet", slog.Any("err", err))
	}
	return nil
}

// Ready returns nil if the worker is receiving and can reach its containers.
func (s *Service) Ready(ctx context.Context) error {
	return errors.Join(s.receiver.Attachment.Check(ctx), s.checkClaims(ctx), s.checkStandalone(ctx))
}

func (s *Service) close(ctx context.Context) error {
	s.yaml.Close()
	if s.transport != nil {
		s.transport.CloseIdleConnections()
	}
	return s.conns.Close(ctx, s.timing.SettleTimeout)
}
