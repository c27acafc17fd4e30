//go:build !oneeffect_noexporters

package telemetry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel/attribute"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/exemplar"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
)

// startExporters creates an exporting provider for each requested OpenTelemetry signal: traces, metrics or logs.
func (p *Providers) startExporters(ctx context.Context, o Options, requested []export) error {
	who, err := describe(ctx, o)
	if err != nil {
		return err
	}
	onlyFallback, err := consoleIsFallback(o.Getenv)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range requested {
		switch e.signal {
		case traces:
			err = p.traces(ctx, who, follows(o.Getenv(samplerVariable)))
		case metrics:
			err = p.metrics(ctx, who, e.exporter, o.Getenv)
		case logs:
			err = p.logs(ctx, who, e.exporter == "otlp" && onlyFallback, o.Getenv)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("set up OTEL_%s_EXPORTER=%s (exporters are otlp, console and none, for metrics prometheus too; OTLP protocols are grpc and http/protobuf): %w", e.signal, e.exporter, err))
		}
	}
	return errors.Join(errs...)
}

func describe(ctx context.Context, o Options) (*resource.Resource, error) {
	var attrs []attribute.KeyValue
	for _, kv := range []attribute.KeyValue{
		semconv.ServiceName(o.Service),
		semconv.ServiceInstanceID(o.Instance),
		semconv.ServiceVersion(o.Version),
	} {
		if kv.Value.AsString() != "" {
			attrs = append(attrs, kv)
		}
	}
	// WithFromEnv comes last, so that environment variables override the other attributes.
	who, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(), resource.WithAttributes(attrs...), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("parse OTEL_RESOURCE_ATTRIBUTES (form: key=value,key=value): %w", err)
	}
	return who, nil
}

func (p *Providers) traces(ctx context.Context, who *resource.Resource, follows bool) error {
	exporter, err := autoexport.NewSpanExporter(ctx)
	if err != nil {
		return err
	}
	sdk := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(who))
	p.Traces, p.stops = sparing{TracerProvider: sdk, follows: follows}, append(p.stops, sdk.Shutdown)
	return nil
}

// exemplarFilter is the SDK's variable that selects which measurements become exemplars.
const exemplarFilter = "OTEL_METRICS_EXEMPLAR_FILTER"

// metrics creates the meter provider. Exemplars are off unless exemplarFilter is set, because
// they slow every measurement and Application Insights does not store them.
func (p *Providers) metrics(ctx context.Context, who *resource.Resource, exporter string, getenv func(string) string) error {
	reader, err := metricReader(ctx, exporter, getenv)
	if err != nil {
		return err
	}
	options := []sdkmetric.Option{sdkmetric.WithReader(reader), sdkmetric.WithResource(who)}
	if getenv(exemplarFilter) == "" {
		options = append(options, sdkmetric.WithExemplarFilter(exemplar.AlwaysOffFilter))
	}
	sdk := sdkmetric.NewMeterProvider(options...)
	p.Metrics, p.stops = sdk, append(p.stops, sdk.Shutdown)
	return nil
}

func (p *Providers) logs(ctx context.Context, who *resource.Resource, onlyFallback bool, getenv func(string) string) error {
	exporter, err := autoexport.NewLogExporter(ctx)
	if err != nil {
		return err
	}
	f := &fallback{confirming: make(chan struct{}, 1)}
	var batching []sdklog.BatchProcessorOption
	if size, err := strconv.Atoi(getenv("OTEL_BLRP_MAX_QUEUE_SIZE")); onlyFallback && err == nil && size < 4*maxUnconfirmed {
		// A smaller queue could drop a record whose console line is then discarded too.
		batching = append(batching, sdklog.WithMaxQueueSize(4*maxUnconfirmed))
	}
	sdk := sdklog.NewLoggerProvider(sdklog.WithProcessor(sdklog.NewBatchProcessor(watchedExporter{exporter, f}, batching...)), sdklog.WithResource(who))
	if f.flush = sdk.ForceFlush; onlyFallback {
		p.fallback = f
	}
	p.Logs, p.stops = sdk, append(p.stops, func(ctx context.Context) error {
		f.stop()
		return sdk.Shutdown(ctx)
	})
	return nil
}

// watchedExporter is a log exporter that sets fallback.exportFailed when an export fails. This is needed because
// ForceFlush does not return the errors of exports that the SDK started in the background.
type watchedExporter struct {
	sdklog.Exporter
	fallback *fallback
}

func (e watchedExporter) Export(ctx context.Context, records []sdklog.Record) error {
	err := e.Exporter.Export(ctx, records)
	if err != nil {
		e.fallback.exportFailed.Store(true)
	}
	return err
}
