package worker

import (
	"context"
	"sync"

	"oneeffect/internal/observe"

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
	b := observe.Builder{Meter: meter}
	c := Counters{
		cache:      &optionCache{by: map[series][]metric.AddOption{}},
		deliveries: b.Counter("oneeffect.worker.deliveries", "{delivery}", "Message deliveries, by claim result (verdict) and settlement."),
		claims:     b.Counter("oneeffect.worker.claims", "{claim}", "Claim requests and fenced writes, by outcome."),
		renewals:   b.Counter("oneeffect.worker.lease_renewals", "{renewal}", "Lease renewals, by outcome: renewed or failed."),
		unknown:    b.Counter("oneeffect.worker.unknown_outcomes", "{call}", "Downstream calls with an unknown outcome."),
		panics:     b.Counter("oneeffect.worker.panics", "{panic}", "Handlers that panicked."),
	}
	return c, b.Err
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
