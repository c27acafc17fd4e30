package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/message"
	"oneeffect/internal/wiring/telemetry"
)

// Serve serves HTTP until ctx is cancelled. It then waits up to grace for running requests,
// and closes the connections of the rest.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler, grace time.Duration) error {
	server := newServer(handler)
	stopped := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() {
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
		defer cancel()
		err := server.Shutdown(drain)
		if err != nil {
			err = errors.Join(fmt.Errorf("requests were still running at the end of the grace period: %w", err), server.Close())
		}
		stopped <- err
	})
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		if stop() {
			return err
		}
	}
	return <-stopped
}

// serveUntilStopped serves diagnostics in the background. stop closes the connections without waiting for requests.
func serveUntilStopped(listener net.Listener, handler http.Handler) (stop func() error) {
	server, served := newServer(handler), make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	return func() error {
		closeErr := server.Close()
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return closeErr
	}
}

func newServer(handler http.Handler) *http.Server {
	return &http.Server{
		Handler: handler, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 30 * time.Second,
		WriteTimeout: 60 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
	}
}

// Instrument adds spans and metrics to a handler. With telemetry off, it only propagates the
// caller's trace context.
func Instrument(t telemetry.Providers, name string, next http.Handler, o ...otelhttp.Option) http.Handler {
	if t.Unwatched() {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(t.Propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header))))
		})
	}
	// otelhttp records the path and the query, which may contain a business key or a sign-in code. So it gets a
	// shortened URL, and the handler gets the original back.
	traced := otelhttp.NewHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL, _ = r.Context().Value(originalURL{}).(*url.URL) // r is a copy, on which otelhttp expects the route's Pattern
		next.ServeHTTP(w, r)
	}), name, append(o, otelhttp.WithTracerProvider(t.Traces), otelhttp.WithMeterProvider(t.Metrics), otelhttp.WithPropagators(t.Propagator))...)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(context.WithValue(r.Context(), originalURL{}, r.URL))
		r.URL = &url.URL{Path: shownPath(r.URL.Path)}
		traced.ServeHTTP(w, r)
	})
}

type originalURL struct{}

// section matches the first segment of the services' paths, such as /dead-letters.
var section = regexp.MustCompile(`^/(v1|[a-z-]*)(/|$)`)

// shownPath returns what a span shows of a path: its first segment. The API replaces that with its route.
func shownPath(path string) string {
	shown := cmp.Or(section.FindString(path), "/")
	if shown != path {
		shown += "*"
	}
	return shown
}

// probeTimeout limits the checks of one readiness probe.
const probeTimeout = 2 * time.Second

// Probes adds /livez and /readyz to mux. /readyz succeeds if all checks pass and the context is not cancelled.
func Probes(running context.Context, mux *http.ServeMux, log *slog.Logger, checks ...func(context.Context) error) {
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "alive") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
		defer cancel()
		errs := []error{running.Err()}
		if running.Err() == nil {
			for _, check := range checks {
				errs = append(errs, check(ctx))
			}
		}
		if err := errors.Join(errs...); err != nil {
			log.LogAttrs(ctx, slog.LevelWarn, "not ready", slog.Any("err", err))
			http.Error(w, "not ready: "+message.Line(err.Error()), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
}
