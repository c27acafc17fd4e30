package telemetry

import (
	nolog "go.opentelemetry.io/otel/log/noop"
	nometric "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	notrace "go.opentelemetry.io/otel/trace/noop"
)

// WithDefaults returns p with each missing provider replaced by a no-op provider.
func (p Providers) WithDefaults() Providers {
	if p.Traces == nil {
		p.Traces = sparing{TracerProvider: notrace.NewTracerProvider(), off: true}
	}
	if p.Metrics == nil {
		p.Metrics = nometric.NewMeterProvider()
	}
	if p.Logs == nil {
		p.Logs = nolog.NewLoggerProvider()
	}
	if p.Propagator == nil {
		p.Propagator = propagation.TraceContext{}
	}
	return p
}
