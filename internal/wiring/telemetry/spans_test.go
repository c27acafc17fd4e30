package telemetry

import (
	"context"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

func from(remote bool, flags trace.TraceFlags) trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: flags, Remote: remote})
}

func TestTracer_SkipsUnsampledSpans(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	on := sparing{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.AlwaysSample()))}
	following := sparing{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.AlwaysSample()))), follows: true}
	silent, err := Start(t.Context(), Options{Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	silence := silent.Traces.(sparing)
	within := func(c trace.SpanContext) context.Context { return trace.ContextWithSpanContext(t.Context(), c) }
	for name, tc := range map[string]struct {
		by     sparing
		in     context.Context
		with   []trace.SpanStartOption
		span   bool // want a recording span
		handed bool // want Start to return its context unchanged
	}{
		"off, a trace would begin":                          {by: silence, in: t.Context(), handed: true},
		"off, within a trace from elsewhere":                {by: silence, in: within(from(true, trace.FlagsSampled)), handed: true},
		"off, a trace that has another root":                {by: silence, in: t.Context(), with: []trace.SpanStartOption{trace.WithNewRoot()}, handed: true},
		"on, a trace begins":                                {by: on, in: t.Context(), span: true},
		"on, within a trace that is kept elsewhere":         {by: on, in: within(from(true, trace.FlagsSampled)), span: true},
		"on, within a trace that is not kept elsewhere":     {by: on, in: within(from(true, 0)), span: true}, // this sampler ignores the remote parent's decision
		"on, within a span of this process, kept":           {by: on, in: within(from(false, trace.FlagsSampled)), span: true},
		"on, within a span of this process, not kept":       {by: on, in: within(from(false, 0)), handed: true},
		"on, another root within a span that is not kept":   {by: on, in: within(from(false, 0)), with: []trace.SpanStartOption{trace.WithNewRoot()}, span: true},
		"on, of a kind, within a span that is not kept":     {by: on, in: within(from(false, 0)), with: []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}, handed: true},
		"on, of a kind, within a span from before, is kept": {by: on, in: within(from(false, trace.FlagsSampled)), with: []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}, span: true},
		"following, a trace begins":                         {by: following, in: t.Context(), span: true},
		"following, within a trace that is kept elsewhere":  {by: following, in: within(from(true, trace.FlagsSampled)), span: true},
		"following, within one that is not kept elsewhere":  {by: following, in: within(from(true, 0)), handed: true},
		"following, another root within one that is not":    {by: following, in: within(from(true, 0)), with: []trace.SpanStartOption{trace.WithNewRoot()}, span: true},
	} {
		before := trace.SpanContextFromContext(tc.in)
		ctx, span := tc.by.Tracer("test").Start(tc.in, "send tasks", tc.with...)
		if span.IsRecording() != tc.span || (ctx == tc.in) != tc.handed {
			t.Errorf("%s: recording %v, the same context %v", name, span.IsRecording(), ctx == tc.in)
		}
		if at := trace.SpanContextFromContext(ctx); tc.handed && !at.Equal(before) || !tc.handed && at.SpanID() == before.SpanID() {
			t.Errorf("%s: within %v came %v", name, before, at)
		}
		span.End()
	}
	if n := len(spans.Ended()); n != 9 {
		t.Errorf("%d spans were recorded, want 9", n)
	}
}

// Given a sampler's name, follows(name) predicts whether the sampler drops a span whose remote parent is not sampled.
// That prediction must match what the SDK's samplers do.
func TestFollows_MatchesSDKSamplers(t *testing.T) {
	for name, want := range map[string]bool{
		"": true, "always_on": false, "always_off": true, "traceidratio": false,
		"parentbased_always_on": true, "parentbased_always_off": true, "parentbased_traceidratio": true,
	} {
		t.Setenv(samplerVariable, name)
		spans := tracetest.NewSpanRecorder()
		sdk := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
		_, span := sdk.Tracer("test").Start(trace.ContextWithSpanContext(t.Context(), from(true, 0)), "process tasks")
		span.End()
		if dropped := len(spans.Ended()) == 0; follows(name) != want || dropped != want {
			t.Errorf("%q: follows is %v, the SDK's dropped the span: %v; want %v", name, follows(name), dropped, want)
		}
	}
}

func TestTracer_UnsampledSpanDoesNotAllocate(t *testing.T) {
	none := sparing{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample()))}
	tracer, kind := none.Tracer("test"), []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindClient)}
	ctx, span := tracer.Start(t.Context(), "process tasks")
	defer span.End()
	made := testing.AllocsPerRun(100, func() {
		_, span := tracer.Start(ctx, "send tasks", kind...)
		span.End()
	})
	if made > 0 {
		t.Errorf("%v allocations, want none", made)
	}
}
