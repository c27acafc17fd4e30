package orchestrator

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// Counters are the orchestrator's metrics. The zero value records nothing.
type Counters struct {
	events       metric.Int64Counter // by type and decision
	reconciled   metric.Int64Counter // by hint and finding
	redispatched metric.Int64Counter
	conflicts    metric.Int64Counter // by cause
	outboxAge    metric.Float64Gauge
}

// NewCounters creates the orchestrator's metrics.
func NewCounters(meter metric.Meter) (Counters, error) {
	var c Counters
	for name, counter := range map[string]struct {
		text       string
		instrument *metric.Int64Counter
	}{
		"oneeffect.orchestrator.events":       {"Task events handled, by decision; no-op means a duplicate.", &c.events},
		"oneeffect.orchestrator.reconciled":   {"Claims checked by the reconciler, by finding.", &c.reconciled},
		"oneeffect.orchestrator.redispatched": {"Tasks resent because no worker was running them.", &c.redispatched},
		"oneeffect.orchestrator.conflicts":    {"Execution updates retried after a concurrent write or a lost response.", &c.conflicts},
	} {
		created, err := meter.Int64Counter(name, metric.WithDescription(counter.text))
		if err != nil {
			return Counters{}, err
		}
		*counter.instrument = created
	}
	var err error
	c.outboxAge, err = meter.Float64Gauge("oneeffect.orchestrator.outbox_age", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest unsent outbox entry in the relay's last round, or 0 if there was none."))
	return c, err
}

// Attributes of spans and metrics. docs/tracing.md lists them.
const (
	keyTask     = attribute.Key("oneeffect.task")
	keyRun      = attribute.Key("oneeffect.run")
	keyEvent    = attribute.Key("oneeffect.event")
	keyDecision = attribute.Key("oneeffect.decision")
	keyReason   = attribute.Key("oneeffect.reason")
	keyStatus   = attribute.Key("oneeffect.status")
)

// event counts one delivery of an event and adds its result to the span.
func (c Counters) event(ctx context.Context, e message.Event, d execution.Decision, err error) {
	text := d.String()
	if err != nil {
		text = "error"
	}
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(keyTask.String(e.ExecutionID()), keyRun.Int(e.Run()), keyEvent.String(e.Type()), keyDecision.String(text))
		if e.Failed != nil {
			span.SetAttributes(keyReason.String(e.Failed.Reason))
		}
		if err != nil {
			span.RecordError(err)
			span.SetStatus(codes.Error, message.Line(err.Error()))
		}
	}
	count(ctx, c.events, keyEvent.String(e.Type()), keyDecision.String(text))
}

// conflict counts a transition whose write must be retried after a read.
func (c Counters) conflict(ctx context.Context, err error) {
	cause := "unknown"
	switch {
	case errors.Is(err, message.ErrConflict):
		cause = "conflict"
	case errors.Is(err, message.ErrNotFound):
		cause = "not_found"
	}
	count(ctx, c.conflicts, keyReason.String(cause))
}

// reconcile counts one finding of the reconciler. hint is what prompted the check.
func (c Counters) reconcile(ctx context.Context, hint string, found claim.Finding) {
	count(ctx, c.reconciled, attribute.String("oneeffect.hint", hint), attribute.String("oneeffect.found", found.String()))
}

// Annotate adds an execution to a request's span. A later request, such as a retry or a
// replay, is linked to the one that created the execution.
func Annotate(ctx context.Context, e execution.Execution) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(keyTask.String(e.ExecutionID), keyRun.Int(e.Run), keyStatus.String(string(e.Status)))
		linkToOrigin(ctx, e)
	}
}

// linkToOrigin links the current span to the request that created e.
func linkToOrigin(ctx context.Context, e execution.Execution) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	origin := trace.SpanContextFromContext(withTraceparent(context.Background(), e.TraceParent))
	if origin.IsValid() && origin.SpanID() != span.SpanContext().SpanID() {
		span.AddLink(trace.Link{SpanContext: origin})
	}
}

func count(ctx context.Context, instrument metric.Int64Counter, attributes ...attribute.KeyValue) {
	if instrument != nil && instrument.Enabled(ctx) {
		instrument.Add(ctx, 1, metric.WithAttributes(attributes...))
	}
}

// traceparent returns the W3C header of the current trace. It is stored with the
// execution, so that a message that the relay sends later belongs to the same trace.
func traceparent(ctx context.Context) string {
	header := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, header)
	return header["traceparent"]
}

func withTraceparent(ctx context.Context, traceparent string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}
