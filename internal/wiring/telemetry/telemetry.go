// Package telemetry creates OpenTelemetry providers from the standard OTEL_ environment variables. It makes
// three guarantees:
//
//  1. Off unless configured. A signal (traces, metrics, logs) is on only if
//     OTEL_<SIGNAL>_EXPORTER names an exporter other than "none", or if that
//     variable is unset and OTEL_EXPORTER_OTLP_ENDPOINT or
//     OTEL_EXPORTER_OTLP_<SIGNAL>_ENDPOINT is set (exporter "otlp").
//     OTEL_SDK_DISABLED=true turns everything off. A signal that is off has a
//     no-op provider: no exporter, no goroutine, no connection.
//  2. No global state. Nothing is registered with the otel package; two
//     commands in one test process do not see each other.
//  3. Timely shutdown. Shutdown exports buffered data and returns within
//     Options.Flush, even if the collector does not respond.
//
// <SIGNAL> is TRACES, METRICS or LOGS. The exporters are otlp, console and none, and prometheus for metrics.
// The SDK's standard variables set the protocol (grpc or http/protobuf), headers, TLS, sampler, batch sizes
// and resource attributes. One default differs: OTEL_METRICS_EXEMPLAR_FILTER is always_off unless it is set.
// With OTEL_ONEEFFECT_CONSOLE=fallback, log records that the collector accepts are not written to the
// console.
//
// The build tag oneeffect_noexporters leaves out the SDK and its exporters.
package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/log"
	"go.opentelemetry.io/otel/metric"
	nometric "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// DefaultFlush is the timeout of Shutdown if Options.Flush is zero. It leaves time to export one batch
// without delaying the exit for long.
const DefaultFlush = 5 * time.Second

// Options configures Start.
type Options struct {
	Service  string // service.name, unless OTEL_SERVICE_NAME or OTEL_RESOURCE_ATTRIBUTES sets it
	Instance string // service.instance.id: one per process
	Version  string // service.version; left out when empty

	// Getenv reads the environment variables that turn on traces, metrics and logs. It is required. A command passes
	// os.Getenv, because the exporters read the process environment directly. A test can pass a function that returns
	// "" to keep telemetry off on any machine.
	Getenv func(string) string

	// Traces and Metrics are optional providers that the caller manages. If one is set, Start ignores the environment
	// variables for that kind of telemetry, and Shutdown leaves the provider running.
	Traces  trace.TracerProvider
	Metrics metric.MeterProvider

	Flush time.Duration // timeout of Shutdown; zero means DefaultFlush
}

// Providers holds the OpenTelemetry providers of one service. After Start, all are usable: if traces, metrics or
// logs are turned off, their provider is a no-op.
type Providers struct {
	Traces  trace.TracerProvider
	Metrics metric.MeterProvider
	Logs    log.LoggerProvider

	// Propagator is always W3C Trace Context. It is not configurable, because the trace properties are part
	// of the message format.
	Propagator propagation.TextMapPropagator

	flush    time.Duration
	stops    []func(context.Context) error
	fallback *fallback // nil: the console gets every log line
	missing  []export  // exporters that the environment requests, but that this build lacks
}

// Start creates the providers that the environment variables configure. An invalid setting is an error that
// names the variable. An unreachable collector is not an error, because a service must be able to run without
// one.
func Start(ctx context.Context, o Options) (Providers, error) {
	p := Providers{Traces: o.Traces, Metrics: o.Metrics, flush: cmp.Or(o.Flush, DefaultFlush)}.WithDefaults()
	supplied := map[string]bool{traces: o.Traces != nil, metrics: o.Metrics != nil}
	var requested []export
	var errs []error
	for _, signal := range []string{traces, metrics, logs} {
		if supplied[signal] {
			continue
		}
		exporter, err := wanted(o.Getenv, signal)
		if errs = append(errs, err); exporter != none {
			requested = append(requested, export{signal, exporter})
		}
	}
	if err := errors.Join(errs...); err != nil {
		return Providers{}, err
	}
	if len(requested) == 0 {
		return p, nil
	}
	if err := p.startExporters(ctx, o, requested); err != nil {
		return Providers{}, errors.Join(err, p.Shutdown(ctx))
	}
	return p, nil
}

