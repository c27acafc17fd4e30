package workersvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
)

const (
	overdueInterval = 5 * time.Minute
	// overdueReserved is how long one worker's search for overdue claims stops the other workers from searching.
	// It is a little shorter than overdueInterval, so that the same worker usually searches next.
	overdueReserved = overdueInterval - 10*time.Second
	overdueTimeout  = 4 * time.Minute
)

// watchOverdue exports the number of overdue claims as a metric until stop is called. Among the workers with the same
// consumer name, only one searches for those claims and reports the metric.
func (s *Service) watchOverdue(ctx context.Context) (stop func(), err error) {
	if s.consumer == nil || len(s.handlers) == 0 {
		return func() {}, nil
	}
	var count atomic.Pointer[int64]
	meter := s.deps.Telemetry.Metrics.Meter("oneeffect/worker")
	gauge, gaugeErr := meter.Int64ObservableGauge("oneeffect.worker.overdue", metric.WithUnit("{claim}"),
		metric.WithDescription("Unfinished claims of an existing queue whose message should long have come back."))
	source := metric.WithAttributes(observe.KeySource.String(s.setup().Source()))
	callback, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		if n := count.Load(); n != nil {
			o.ObserveInt64(gauge, *n, source)
		}
		return nil
	}, gauge)
	if err = errors.Join(gaugeErr, err); err != nil {
		return nil, fmt.Errorf("register the gauge of overdue claims: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for message.Pause(ctx, overdueInterval) == nil {
			if n, err := s.countOverdue(ctx); err == nil {
				count.Store(n)
			} else if ctx.Err() == nil {
				s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "overdue claims not counted", slog.Any("err", err))
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
		_ = callback.Unregister() // fails only if the provider has shut down
	}, nil
}

// countOverdue returns the number of overdue claims, or nil if another worker has searched recently.
func (s *Service) countOverdue(ctx context.Context) (*int64, error) {
	ctx, cancel := context.WithTimeout(delivery.InBackground(ctx), overdueTimeout)
	defer cancel()
	db := s.conns.Cosmos
	op := queues.Source{
		From: s.cfg.source(), Consumer: s.cfg.Consumer, Bus: s.conns.ServiceBus, Records: db.Finder(),
		Warn: func(text string) {
			s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "the count of overdue claims may be wrong", slog.String("cause", text))
		},
	}
	if reserved, err := db.Finder().ReserveSearch(ctx, op.ConsumerName(), overdueReserved); !reserved {
		return nil, err
	}
	// Leave out FAILED claims, which have already raised the dead-letter alert.
	overdue, err := op.OverdueWith(ctx, claim.StatusInProgress)
	if len(overdue) > 0 {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "overdue claims", slog.Int("count", len(overdue)),
			slog.String("remedy", "send their messages again; taskctl dead-letters list "+op.From.Flags()+" shows the keys"))
	}
	return new(int64(len(overdue))), err
}
