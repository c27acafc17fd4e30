package worker

import (
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// What spans and measurements of a worker say. docs/tracing.md lists them.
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

// Counters are what an operator watches of a worker. Their zero counts nothing.
type Counters struct {
	deliveries metric.Int64Counter
	claims     metric.Int64Counter
	renewals   metric.Int64Counter
	unknown    metric.Int64Counter
	panics     metric.Int64Counter

	known *known
}

// known are the options for what was counted before. There are as many as verdicts,
// settlements, outcomes and task types.
type known struct {
	mu sync.RWMutex
	by map[series][]metric.AddOption
}

// NewCounters makes them.
func NewCounters(meter metric.Meter) (Counters, error) {
	c := Counters{known: &known{by: map[series][]metric.AddOption{}}}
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

// series is what counts differ by: an attribute, and another one or none.
type series struct {
	key         attribute.Key
	value       string
	other       attribute.Key
	valueOfThat string
}

// count adds one, if anybody counts.
func (c Counters) count(ctx context.Context, in metric.Int64Counter, by series) {
	if in != nil && in.Enabled(ctx) {
		in.Add(ctx, 1, c.known.options(by)...)
	}
}

func (k *known) options(by series) []metric.AddOption {
	k.mu.RLock()
	options, ok := k.by[by]
	k.mu.RUnlock()
	if ok {
		return options
	}
	says := []attribute.KeyValue{by.key.String(by.value)}
	if by.other != "" {
		says = append(says, by.other.String(by.valueOfThat))
	}
	options = []metric.AddOption{metric.WithAttributeSet(attribute.NewSet(says...))}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.by[by] = options
	return options
}

// Renewed counts a renewal, for the desk of claims.
func (c Counters) Renewed(ctx context.Context, err error) {
	outcome := "renewed"
	if err != nil {
		outcome = "failed"
	}
	c.count(ctx, c.renewals, series{key: keyOutcome, value: outcome})
}

// Fenced counts a write that found a newer grant, for the desk of claims.
func (c Counters) Fenced(ctx context.Context) {
	c.count(ctx, c.claims, series{key: keyOutcome, value: "fenced"})
}

func (c Counters) unknownOutcome(ctx context.Context, taskType string) {
	c.count(ctx, c.unknown, series{key: keyType, value: taskType})
}

func (c Counters) panicked(ctx context.Context, taskType string) {
	c.count(ctx, c.panics, series{key: keyType, value: taskType})
}

// observeClaim records in the delivery's span and counts what came of asking for the claim.
// A suppressed duplicate links to the work that it repeats, and a takeover to the
// work that it takes over.
func (w *Worker) observeClaim(ctx context.Context, v claim.State, err error) {
	outcome := "error"
	if err == nil {
		outcome = v.Kind.String()
	}
	before, known := earlier(v)
	if v.Kind == claim.Acquired && known && before.End == claim.EndExpired {
		outcome = "takeover"
	}
	w.Counters.count(ctx, w.Counters.claims, series{key: keyOutcome, value: outcome})
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(keyClaim.String(outcome), keyFence.Int64(v.Claim.Fence), keyOwner.String(v.Claim.Owner))
	if origin := spanContext(before.Trace); known && origin.IsValid() {
		span.AddLink(trace.Link{SpanContext: origin})
	}
}

// earlier is the attempt that a verdict refers to: of a grant the one before it, of
// all others the last, which made the result or holds the claim.
func earlier(v claim.State) (claim.Attempt, bool) {
	last := len(v.Claim.Attempts) - 1
	if v.Kind == claim.Acquired {
		last--
	}
	if last < 0 {
		return claim.Attempt{}, false
	}
	return v.Claim.Attempts[last], true
}

// observeDelivery records in the delivery's span, and counts, how it ended.
func (w *Worker) observeDelivery(ctx context.Context, v claim.State, s delivery.Settlement, err error) {
	verdict := v.Kind.String()
	if err != nil {
		verdict = "error"
	}
	w.Counters.count(ctx, w.Counters.deliveries, series{keyVerdict, verdict, keySettlement, s.Action.String()})
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(keyVerdict.String(verdict), keyFence.Int64(v.Claim.Fence), keySettlement.String(s.Action.String()))
	if s.Action == delivery.ScheduleRetry {
		span.SetAttributes(keyWait.Float64(s.Delay.Seconds()))
	}
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, message.Line(err.Error()))
	} else if v.Kind == claim.Failed {
		span.SetAttributes(keyReason.String(v.Claim.Failure.Reason))
	}
}

// observeNotTaken records the same of a delivery that got no further than its message.
func (w *Worker) observeNotTaken(ctx context.Context, s delivery.Settlement) {
	w.Counters.count(ctx, w.Counters.deliveries, series{keyVerdict, "not taken", keySettlement, s.Action.String()})
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(keyVerdict.String("not taken"), keySettlement.String(s.Action.String()), keyReason.String(s.Reason))
	}
}

// began says in the delivery's span what it is about.
func (j *job) began(ctx context.Context) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(keyTask.String(j.task.ExecutionID), keyRun.Int(j.task.Run), keyType.String(j.task.Type))
	}
}

// traceOf is the delivery's span as an attempt keeps it, for links. Of a trace that
// nobody keeps there is nothing to link to.
func traceOf(ctx context.Context) string {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"]
}

func spanContext(traceparent string) trace.SpanContext {
	if traceparent == "" {
		return trace.SpanContext{}
	}
	carrier := propagation.MapCarrier{"traceparent": traceparent}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
}
