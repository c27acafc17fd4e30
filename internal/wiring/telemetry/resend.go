//go:build !oneeffect_noexporters

package telemetry

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// maxUnsent limits the failed exports that are kept for resending: an hour's worth at the default interval.
const maxUnsent = 60

// metricReader returns the configured metric reader, usually from OpenTelemetry's autoexport package. For delta
// temporality over OTLP, the exporter must be wrapped in the type "resending". autoexport does not expose its
// exporter, so metricReader then builds one itself.
func metricReader(ctx context.Context, name string, getenv func(string) string) (sdkmetric.Reader, error) {
	if name != "otlp" || !strings.EqualFold(getenv("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE"), "delta") || getenv("OTEL_METRICS_PRODUCERS") != "" {
		return autoexport.NewMetricReader(ctx)
	}
	var exporter sdkmetric.Exporter
	var err error
	switch cmp.Or(getenv("OTEL_EXPORTER_OTLP_METRICS_PROTOCOL"), getenv("OTEL_EXPORTER_OTLP_PROTOCOL")) {
	case "", "http/protobuf":
		exporter, err = otlpmetrichttp.New(ctx)
	case "grpc":
		exporter, err = otlpmetricgrpc.New(ctx)
	default:
		return autoexport.NewMetricReader(ctx)
	}
	if err != nil {
		return nil, err
	}
	return sdkmetric.NewPeriodicReader(&resending{Exporter: exporter}), nil
}

// resending is a metric exporter that retains the data of failed exports, which the OpenTelemetry SDK would
// discard, and resends it after the next successful export. An export is resent only once, because the collector
// may have accepted one that timed out.
type resending struct {
	sdkmetric.Exporter
	unsent []*metricdata.ResourceMetrics // oldest first; needs no lock, because the SDK never calls Export concurrently
}

func (e *resending) Export(ctx context.Context, m *metricdata.ResourceMetrics) error {
	m = withoutZeroDeltas(m)
	err := e.Exporter.Export(ctx, m)
	if err != nil {
		e.unsent = append(e.unsent[max(0, len(e.unsent)+1-maxUnsent):], copyDeltas(m))
	}
	for err == nil && len(e.unsent) > 0 {
		err = e.Exporter.Export(ctx, e.unsent[0])
		e.unsent = slices.Delete(e.unsent, 0, 1)
	}
	return err
}

// withoutZeroDeltas leaves out the counters that have only been started at 0. A backend that adds up deltas does not
// need them, and Azure Monitor bills each as a row. It does not change m, which the OpenTelemetry SDK reuses.
func withoutZeroDeltas(m *metricdata.ResourceMetrics) *metricdata.ResourceMetrics {
	kept := &metricdata.ResourceMetrics{Resource: m.Resource}
	for _, scope := range m.ScopeMetrics {
		var metrics []metricdata.Metrics
		for _, metric := range scope.Metrics {
			if sum, ok := metric.Data.(metricdata.Sum[int64]); ok && sum.Temporality == metricdata.DeltaTemporality {
				sum.DataPoints = slices.DeleteFunc(slices.Clone(sum.DataPoints), func(p metricdata.DataPoint[int64]) bool { return p.Value == 0 })
				if metric.Data = sum; len(sum.DataPoints) == 0 {
					continue
				}
			}
			metrics = append(metrics, metric)
		}
		kept.ScopeMetrics = append(kept.ScopeMetrics, metricdata.ScopeMetrics{Scope: scope.Scope, Metrics: metrics})
	}
	return kept
}

// copyDeltas copies the counters and explicit-bucket histograms in m, because the OpenTelemetry SDK reuses m.
// It omits gauges and cumulative sums, because the next export supersedes them.
func copyDeltas(m *metricdata.ResourceMetrics) *metricdata.ResourceMetrics {
	copied := &metricdata.ResourceMetrics{Resource: m.Resource}
	for _, scope := range m.ScopeMetrics {
		var deltas []metricdata.Metrics
		for _, metric := range scope.Metrics {
			if metric.Data = cmp.Or(copyDelta[int64](metric.Data), copyDelta[float64](metric.Data)); metric.Data != nil {
				deltas = append(deltas, metric)
			}
		}
		copied.ScopeMetrics = append(copied.ScopeMetrics, metricdata.ScopeMetrics{Scope: scope.Scope, Metrics: deltas})
	}
	return copied
}

// copyDelta copies a metric's data without its exemplars. It returns nil unless data is a delta sum or a histogram,
// with values of type N.
func copyDelta[N int64 | float64](data metricdata.Aggregation) metricdata.Aggregation {
	if sum, ok := data.(metricdata.Sum[N]); ok && sum.Temporality == metricdata.DeltaTemporality {
		sum.DataPoints = slices.Clone(sum.DataPoints)
		for i := range sum.DataPoints {
			sum.DataPoints[i].Exemplars = nil
		}
		return sum
	}
	if histogram, ok := data.(metricdata.Histogram[N]); ok {
		histogram.DataPoints = slices.Clone(histogram.DataPoints)
		for i := range histogram.DataPoints {
			p := &histogram.DataPoints[i]
			p.Bounds, p.BucketCounts, p.Exemplars = slices.Clone(p.Bounds), slices.Clone(p.BucketCounts), nil
		}
		return histogram
	}
	return nil
}
