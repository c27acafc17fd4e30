package infra_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect/infra"
	"oneeffect/test/fixture"
)

// How often Azure Monitor evaluates a log alert by default, and how far back each evaluation looks.
const (
	frequency = 5 * time.Minute
	window    = 15 * time.Minute
)

var logAlert = regexp.MustCompile(`(?m)^ +name: '(.+)'\n +severity: .*\n +description: .*\n +query: (?:'''((?s).*?)'''|'(.+)')`)

// logAlerts returns the queries that every template deploys, by the name of their alert.
func logAlerts(t *testing.T) map[string]string {
	file, err := infra.Project.ReadFile("modules/alerts.bicep")
	if err != nil {
		t.Fatal(err)
	}
	rules, resource, _ := strings.Cut(string(file), "Microsoft.Insights/scheduledQueryRules")
	queries := map[string]string{}
	for _, m := range logAlert.FindAllStringSubmatch(rules, -1) {
		queries[m[1]] = strings.NewReplacer("${cloudRoles}", `"oneeffect.worker"`, "${silenceMinutes}", "10").Replace(m[2] + m[3])
	}
	if strings.Count(string(file), "query:") != len(queries)+1 {
		t.Fatalf("alerts.bicep has a query that is not one of the rules %q", slices.Sorted(maps.Keys(queries)))
	}
	for _, setting := range []string{
		"for rule in rules", "timeAggregation: 'Count'", "'GreaterThan'", "threshold: 0\n",
		"evaluationFrequency: rule.severity == 2 ? 'PT${warningAlertMinutes}M' : 'PT5M'",
		"windowSize: rule.severity == 2 ? 'PT${warningWindowMinutes}M' : 'PT15M'",
	} {
		if !strings.Contains(resource, setting) {
			t.Fatalf("this test assumes %s for the log alerts", setting)
		}
	}
	return queries
}

// monitor is a fake Azure Monitor: it stores the processes' metrics and the workers' warnings, and evaluates the log alerts.
type monitor struct {
	t       *testing.T
	f       *fixture.Fixture
	queries map[string]string

	mu     sync.Mutex
	rows   []row // the table AppMetrics
	traces []row // the table AppTraces
}

// provider returns the meter provider of a process. It exports every minute until the returned function is called.
func (m *monitor) provider(service, instance string) (_ *sdkmetric.MeterProvider, stop func()) {
	reader := sdkmetric.NewManualReader(sdkmetric.WithTemporalitySelector(sdkmetric.DeltaTemporalitySelector))
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	return provider, m.f.Go(func(ctx context.Context) error {
		for ticks := time.Tick(time.Minute); ; {
			select {
			case <-ctx.Done():
				return nil
			case <-ticks:
			}
			var collected metricdata.ResourceMetrics
			if err := reader.Collect(context.WithoutCancel(ctx), &collected); err != nil {
				return err
			}
			m.store(service, instance, collected)
		}
	})
}

// store adds counters and gauges as the rows that the OpenTelemetry Collector would export. "make infra-check"
// verifies that the real Collector exports rows of the same form.
func (m *monitor) store(service, instance string, collected metricdata.ResourceMetrics) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, scope := range collected.ScopeMetrics {
		for _, metric := range scope.Metrics {
			add := func(value float64, attributes attribute.Set) {
				properties := map[string]string{}
				for _, a := range attributes.ToSlice() {
					properties[string(a.Key)] = a.Value.String()
				}
				m.rows = append(m.rows, row{
					"TimeGenerated": float64(time.Now().Unix()), "AppRoleName": "oneeffect." + service, "AppRoleInstance": instance,
					"Name": metric.Name, "Sum": value, "Properties": properties,
				})
			}
			switch data := metric.Data.(type) {
			case metricdata.Sum[int64]:
				eachPoint(data.DataPoints, add)
			case metricdata.Gauge[int64]:
				eachPoint(data.DataPoints, add)
			case metricdata.Gauge[float64]:
				eachPoint(data.DataPoints, add)
			}
		}
	}
}

func eachPoint[N int64 | float64](points []metricdata.DataPoint[N], add func(float64, attribute.Set)) {
	for _, p := range points {
		add(float64(p.Value), p.Attributes)
	}
}

// logger returns a worker's logger, which writes to the fixture's log too.
func (m *monitor) logger(console *slog.Logger) *slog.Logger {
	return slog.New(slog.NewMultiHandler(console.Handler(), slog.NewJSONHandler(m, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

// Write adds a log line in JSON as the row that the Collector would export.
func (m *monitor) Write(line []byte) (int, error) {
	var attributes map[string]any
	err := json.Unmarshal(line, &attributes)
	properties := map[string]string{}
	for name, value := range attributes {
		properties[name] = fmt.Sprint(value)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.traces = append(m.traces, row{"TimeGenerated": float64(time.Now().Unix()), "Message": properties[slog.MessageKey], "Properties": properties})
	return len(line), err
}

// next waits for the next evaluation, and returns the alerts that fire.
func (m *monitor) next() (firing []string) {
	time.Sleep(frequency)
	m.mu.Lock()
	defer m.mu.Unlock()
	expired := func(r row) bool { return r["TimeGenerated"].(float64) <= float64(time.Now().Add(-window).Unix()) }
	m.rows, m.traces = slices.DeleteFunc(m.rows, expired), slices.DeleteFunc(m.traces, expired)
	for _, name := range slices.Sorted(maps.Keys(m.queries)) {
		if len(evaluate(m.t, m.queries[name], map[string][]row{"AppMetrics": m.rows, "AppTraces": m.traces})) > 0 {
			firing = append(firing, name)
		}
	}
	return firing
}

// await waits until the alert is firing (fires=true) or resolved (fires=false). It fails the test if that takes longer
// than the limit.
func (m *monitor) await(alert string, fires bool, limit time.Duration) {
	m.t.Helper()
	for start := time.Now(); slices.Contains(m.next(), alert) != fires; {
		if time.Since(start) >= limit {
			m.t.Fatalf("after %v, %q fires: %t, want %t", limit, alert, !fires, fires)
		}
	}
}

// expectQuiet fails the test if any alert fires during the period.
func (m *monitor) expectQuiet(period time.Duration) {
	m.t.Helper()
	for range period / frequency {
		if firing := m.next(); len(firing) > 0 {
			m.t.Fatalf("false alerts: %q", firing)
		}
	}
}

// expectStalled checks every minute of the period. If want is true, some process must report a stall in each
// minute. If want is false, no process may report one.
func (m *monitor) expectStalled(want bool, period time.Duration) {
	m.t.Helper()
	for minute := range int(period / time.Minute) {
		since := float64(time.Now().Unix())
		time.Sleep(time.Minute)
		synctest.Wait()
		m.mu.Lock()
		got := slices.ContainsFunc(m.rows, func(r row) bool {
			return r["Name"] == "oneeffect.process.stalled" && r["Sum"] == 1.0 && r["TimeGenerated"].(float64) > since
		})
		m.mu.Unlock()
		if got != want {
			m.t.Fatalf("stalled in minute %d: %t, want %t", minute, got, want)
		}
	}
}
