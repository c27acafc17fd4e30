package process

import (
	"net/http"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/telemetry"
)

// Instrument adds spans and metrics to a handler. With telemetry off, it only propagates the
// caller's trace context.
func Instrument(t telemetry.Providers, name string, next http.Handler, o ...otelhttp.Option) http.Handler {
	if t.Unwatched() {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(t.Propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header))))
		})
	}
	return otelhttp.NewHandler(next, name, append(o, otelhttp.WithTracerProvider(t.Traces), otelhttp.WithMeterProvider(t.Metrics), otelhttp.WithPropagators(t.Propagator))...)
}
