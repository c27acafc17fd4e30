package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"oneeffect/measure"
)

// collectCommand is the argument that runs this binary as an OpenTelemetry collector, which discards what it
// receives.
const collectCommand = "collect"

// startCollector starts the telemetry collector in a separate process, as in production.
func startCollector(ctx context.Context) (*measure.Server, error) {
	return measure.LaunchSelf(ctx, collectCommand)
}

// collect accepts and discards every POST until ctx is cancelled. A GET succeeds if its path has received a POST.
func collect(ctx context.Context, stdout io.Writer) error {
	var posted sync.Map
	return measure.Serve(ctx, "control", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); n > 0 && err == nil {
			posted.Store(r.URL.Path, true)
		}
		w.Header().Set("Content-Type", "application/x-protobuf")
		if _, found := posted.Load(r.URL.Path); !found {
			http.NotFound(w, r)
		}
	}), stdout)
}

// collected returns an error unless traces, metrics and logs have all arrived. Broken telemetry would otherwise
// look fast.
func collected(ctx context.Context, collector *measure.Server) error {
	for _, signal := range []string{"traces", "metrics", "logs"} {
		if _, err := collector.Ask(ctx, http.MethodGet, "/v1/"+signal, ""); err != nil {
			return fmt.Errorf("no %s have arrived at the collector: %w", signal, err)
		}
	}
	return nil
}

// exporting returns the environment variables, as infra/ sets them, that send one trace in ten and all metrics to the
// collector. "logs" names the log exporter. "metrics" replaces the default export interval of one minute, which is
// longer than a benchmark round.
func exporting(collector *measure.Server, logs string, metrics time.Duration) []string {
	return []string{
		"OTEL_EXPORTER_OTLP_ENDPOINT=http://" + collector.Control,
		"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
		"OTEL_LOGS_EXPORTER=" + logs,
		fmt.Sprint("OTEL_METRIC_EXPORT_INTERVAL=", metrics.Milliseconds()),
		"OTEL_TRACES_SAMPLER=parentbased_traceidratio",
		"OTEL_TRACES_SAMPLER_ARG=0.1",
	}
}
