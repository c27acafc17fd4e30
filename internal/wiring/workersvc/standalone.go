package workersvc

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"

	"golang.org/x/sync/errgroup"
)

// Standalone configures a worker on another system's queue or subscription.
type Standalone struct {
	decoder.Options
	Topic, Subscription string
	RetryQueue          string
	FinishOnly          bool          // receive only from RetryQueue
	Forget              time.Duration // how long a finished task's key is remembered; zero: for good
}

func (c *Standalone) register(flags *flag.FlagSet) {
	flags.StringVar(&c.Format, "format", c.Format, `message format: task for the orchestrator's messages, or json, raw, cloudevents, eventgrid, masstransit or nservicebus for standalone mode (default "task")`)
	flags.StringVar(&c.Key, "key", c.Key, "standalone mode: jq expression for the deduplication key, over body, payload, properties, messageId, subject, correlationId and sessionId (default: the format's message id; required for json and raw)")
	flags.BoolFunc("strict-key", "standalone mode: dead-letter a message if -key builds a null or missing value into its key, which could make different messages duplicates; -strict-key=false uses such a key (default: true)", func(value string) error {
		strict, err := strconv.ParseBool(value)
		c.AllowNullKeyParts = err == nil && !strict
		return err
	})
	flags.StringVar(&c.Type, "type", c.Type, "standalone mode: handler that runs every message (default: chosen by the message's type)")
	flags.StringVar(&c.TypeFrom, "type-from", c.TypeFrom, "standalone mode: jq expression for a message's type, over the inputs of -key, or none to deduplicate by key alone; the type chooses the handler and is part of the claim id (default: the format's type, which is the Subject for json and raw)")
	flags.StringVar(&c.Consumer, "consumer", c.Consumer, "standalone mode: name within which keys are deduplicated; set it to the old name when a queue replaces another, because under a new one processed messages run again (default: the path of the queue or subscription)")
	flags.StringVar(&c.Topic, "topic", c.Topic, "standalone mode: topic to receive from instead of a queue; requires -subscription")
	flags.StringVar(&c.Subscription, "subscription", c.Subscription, "standalone mode: subscription to receive from; requires -topic")
	flags.StringVar(&c.RetryQueue, "retry-queue", c.RetryQueue, "standalone mode: this consumer's own queue for scheduled retries, timers and children; it also gets replays and signals' wake-ups if the source is a subscription or a worker has -finish-only (default: the source queue; a subscription retries in place)")
	flags.DurationVar(&c.Forget, "forget", c.Forget, "standalone mode: time after a task has completed or was cancelled at which its key is forgotten, so that a message with that key runs again; at least -keep, as in 2160h (default: a key is remembered for good)")
	flags.BoolVar(&c.FinishOnly, "finish-only", c.FinishOnly, "standalone mode: receive only from -retry-queue, so that the tasks already received finish and new messages stay on the source, as before a rollback; the source must not require sessions")
}

func (c *Config) source() decoder.Source {
	return decoder.Source{Queue: c.Queue, Topic: c.Topic, Subscription: c.Subscription, RetryQueue: c.RetryQueue}
}

// newConsumer returns the decoder for an existing queue, or nil for a worker that receives the orchestrator's tasks.
func (c *Config) newConsumer(handlers map[string]*handler.Handler) (*decoder.Consumer, error) {
	o := c.Options
	if o.Format == "" && len(handlers) == 0 && len(o.Projections) > 0 {
		o.Format = decoder.FormatJSON
	}
	if !o.Enabled() {
		if cmp.Or(o.Key, o.Type, o.TypeFrom, o.Consumer, c.Topic, c.Subscription, c.RetryQueue) != "" || o.KeyFunc != nil || c.FinishOnly || len(o.Projections) > 0 {
			return nil, errors.New("-key, -type, -type-from, -consumer, -topic, -subscription, -retry-queue, -finish-only and projections require standalone mode: set -format, for example to json")
		}
		return nil, c.checkSource(handlers, false)
	}
	o.Consumer = cmp.Or(o.Consumer, c.source().Consumer())
	o.Unquoting = map[string]bool{}
	for name, h := range handlers {
		o.Unquoting[name] = h.Unquotes
	}
	consumer, err := decoder.NewConsumer(o, slices.Collect(maps.Keys(handlers)))
	return consumer, errors.Join(c.source().Validate(), c.checkFinishOnly(), c.checkSource(handlers, true), err)
}

