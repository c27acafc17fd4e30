package process

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	// A process is stalled once at least minFailures deliveries in a row have failed, over at least failingFor.
	minFailures = 3
	failingFor  = 5 * time.Minute
	// failuresExpire is how long a failed delivery counts towards reporting the process as stalled. It exceeds the
	// longest retry backoff, so by then this process is no longer retrying the message.
	failuresExpire = 11 * time.Minute

	// confirmAfter is the time between two health checks. The process is registered as stalled only if both fail.
	confirmAfter = 5 * time.Second
	// maxCause limits the length of the text in a worker's registration that explains why the worker is stalled. All
	// registrations share one Cosmos DB item.
	maxCause = 400
)

// Health decides whether a process is stalled: it is not ready, or deliveries fail and no work finishes.
// It is safe for concurrent use.
type Health struct {
	Ready func(context.Context) error // checks everything that the process needs to finish work

	// CheckSend, if set, checks that the process may send to the queues and topics of -send-to. It runs before each
	// renewal of the process's registration in Cosmos DB.
	CheckSend func(context.Context) *registry.SendCheck

	mu         sync.Mutex
	deliveries streak // the failed deliveries since the last successful one
	retries    streak // failures of messages that had failed before; reset when a delivery finishes work

	outbox outboxState
}

// streak is a series of failed deliveries.
type streak struct {
	failures    int
	first, last time.Time
	cause       error // the error of the last failure; Health.recovered clears it
}

func (s *streak) add(err error) {
	if s.failures == 0 || time.Since(s.last) > failuresExpire {
		s.failures, s.first = 0, time.Now()
	}
	s.failures, s.last, s.cause = s.failures+1, time.Now(), err
}

func (s *streak) stalled() bool {
	return s.cause != nil && s.failures >= minFailures && s.last.Sub(s.first) >= failingFor && time.Since(s.last) <= failuresExpire
}

// Handled records the result of a delivery, as a servicebus.Receiver reports it. A delivery that succeeds without
// finishing any work, such as a duplicate, does not prove that the cause of earlier failures is gone. So it resets the
// count of failed deliveries, but not the count of messages that fail repeatedly.
func (h *Health) Handled(repeated, finished bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err != nil:
		h.deliveries.add(err)
		if repeated {
			h.retries.add(err)
		}
	case finished:
		h.deliveries, h.retries = streak{}, streak{}
	default:
		h.deliveries = streak{}
	}
}

// recovered stops reporting the process as stalled because of failed deliveries or retries. Call it when the cause
// seems to be gone. The failure counts are not reset, so the earlier failures still count if the next delivery
// fails.
func (h *Health) recovered() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deliveries.cause, h.retries.cause = nil, nil
}

// Check returns an error if the process is stalled: it is not ready, or its deliveries or retries keep failing.
func (h *Health) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := h.Ready(ctx); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.deliveries.stalled():
		return fmt.Errorf("the last %d deliveries failed: %w", h.deliveries.failures, h.deliveries.cause)
	case h.retries.stalled():
		return fmt.Errorf("%d retries failed, and no work finished: %w", h.retries.failures, h.retries.cause)
	}
	return nil
}

// confirmedCause returns the text of Check's error if Check fails twice, confirmAfter apart. Otherwise it
// returns "".
func (h *Health) confirmedCause(ctx context.Context) string {
	if h.Check(ctx) != nil && message.Pause(ctx, confirmAfter) == nil {
		if err := h.Check(ctx); err != nil {
			return message.Clip(err.Error(), maxCause)
		}
	}
	return ""
}

// Observe reports the gauge oneeffect.process.stalled until stop is called. Each metric export calls
// [Health.Check]. attrs distinguish the workers of one process.
func (h *Health) Observe(provider metric.MeterProvider, attrs ...attribute.KeyValue) (stop func(), err error) {
	meter := provider.Meter("oneeffect/process")
	gauge, err := meter.Int64ObservableGauge("oneeffect.process.stalled", metric.WithUnit("{process}"),
		metric.WithDescription("1 while the process is not ready, or deliveries fail and no work finishes."))
	if err != nil {
		return nil, err
	}
	registration, err := meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		var stalled int64
		if h.Check(ctx) != nil {
			stalled = 1
		}
		o.ObserveInt64(gauge, stalled, metric.WithAttributes(attrs...))
		return nil
	}, gauge)
	return func() { _ = registration.Unregister() }, err
}
