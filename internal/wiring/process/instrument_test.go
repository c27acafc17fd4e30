package process

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	nometric "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	notrace "go.opentelemetry.io/otel/trace/noop"

	"oneeffect/internal/wiring/telemetry"
)

func TestInstrument_OnlyPropagatesWithTelemetryOff(t *testing.T) {
	off, err := telemetry.Start(t.Context(), telemetry.Options{Service: "test", Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	measured, traced := off, off
	measured.Metrics = struct{ nometric.MeterProvider }{} // any provider other than the disabled one
	traced.Traces = notrace.NewTracerProvider()           // any provider other than the disabled one
	for name, test := range map[string]struct {
		telemetry    telemetry.Providers
		instrumented bool
	}{"off": {off, false}, "measured": {measured, true}, "traced": {traced, true}} {
		t.Run(name, func(t *testing.T) {
			recorder, served := httptest.NewRecorder(), false
			handler := Instrument(test.telemetry, "test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				served = true
				if _, instrumented := otelhttp.LabelerFromContext(r.Context()); instrumented != test.instrumented {
					t.Errorf("instrumented: %v, want %v", instrumented, test.instrumented)
				}
				if own := w == http.ResponseWriter(recorder); own == test.instrumented {
					t.Errorf("the handler got the unwrapped writer: %v, want %v", own, !test.instrumented)
				}
				if at := trace.SpanContextFromContext(r.Context()).TraceID().String(); at != "0af7651916cd43dd8448eb211c80319c" {
					t.Errorf("the caller's trace has become %s", at)
				}
			}))
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
			r.Header.Set("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
			if handler.ServeHTTP(recorder, r); !served {
				t.Error("the handler was not called")
			}
		})
	}
}