// standaloneParts are the parts of a Service that are zero outside standalone mode.
type standaloneParts struct {
	consumer   *decoder.Consumer
	retries    servicebus.Attachment           // whether the retry queue's receiver is attached
	stores     map[string]*cosmos.ReceiptStore // by container
	projectors map[string]*projector.Projector // by container
	outboxes   map[string]*outgoing.Dispatcher // by container; only those with a projection that sends messages
}

// keepReceipts is the retention of a versioned projection's receipts. After a receipt expires, a duplicate is still
// rejected, because its version is not newer than the stored version.
const keepReceipts = 60 * 24 * time.Hour

// wireStandalone configures the receiver for an existing queue or subscription, and creates the projectors. For a
// worker on the task queue, it only warns of handler names that are too long.
func (s *Service) wireStandalone() error {
	if s.consumer == nil {
		s.warnOfLongNames()
		return nil
	}
	if process.CheckLine("-consumer", s.cfg.Consumer) != nil {
		s.deps.Log.LogAttrs(context.Background(), slog.LevelWarn, "-consumer (ONEEFFECT_WORKER_CONSUMER) has a line break or another control character, which is part of every claim id",
			slog.String("consumer", s.cfg.Consumer),
			slog.String("remedy", "if messages were processed with this name, keep it, or they can run again; otherwise remove the character"))
	}
	s.decode, s.consumer.Log = s.consumer.Decode, s.deps.Log
	r := &s.receiver
	r.Queue, r.Topic, r.Subscription, r.RetryQueue = s.cfg.Queue, s.cfg.Topic, s.cfg.Subscription, s.cfg.RetryQueue
	if s.cfg.FinishOnly {
		r.Queue, r.Topic, r.Subscription, r.RetryQueue = s.cfg.RetryQueue, "", "", ""
	}
	r.AnyBody, r.RetryInPlace = true, true
	r.Sessions = restrictingOption(s.handlers) == "" // in case the source is recreated after confirmSource
	if s.cfg.EventsTopic == "" {
		s.publish = nil
	}
	if len(s.cfg.Projections) == 0 {
		return nil
	}
	r.Reasons = append(r.Reasons, receipt.WriteRefused)
	r.Gate = nil // keep receiving for the projections, even while no handler can run
	counters, err := projector.NewCounters(s.deps.Telemetry.Metrics.Meter("oneeffect/projector"))
	if err != nil {
		return err
	}
	s.stores, s.projectors = map[string]*cosmos.ReceiptStore{}, map[string]*projector.Projector{}
	for _, p := range s.cfg.Projections {
		store := s.conns.Cosmos.Receipts(p.Layout())
		recorder := &receipt.Recorder{Store: store, Timeout: s.timing.StoreTimeout, Retention: keepReceipts}
		s.stores[p.Container] = store
		counters.Start(p.Container)
		s.projectors[p.Container] = &projector.Projector{Name: p.Container, Container: p.Container, Recorder: recorder, Counters: counters, Log: s.deps.Log}
	}
	return s.wireOutboxes()
}

// warnOfLongNames warns of handler names that are not valid types for a submitted task. They are not an error,
// because a standalone worker, which accepts such names, may share the handlers file.
func (s *Service) warnOfLongNames() {
	for name := range s.handlers {
		if err := message.CheckType(name); err != nil {
			s.deps.Log.LogAttrs(context.Background(), slog.LevelWarn, "no submitted task can have this handler's type",
				slog.String("type", name), slog.Any("err", err), slog.String("remedy", "shorten the name, or set -format to read an existing queue"))
		}
	}
}

