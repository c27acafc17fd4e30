package worker

import (
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// The attributes of spans and metrics. docs/tracing.md lists them.
const (
	keyTask       = attribute.Key("oneeffect.task")
	keyRun        = attribute.Key("oneeffect.run")
	keyFence      = attribute.Key("oneeffect.fence")
	keyOwner      = attribute.Key("oneeffect.owner")
	keyVerdict    = attribute.Key("oneeffect.verdict")
	keyClaim      = attribute.Key("oneeffect.claim")
	keySettlement = attribute.Key("oneeffect.settlement")
	keyReason     = attribute.Key("oneeffect.reason")
	keyWait       = attribute.Key("oneeffect.wait_seconds")
	keyType       = attribute.Key("oneeffect.task_type")
	keyOutcome    = attribute.Key("oneeffect.outcome")
)

// Counters are the worker's metrics. The zero value counts nothing.
type Counters struct {
	deliveries metric.Int64Counter
	claims     metric.Int64Counter
	renewals   metric.Int64Counter
	unknown    metric.Int64Counter
	panics     metric.Int64Counter

	cache *optionCache
}

// optionCache saves an allocation for each count. Its size is limited by the number of claim
// states, settlements, outcomes and task types.
type optionCache struct {
	mu sync.RWMutex
	by map[series][]metric.AddOption
}

// NewCounters creates the instruments.
func NewCounters(meter metric.Meter) (Counters, error) {
	c := Counters{cache: &optionCache{by: map[series][]metric.AddOption{}}}
	var errs [5]error
	c.deliveries, errs[0] = meter.Int64Counter("oneeffect.worker.deliveries", metric.WithUnit("{delivery}"),
		metric.WithDescription("Message deliveries, by claim result (verdict) and settlement."))
	c.claims, errs[1] = meter.Int64Counter("oneeffect.worker.claims", metric.WithUnit("{claim}"),
		metric.WithDescription("Claim requests and fenced writes, by outcome."))
	c.renewals, errs[2] = meter.Int64Counter("oneeffect.worker.lease_renewals", metric.WithUnit("{renewal}"),
		metric.WithDescription("Lease renewals, by outcome: renewed or failed."))
	c.unknown, errs[3] = meter.Int64Counter("oneeffect.worker.unknown_outcomes", metric.WithUnit("{call}"),
		metric.WithDescription("Downstream calls with an unknown outcome."))
	c.panics, errs[4] = meter.Int64Counter("oneeffect.worker.panics", metric.WithUnit("{panic}"),
		metric.WithDescription("Handlers that panicked."))
	return c, errors.Join(errs[:]...)
}

// series identifies a time series by one or two attributes.
type series struct {
	key        attribute.Key
	value      string
	other      attribute.Key
	otherValue string
}

func (c Counters) count(ctx context.Context, in metric.Int64Counter, by series) {
	if in != nil && in.Enabled(ctx) {
		in.Add(ctx, 1, c.cache.options(by)...)
	}
}

func (k *optionCache) options(by series) []metric.AddOption {
	k.mu.RLock()
	options, ok := k.by[by]
	k.mu.RUnlock()
	if ok {
		return options
	}
	attrs := []attribute.KeyValue{by.key.String(by.value)}
	if by.other != "" {
		attrs = append(attrs, by.other.String(by.otherValue))
	}
	options = []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(attrs...))}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.by[by] = options
	return options
}

// Renewed counts a lease renewal, for claim.Manager.
func (c Counters) Renewed(ctx context.Context, err error) {
	outcome := "renewed"
	if err != nil {
		outcome = "failed"
	}
	c.count(ctx, c.renewals, series{key: keyOutcome, value: outcome})
}

// Fenced counts a write that found a newer holder, for claim.Manager.
func (c Counters) Fenced(ctx context.Context) {
	c.count(ctx, c.claims, series{key: keyOutcome, value: "fenced"})
}

func (c Counters) unknownOutcome(ctx context.Context, taskType string) {
	c.count(ctx, c.unknown, series{key: keyType, value: taskType})
}

func (c Counters) panicked(ctx context.Context, taskType string) {
	c.count(ctx, c.panics, series{key: keyType, value: taskType})
}
