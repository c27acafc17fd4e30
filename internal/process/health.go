package process

import (
	"context"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/message"
	"oneeffect/internal/registry"
)

const (
	// A process is stalled once at least minFailures deliveries in a row have failed, over at least failingFor.
	minFailures = 3
	failingFor  = 5 * time.Minute
	// failuresExpire is how long a failure counts. It exceeds the longest retry backoff, so after it this process is
	// no longer retrying the message.
	failuresExpire = 11 * time.Minute

	// confirmAfter is the time between two health checks. A stall is registered only if both find it.
	confirmAfter = 5 * time.Second
	// maxCause limits the length of a stall's cause in a registration, because all registrations share one item.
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
	deliveries streak // the failures since any delivery succeeded
	retries    streak // failures of messages that had failed before, since work last finished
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

// Handled records the result of a delivery, as a servicebus.Receiver reports it.
// A success that finished no work, such as a duplicate, may not have needed the operation that fails.
// So it resets the count of failed deliveries, but not the count of messages that fail repeatedly.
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

// recovered clears a stall that failed deliveries have caused. Call it when something else suggests that their cause
// is gone. That may be wrong, so the earlier failures still count if the next delivery fails too.
func (h *Health) recovered() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deliveries.cause, h.retries.cause = nil, nil
}

// Check returns the cause of a stall, or nil.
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

// confirmedCause returns the cause of a stall that two checks have found, or "".
func (h *Health) confirmedCause(ctx context.Context) string {
	if h.Check(ctx) != nil && message.Pause(ctx, confirmAfter) == nil {
		if err := h.Check(ctx); err != nil {
			return message.Clip(err.Error(), maxCause)
		}
	}
	return ""
}

// Observe reports the gauge oneeffect.process.stalled until stop is called. Each export runs one check.
func (h *Health) Observe(provider metric.MeterProvider) (stop func(), err error) {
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
		o.ObserveInt64(gauge, stalled)
		return nil
	}, gauge)
	return func() { _ = registration.Unregister() }, err
}
