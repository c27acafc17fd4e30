//go:build oneeffect_noexporters

package telemetry

import (
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace/noop"
)

func TestNoExporters_WarnsOfSignalsWithoutAProvider(t *testing.T) {
	env := map[string]string{"OTEL_TRACES_EXPORTER": "console", "OTEL_METRICS_EXPORTER": "console"}
	p, err := Start(t.Context(), Options{Getenv: func(name string) string { return env[name] }, Traces: noop.NewTracerProvider()})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	p.WarnOfMissingExporters(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	if got := log.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "signal=metrics") {
		t.Errorf("want one warning, of metrics:\n%s", got)
	}
}
