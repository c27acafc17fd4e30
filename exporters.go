package oneeffect

import (
	"cmp"
	"context"
	"os"

	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/telemetry"
)

// processExporters holds the providers that the OTEL_ variables configure. Workers share them, because two would
// compete for the Prometheus port, or export conflicting series under one instance id.
var processExporters process.Shared[exporterKey, telemetry.Providers]

type exporterKey struct {
	id                    string
	ownTraces, ownMetrics bool // the Config supplies that provider
}

// deps returns the worker's dependencies. The caller must call release, which does not shut down
// Config.TracerProvider or Config.MeterProvider.
func (c Config) deps(ctx context.Context, id string) (d process.Deps, release func() error, err error) {
	d, release = c.baseDeps(), func() error { return nil }
	if c.parsed != nil {
		exporters := &processExporters
		if inBubble() {
			exporters = new(process.Shared[exporterKey, telemetry.Providers])
		}
		key := exporterKey{id, c.TracerProvider != nil, c.MeterProvider != nil}
		d.Telemetry, release, err = exporters.Acquire(key, func() (telemetry.Providers, func() error, error) {
			p, err := telemetry.Start(context.WithoutCancel(ctx), telemetry.Options{
				Service: "worker", Instance: id, Version: process.Version(), Getenv: os.Getenv, Traces: c.TracerProvider, Metrics: c.MeterProvider,
			})
			return p, func() error { return p.Shutdown(ctx) }, err
		})
		d.Telemetry.Traces, d.Telemetry.Metrics = cmp.Or(c.TracerProvider, d.Telemetry.Traces), cmp.Or(c.MeterProvider, d.Telemetry.Metrics)
	}
	d.Log = d.Telemetry.Logger(d.Log)
	d.Telemetry.WarnOfMissingExporters(ctx, d.Log)
	return d, release, err
}
