// Package projectorsvc assembles the projector service: the inventory projection and
// the webhook endpoint.
package projectorsvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/process"

	"golang.org/x/sync/errgroup"
)

// webhookBudget is the timeout for applying one webhook and storing its receipt. It is shorter than the HTTP server's
// write timeout.
const webhookBudget = 30 * time.Second

// Service is a projector with its connections. It cannot be run a second time.
type Service struct {
	cfg       Config
	deps      process.Deps
	conns     process.Connections
	stores    []*cosmos.ReceiptStore
	projector *projector.Projector
	receiver  servicebus.Receiver
	replays   servicebus.Attachment // whether the retry queue's receiver is attached
	health    process.Health
	mux       *http.ServeMux
	unready   context.CancelFunc // fails /readyz from the start of a shutdown
}

// New validates the configuration and creates the clients. It does not use the network.
func New(cfg Config, deps process.Deps) (*Service, error) {
	deps = deps.WithDefaults()
	counters, err := projector.NewCounters(deps.Telemetry.Metrics.Meter("oneeffect/projector"))
	if err := errors.Join(err, cfg.Validate(), cfg.check()); err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, deps: deps, mux: http.NewServeMux()}
	cfg.Concurrency = cfg.Slots + cfg.WebhookSlots
	throttle := servicebus.NewThrottle()
	if s.conns, err = cfg.Open(deps, throttle.Signal); err != nil {
		return nil, err
	}
	book := func(store *cosmos.ReceiptStore) *receipt.Recorder {
		return &receipt.Recorder{Store: store, Timeout: cfg.StoreLimit, Retention: cfg.KeepReceipts}
	}
	stock, resources := s.conns.Cosmos.Receipts(inventory.Layout), s.conns.Cosmos.Webhooks()
	s.stores = append(s.stores, stock)
	if len(cfg.Secrets) > 0 {
		s.stores = append(s.stores, resources)
	}
	s.projector = inventory.NewProjector(book(stock), counters, deps.Log)
	s.projector.Container = cfg.Containers.WithDefaults().Inventory
	counters.Start(s.projector.Name)
	counters.Start(projector.WebhookSource)
	s.health.Ready = s.checkAll
	s.receiver = servicebus.Receiver{
		Client: s.conns.ServiceBus, Topic: cfg.Topic, Subscription: cfg.Subscription, Sessions: true, Slots: cfg.Slots,
		LockDuration: cfg.Lock, SettleTimeout: cfg.SettleTimeout, Grace: cfg.Grace - cfg.SettleTimeout - constraints.Closing,
		Throttle: throttle, Log: deps.Log, Attachment: &servicebus.Attachment{}, Handled: s.health.Handled,
		Reasons: append(message.Reasons(), receipt.WriteRefused, inventory.StockOutOfRange),
	}
	webhooks := &projector.Webhooks{
		Recorder: book(resources), Secrets: cfg.Secrets, MaxBody: cfg.WebhookBody, Timeout: webhookBudget,
		Slots: make(chan struct{}, cfg.WebhookSlots), Counters: counters, Log: deps.Log,
	}
	s.mux.Handle("/webhooks/", process.Instrument(deps.Telemetry, "projector", webhooks.Handler()))
	running, cancel := context.WithCancel(context.Background())
	s.unready = cancel
	process.Probes(running, s.mux, deps.Log, s.Ready)
	s.mux.HandleFunc("GET /healthz", s.serveHealth)
	return s, nil
}

// Handler serves the webhooks and the health probes.
func (s *Service) Handler() http.Handler { return s.mux }

// Ready reports an unreachable or missing container, and a missing or forwarded
// subscription or retry queue. It ignores a Service Bus outage, during which webhooks still work.
func (s *Service) Ready(ctx context.Context) error {
	var errs []error
	for _, store := range s.stores {
		errs = append(errs, store.Check(ctx))
	}
	if err := s.checkReceivers(ctx); errors.Is(err, message.ErrNotFound) || errors.Is(err, delivery.ErrForwarded) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// checkAll is the readiness check plus the state of the Service Bus receivers.
func (s *Service) checkAll(ctx context.Context) error {
	return cmp.Or(s.Ready(ctx), s.checkReceivers(ctx))
}

func (s *Service) serveHealth(w http.ResponseWriter, r *http.Request) {
	if err := s.checkAll(r.Context()); err != nil {
		http.Error(w, message.Line(err.Error()), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "healthy")
}

// Run applies messages until ctx is cancelled, then drains and closes the connections.
func (s *Service) Run(ctx context.Context) error { return s.Serve(ctx, nil) }

// Serve is like Run, and also serves Handler on listener if listener is not nil.
func (s *Service) Serve(ctx context.Context, listener net.Listener) error {
	log := s.deps.Log
	_, unchecked := constraints.Check(s.cfg.constraints())
	constraints.Log(ctx, log, unchecked)
	log.LogAttrs(ctx, slog.LevelInfo, "webhook sources", slog.Any("sources", slices.Sorted(maps.Keys(s.cfg.Secrets))))
	stopObserving, err := s.health.Observe(s.deps.Telemetry.Metrics)
	if err != nil {
		return errors.Join(err, s.conns.Close(ctx, s.cfg.SettleTimeout))
	}
	defer stopObserving()

	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, s.unready)
	if listener != nil {
		group.Go(func() error { return process.Serve(ctx, listener, s.mux, s.receiver.Grace) })
	}
	group.Go(func() error { return s.cfg.Profile(ctx, log) })
	registerExit := func() {}
	group.Go(func() error {
		err := s.checkContainers(ctx)
		switch {
		case errors.Is(err, cosmos.ErrDiffers):
			return err
		case err != nil:
			log.LogAttrs(ctx, slog.LevelWarn, "Cosmos DB is not reachable yet", slog.Any("err", err))
			group.Go(func() error { return s.recheckContainers(ctx) })
		}
		registerExit = s.cfg.KeepRegistered(ctx, s.conns.Cosmos, s.setup(), &s.health, err == nil, log)
		if err := process.AwaitFormat(ctx, log, s.conns.Cosmos.CheckFormatIfAny); err != nil {
			return err
		}
		return s.receive(ctx)
	})
	err = group.Wait()
	registerExit() // Record the exit in the registry only now, when the webhook requests have drained too.
	return errors.Join(err, s.conns.Close(ctx, s.cfg.SettleTimeout))
}
