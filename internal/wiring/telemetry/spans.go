package telemetry

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

// sparing is a TracerProvider that avoids creating spans that would not be exported: when tracing is off, and
// inside a trace that is not sampled. The SDK would still create such a span, to give it an ID. sparing
// returns the parent span instead, so outgoing messages carry the parent's ID.
//
// It is safe not to ask the sampler if the parent span is from this process. Every sampler that OTEL_TRACES_SAMPLER can
// select makes the same decision for all spans of one trace in a process. If the parent is from another process, it is
// safe only with a sampler that adopts the parent's decision, as most do. The sampler still decides for each new trace.
type sparing struct {
	trace.TracerProvider
	off     bool
	follows bool // the sampler drops every span whose remote parent is not sampled
}

func (p sparing) Tracer(name string, o ...trace.TracerOption) trace.Tracer {
	return sparingTracer{p.TracerProvider.Tracer(name, o...), p.off, p.follows}
}

type sparingTracer struct {
	trace.Tracer
	off, follows bool
}

func (t sparingTracer) Start(ctx context.Context, name string, o ...trace.SpanStartOption) (context.Context, trace.Span) {
	within := trace.SpanFromContext(ctx)
	if !within.IsRecording() && (t.off || t.dropped(within.SpanContext()) && !newRoot(o)) {
		return ctx, within
	}
	return t.Tracer.Start(ctx, name, o...)
}

// dropped reports whether the sampler is certain to drop a child of the given span.
func (t sparingTracer) dropped(at trace.SpanContext) bool {
	return at.IsValid() && !at.IsSampled() && (t.follows || !at.IsRemote())
}

// samplerVariable is the environment variable that selects the OpenTelemetry sampler. The default is parent-based.
const samplerVariable = "OTEL_TRACES_SAMPLER"

// follows reports whether the named sampler drops every span whose remote parent is not sampled. It returns
// false for an unknown name.
func follows(sampler string) bool {
	return sampler == "" || sampler == "always_off" || strings.HasPrefix(sampler, "parentbased_")
}

func newRoot(o []trace.SpanStartOption) bool {
	asked := trace.NewSpanStartConfig(o...)
	return asked.NewRoot()
}