// ProjectionStore returns the store of a configured projection's container.
func (s *Service) ProjectionStore(container string) receipt.Store { return s.stores[container] }

// receive runs a receiver for the source, and a second one for the retry queue, if there is one. With -finish-only,
// the first receiver reads the retry queue, and there is no second.
func (s *Service) receive(ctx context.Context) error {
	if err := s.confirmSource(ctx); err != nil {
		return err
	}
	if err := s.confirmOrder(ctx); err != nil {
		return err
	}
	if err := s.awaitContainers(ctx); err != nil {
		return err
	}
	checkFormat := s.conns.Cosmos.CheckFormat
	if len(s.handlers) == 0 {
		checkFormat = s.conns.Cosmos.CheckFormatIfAny
	}
	if err := process.AwaitFormat(ctx, s.deps.Log, checkFormat); err != nil {
		return err
	}
	if err := s.conns.Cosmos.CheckAccount(); err != nil { // start has not seen the account if Cosmos DB was unreachable
		return err
	}
	defer s.startRelays(ctx)()
	defer s.runSQLOutboxes(ctx)()
	stopWatching, err := s.watchOverdue(ctx)
	if err != nil {
		return err
	}
	defer stopWatching()
	defer s.sweep(ctx)()
	defer s.runSchedules(ctx)()
	group, ctx := errgroup.WithContext(ctx)
	s.maintainOrder(ctx, group)
	if s.receiver.RetryQueue == "" {
		group.Go(func() error { return s.receiver.RunWith(ctx, s.handlerFor) })
		return group.Wait()
	}
	source := s.receiver
	source.Running = make(concurrency.Semaphore, s.cfg.Slots) // -slots limits both receivers together
	retries := source
	retries.Queue, retries.Topic, retries.Subscription, retries.RetryQueue = s.cfg.RetryQueue, "", "", ""
	retries.Attachment, retries.Throttle = &s.retries, nil
	group.Go(func() error { return source.RunWith(ctx, s.handlerFor) })
	group.Go(func() error { return retries.RunWith(ctx, s.handlerFor) })
	return group.Wait()
}

// awaitContainers waits until the projections' containers exist or ctx is cancelled.
// A container with another partition key, or with a unique key, is an error.
func (s *Service) awaitContainers(ctx context.Context) error {
	for ctx.Err() == nil {
		var errs []error
		for _, p := range s.cfg.Projections {
			err := s.stores[p.Container].CheckContainer(ctx, s.deps.Log)
			if p.CreateContainer && errors.Is(err, cosmos.ErrNoContainer) {
				// Index the outbox entries even if the projection sends no messages, because a later version of it may.
				err = s.stores[p.Container].Create(ctx, outgoing.IndexedPath)
			}
			errs = append(errs, err)
		}
		err := errors.Join(errs...)
		if err == nil || errors.Is(err, cosmos.ErrDiffers) {
			return err
		}
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "Cosmos DB is not reachable yet", slog.Any("err", err))
		_ = message.Pause(ctx, 10*time.Second) // the loop checks ctx
	}
	return nil
}

// checkStandalone reports a retry queue or projection container that cannot be used.
func (s *Service) checkStandalone(ctx context.Context) (err error) {
	if s.receiver.RetryQueue != "" {
		err = s.retries.Check(ctx)
	}
	for _, store := range s.stores {
		err = errors.Join(err, store.Check(ctx))
	}
	return err
}

// checkClaims checks the claims container. A worker with only projections needs none.
func (s *Service) checkClaims(ctx context.Context) error {
	if len(s.handlers) == 0 {
		return nil
	}
	return s.conns.Cosmos.Claims().CheckClock(ctx)
}