// The OpenTelemetry signals, as they are spelled in the names of the OTEL_ variables.
const (
	traces  = "TRACES"
	metrics = "METRICS"
	logs    = "LOGS"
)

// export names an OpenTelemetry signal, such as traces, and the exporter that the environment selects for it.
type export struct{ signal, exporter string }

// WarnOfMissingExporters logs a warning for each kind of telemetry (traces, metrics or logs) that the environment
// variables enable but this build cannot export.
func (p Providers) WarnOfMissingExporters(ctx context.Context, log *slog.Logger) {
	for _, e := range p.missing {
		own := map[string]string{traces: "set Config.TracerProvider, ", metrics: "set Config.MeterProvider, "}[e.signal]
		log.LogAttrs(ctx, slog.LevelWarn, "telemetry is not exported: the build tag oneeffect_noexporters leaves out the exporters",
			slog.String("signal", strings.ToLower(e.signal)),
			slog.String("remedy", "build without the tag, "+own+"or set OTEL_"+e.signal+"_EXPORTER=none"))
	}
}

const none = "none"

// wanted returns the name of the exporter that the OTEL_* environment variables select for a signal (traces,
// metrics or logs). Package autoexport treats an unset variable as "otlp" and would dial localhost:4318, even in
// tests. Here an unset variable means "none" unless an endpoint is set.
func wanted(getenv func(string) string, signal string) (string, error) {
	if strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") {
		return none, nil
	}
	exporter := getenv("OTEL_" + signal + "_EXPORTER")
	if exporter != "" && exporter != "otlp" {
		return exporter, nil
	}
	for _, name := range []string{"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_" + signal + "_ENDPOINT"} {
		endpoint := getenv(name)
		if endpoint == "" {
			continue
		}
		if err := checkEndpoint(endpoint); err != nil {
			return "", fmt.Errorf("read %s=%q: %w", name, redacted(endpoint), err)
		}
		exporter = "otlp"
	}
	return cmp.Or(exporter, none), nil
}

// checkEndpoint rejects an endpoint that the exporters would silently replace with their default. For
// example, "collector:4317" parses as a URL with the scheme "collector".
func checkEndpoint(endpoint string) error {
	u, err := url.Parse(endpoint)
	if err == nil && (u.Scheme == "unix" || (u.Scheme == "http" || u.Scheme == "https") && u.Host != "") {
		return nil
	}
	return errors.New("the endpoint must be a URL such as http://collector:4318") // err is omitted: it quotes the endpoint, which may contain a secret
}

// redacted returns an endpoint for use in an error. If it may contain a password or token, all of it is
// hidden, because a secret cannot be located reliably in an invalid URL.
func redacted(endpoint string) string {
	if strings.ContainsAny(endpoint, "@?") {
		return "(redacted)"
	}
	return endpoint
}

// Unwatched reports whether both traces and metrics are off.
func (p Providers) Unwatched() bool {
	_, unmeasured := p.Metrics.(nometric.MeterProvider)
	return unmeasured && p.untraced()
}

func (p Providers) untraced() bool {
	made, is := p.Traces.(sparing)
	return is && made.off
}

// Shutdown exports buffered data and stops the providers, within Options.Flush. It ignores the cancellation
// of ctx, which is usually cancelled already when a service exits. It flushes traces, metrics and logs
// concurrently, so that one unreachable endpoint does not use up the timeout of the others.
func (p Providers) Shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.flush)
	defer cancel()
	errs := make([]error, len(p.stops))
	var flushing sync.WaitGroup
	for i, stop := range p.stops {
		flushing.Go(func() { errs[i] = stop(ctx) })
	}
	flushing.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("flush telemetry: %w", err)
	}
	return nil
}
