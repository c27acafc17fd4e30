package workersvc_test

import (
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect/internal/core/handler"
	"oneeffect/test/fixture"
)

// Prometheus misses the event with which a series appears.
func TestCounters_ExistBeforeTheirFirstEvent(t *testing.T) {
	fixture.Run(t, shopOptions(), func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, source: plainQueue, chargeFailure: &handler.Outcome{Kind: handler.Unknown}}
		counts := func() map[string]int64 {
			time.Sleep(10 * time.Second)
			var all metricdata.ResourceMetrics
			f.Must(s.readers[0].Collect(t.Context(), &all))
			found := map[string]int64{}
			for _, scope := range all.ScopeMetrics {
				for _, m := range scope.Metrics {
					sum, _ := m.Data.(metricdata.Sum[int64])
					for _, p := range sum.DataPoints {
						found[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = p.Value
					}
				}
			}
			return found
		}
		s.start()
		before := counts()
		s.send("unknown", `{"id":7}`)
		s.send("invalid", `{`)
		var failures int64
		for series, n := range counts() {
			if start, existed := before[series]; !existed || start != 0 {
				t.Errorf("%s did not start at 0", series)
			}
			if strings.Contains(series, "unknown_outcomes") || strings.Contains(series, "dead_letters") {
				failures += n
			}
		}
		if failures != 3 {
			t.Errorf("counted %d unknown outcomes and dead letters, want 1 and 2", failures)
		}
	})
}
