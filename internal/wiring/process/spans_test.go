package process

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect/internal/wiring/telemetry"
)

func TestInstrument_KeepsKeysOutOfSpans(t *testing.T) {
	for target, want := range map[string]string{
		"/find?key=customer17": "/find", "/executions/customer17/replay": "/executions/*", "/customer17": "/*", "/?q=customer17": "/",
	} {
		spans, mux := tracetest.NewSpanRecorder(), http.NewServeMux()
		mux.HandleFunc("GET /{rest...}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL) })
		providers := telemetry.Providers{Traces: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))}.WithDefaults()
		response := httptest.NewRecorder()
		Instrument(providers, "test", mux).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, http.NoBody))
		span := spans.Ended()[0]
		shown := span.Name() + "\n"
		for _, a := range span.Attributes() {
			shown += fmt.Sprintf("%s=%s\n", a.Key, a.Value.AsString())
		}
		if response.Body.String() != target || strings.Contains(shown, "customer17") || !strings.Contains(shown, "url.path="+want+"\n") || span.Name() != "GET /{rest...}" {
			t.Errorf("%s: the handler saw %s, and the span has\n%s", target, response.Body, shown)
		}
	}
}
