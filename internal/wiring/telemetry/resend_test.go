//go:build !oneeffect_noexporters

package telemetry

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	collectormetrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
)

func TestMetrics_DeltasSurviveACollectorOutage(t *testing.T) {
	for name, c := range map[string]struct{ failures, lost int }{
		"one export":       {failures: 1},
		"at the limit":     {failures: maxUnsent},
		"beyond the limit": {failures: maxUnsent + 2, lost: 1 + 2},
	} {
		t.Run(name, func(t *testing.T) {
			receiver := &collector{metrics: make(chan *collectormetrics.ExportMetricsServiceRequest, 4*maxUnsent)}
			var recovered atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !recovered.Load() {
					panic(http.ErrAbortHandler)
				}
				receiver.ServeHTTP(w, r)
			}))
			defer server.Close()
			p, err := Start(t.Context(), Options{Getenv: environment(t, map[string]string{
				"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT":               server.URL + "/v1/metrics",
				"OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE": "delta",
			})})
			if err != nil {
				t.Fatal(err)
			}
			meter := p.Metrics.Meter("test")
			counter, _ := meter.Int64Counter("dead_letters")
			histogram, _ := meter.Float64Histogram("duration")
			gauge, _ := meter.Int64Gauge("stalled")
			want := int64(-c.lost)
			for i := range int64(c.failures + 2) { // each export has different values
				recovered.Store(i >= int64(c.failures))
				want += i + 1
				counter.Add(t.Context(), i+1)
				gauge.Record(t.Context(), 1)
				for range i + 1 {
					histogram.Record(t.Context(), 1)
				}
				sdk, _ := p.Metrics.(*sdkmetric.MeterProvider)
				if err := sdk.ForceFlush(t.Context()); (err == nil) != recovered.Load() {
					t.Fatalf("export %d: %v", i, err)
				}
			}
			if err := p.Shutdown(t.Context()); err != nil {
				t.Fatal(err)
			}
			if counted, bucketed, gauges := totals(receiver); counted != want || bucketed != uint64(want) || gauges != 3 {
				t.Errorf("the counter adds up to %d and the buckets to %d, want %d; %d gauge values, want one per successful export", counted, bucketed, want, gauges)
			}
		})
	}
}

func TestMetrics_ZeroDeltasAreNotExported(t *testing.T) {
	counter := func(temporality metricdata.Temporality) metricdata.Metrics {
		return metricdata.Metrics{Data: metricdata.Sum[int64]{Temporality: temporality, DataPoints: []metricdata.DataPoint[int64]{{Value: 0}, {Value: 2}}}}
	}
	got := withoutZeroDeltas(&metricdata.ResourceMetrics{ScopeMetrics: []metricdata.ScopeMetrics{
		{Metrics: []metricdata.Metrics{counter(metricdata.DeltaTemporality), counter(metricdata.CumulativeTemporality)}},
	}}).ScopeMetrics[0].Metrics
	delta, _ := got[0].Data.(metricdata.Sum[int64])
	cumulative, _ := got[1].Data.(metricdata.Sum[int64])
	if len(delta.DataPoints) != 1 || delta.DataPoints[0].Value != 2 || len(cumulative.DataPoints) != 2 {
		t.Errorf("exported %+v", got)
	}
}

func totals(c *collector) (counted int64, bucketed uint64, gauges int) {
	for len(c.metrics) > 0 {
		for _, scope := range (<-c.metrics).GetResourceMetrics()[0].GetScopeMetrics() {
			for _, m := range scope.GetMetrics() {
				gauges += len(m.GetGauge().GetDataPoints())
				for _, point := range m.GetSum().GetDataPoints() {
					counted += point.GetAsInt()
				}
				for _, point := range m.GetHistogram().GetDataPoints() {
					bucketed += point.GetBucketCounts()[1]
				}
			}
		}
	}
	return counted, bucketed, gauges
}
