package workersvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/worker"
)

// orderedTypes returns the names of the ordered handlers, sorted.
func orderedTypes(handlers map[string]*handler.Handler) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(handlers)), func(name string) bool { return !handlers[name].Ordered })
}

// wireOrder gives a worker with an ordered handler a view of its source, and one of its retry queue, which gets the starts.
func (s *Service) wireOrder() error {
	if len(orderedTypes(s.handlers)) == 0 {
		return nil
	}
	contradicted, err := worker.NewContradictions(s.deps.Telemetry.Metrics.Meter("oneeffect/worker"))
	if err != nil {
		return err
	}
	sharers := &peekSharers{peers: s.peers}
	for _, entity := range slices.DeleteFunc([]string{s.cfg.source().Entity(), s.cfg.RetryQueue}, func(name string) bool { return name == "" }) {
		browser, err := s.conns.ServiceBus.Browser(entity, sharers.count)
		if err != nil {
			return err
		}
		source := &exclusive.Source{Entity: entity, Peek: browser.Peek, Floors: s.conns.Cosmos.ExclusiveKeys(), Contradicted: contradicted}
		s.sources = append(s.sources, source.Init(s.setup().Consumer))
	}
	s.receiver.Received = func(w delivery.Waiting) {
		for _, source := range s.sources {
			if source.Entity == w.Entity {
				source.Note(w)
			}
		}
	}
	return nil
}

// maintainOrder adds the upkeep of each view to group. It ends the worker if a source turns out to be partitioned.
func (s *Service) maintainOrder(ctx context.Context, group *errgroup.Group) {
	for _, source := range s.sources {
		group.Go(func() error {
			err := source.Maintain(ctx, func(err error) {
				s.deps.Log.LogAttrs(ctx, slog.LevelDebug, "a starting worker may peek at more messages", slog.Any("err", err))
			})
			if err != nil {
				return s.refuseOrder(servicebus.Entity{Name: source.Entity, Partitioned: true}.CheckOrder())
			}
			return nil
		})
	}
}

// tidyKeys removes the lines and items that were left behind, as by a waiter that was cancelled.
func (s *Service) tidyKeys(ctx context.Context, pace claim.Pace) error {
	const idle, most = time.Hour, 10_000
	db := s.conns.Cosmos
	keys := &exclusive.Keys{Store: db.ExclusiveKeys(), Pages: db.ExclusiveKeys(), Sources: s.sources, Claims: &claim.Manager{Store: db.Claims(), Timeout: operatorTimeout}}
	items, failed := db.Finder().KeyItems(ctx, time.Now().Add(-idle), false, most)
	for key := range items {
		if err := pace(ctx); err != nil {
			return err
		}
		failed = cmp.Or(failed, keys.Tidy(ctx, key, time.Now()))
	}
	return failed
}

func (s *Service) refuseOrder(cause error) error {
	return refuseSource(fmt.Sprintf("handler %q is ordered (WithOrdered or limits.ordered)", orderedTypes(s.handlers)[0]), cause.Error())
}

// confirmOrder returns an error if the messages or settings of the source, or of the retry queue, show that it keeps no order.
// A worker may lack the right to read those settings, so any other error is only logged.
func (s *Service) confirmOrder(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeRetry)
	defer cancel()
	for _, source := range s.sources {
		// A namespace may reject this peek. The first message of a second partition then shows the same.
		if page, _ := source.Peek(ctx, servicebus.LastSequence, 1); len(page) > 0 && page[0].Sequence > servicebus.LastSequence {
			return s.refuseOrder(servicebus.Entity{Name: source.Entity, Partitioned: true}.CheckOrder())
		}
	}
	if len(s.sources) == 0 || s.deps.Dial != nil && s.deps.Management == nil { // a dialer does not carry those requests
		return nil
	}
	options, err := s.cfg.BrokerOptionsWith(s.deps)
	if err != nil {
		return err
	}
	manager, err := servicebus.Manage(options)
	if err != nil {
		return err
	}
	var source, retries servicebus.Entity
	if s.cfg.Topic != "" {
		source, err = manager.Subscription(ctx, s.cfg.Topic, s.cfg.Subscription)
	} else {
		source, err = manager.Queue(ctx, s.cfg.Queue)
	}
	if err == nil && s.cfg.RetryQueue != "" {
		retries, err = manager.Queue(ctx, s.cfg.RetryQueue)
	}
	if cause := errors.Join(source.CheckOrder(), retries.CheckOrder()); cause != nil {
		return s.refuseOrder(cause)
	}
	if err != nil {
		s.deps.Log.LogAttrs(ctx, slog.LevelInfo, "cannot check that the source keeps the order of its messages",
			slog.String("remedy", "run taskctl doctor once"), slog.Any("err", err))
	}
	return nil
}

// A worker counts the others again before it has spent some more credits: few at first, so that the workers that start on one backlog
// soon know of each other, and more while the count stays the same. So light traffic costs few reads.
const firstRecount, lastRecount = 20, 320

// peekSharers counts the live workers of the namespace that have an ordered handler.
type peekSharers struct {
	peers                  *peers
	workers, period, spent atomic.Int64
}

func (p *peekSharers) count(ctx context.Context, spent, wanted int) int {
	if workers := p.workers.Load(); workers > 0 && p.spent.Add(int64(spent))+int64(wanted) < p.period.Load() {
		return int(workers)
	}
	p.spent.Store(0)
	fleet, _ := p.peers.readSince(ctx, time.Now()) // after an error, the last result
	workers, period := int64(max(fleet.In(p.peers.own.Namespace).CountOrdering(), 1)), int64(firstRecount)
	if p.workers.Swap(workers) == workers {
		period = min(2*p.period.Load(), lastRecount)
	}
	p.period.Store(max(period, firstRecount))
	return int(workers)
}
