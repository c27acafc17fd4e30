package downstream

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	nometric "go.opentelemetry.io/otel/metric/noop"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/semconv/v1.43.0/httpconv"
	"go.opentelemetry.io/otel/trace"
	notrace "go.opentelemetry.io/otel/trace/noop"

	"oneeffect/internal/message"
)

// instruments trace and measure one kind of request. otelhttp is not used because it
// records the whole URL, which may hold secrets and payload values.
type instruments struct {
	method      string
	tracer      trace.Tracer
	duration    httpconv.ClientRequestDuration
	spanAttrs   []attribute.KeyValue
	metricAttrs []attribute.KeyValue
	options     sync.Map // status → []metric.RecordOption
}

func (m *instruments) init(o Options, method string, origin *url.URL, address string) (err error) {
	if m.method, m.tracer = method, o.Tracer; m.tracer == nil {
		m.tracer = notrace.Tracer{}
	}
	if o.Meter == nil {
		o.Meter = nometric.Meter{}
	}
	m.metricAttrs = []attribute.KeyValue{semconv.HTTPRequestMethodKey.String(method), semconv.ServerAddress(origin.Hostname())}
	if port, err := strconv.Atoi(origin.Port()); err == nil {
		m.metricAttrs = append(m.metricAttrs, semconv.ServerPort(port))
	}
	// Application Insights takes a dependency's target from the peer address.
	m.spanAttrs = append(slices.Clip(m.metricAttrs), semconv.NetworkPeerAddress(origin.Hostname()), semconv.URLFull(address))
	m.duration, err = httpconv.NewClientRequestDuration(o.Meter,
		metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10))
	return err
}

var clientSpan = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}

const (
	keyTask   = attribute.Key("oneeffect.task") // a trace may have several tasks
	keyEffect = attribute.Key("oneeffect.effect")
)

func (m *instruments) start(ctx context.Context, task string) (context.Context, trace.Span) {
	ctx, span := m.tracer.Start(ctx, m.method, clientSpan...)
	if span.IsRecording() {
		span.SetAttributes(m.spanAttrs...)
		span.SetAttributes(keyTask.String(task))
	}
	return ctx, span
}

func (m *instruments) record(ctx context.Context, span trace.Span, started time.Time, o message.Outcome) {
	if !o.NoCall && m.duration.Enabled(ctx) {
		options, ok := m.options.Load(o.Status)
		if !ok {
			set := attribute.NewSet(slices.Concat(statusAttrs(o.Status), m.metricAttrs)...)
			options, _ = m.options.LoadOrStore(o.Status, []metric.RecordOption{metric.WithAttributeSet(set)})
		}
		m.duration.Inst().Record(ctx, time.Since(started).Seconds(), options.([]metric.RecordOption)...)
	}
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(append(statusAttrs(o.Status), keyEffect.String(o.Effect.String()))...)
	if o.Effect != message.EffectApplied && o.Effect != message.EffectAccepted {
		span.SetStatus(codes.Error, o.Description)
		span.AddEvent(semconv.ExceptionEventName, trace.WithAttributes(
			semconv.ExceptionType("downstream."+errorType(o.Status)), semconv.ExceptionMessage(o.Description)))
	}
}

// statusAttrs describes a status. Zero means that there was no response.
func statusAttrs(status int) (attrs []attribute.KeyValue) {
	if status != 0 {
		attrs = append(attrs, semconv.HTTPResponseStatusCode(status))
	}
	if status == 0 || status >= http.StatusBadRequest {
		attrs = append(attrs, semconv.ErrorTypeKey.String(errorType(status)))
	}
	return attrs
}

func errorType(status int) string {
	if status == 0 {
		return "no_reply"
	}
	return strconv.Itoa(status)
}
