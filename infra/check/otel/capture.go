package otel

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// programs holds the paths of the collector, its configuration and bin/local.
type programs struct {
	collector, config, local string
}

// capture runs the demo with telemetry enabled, and returns the Application Insights items that the OpenTelemetry
// collector exported.
func (p programs) capture(ctx context.Context, stdout, stderr io.Writer) ([]envelope, error) {
	in := Ingestion{arrived: make(chan struct{}, 1)}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for envelopes: %w", err)
	}
	server := &http.Server{Handler: &in, ReadHeaderTimeout: 5 * time.Second}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(listener) // returns on Close; an earlier failure shows as missing telemetry
	}()
	defer func() { <-served }()
	defer server.Close()

	otlp, stop, err := p.startCollector(ctx, "http://"+listener.Addr().String()+"/", stderr)
	if err != nil {
		return nil, err
	}
	demo := exec.CommandContext(ctx, p.local, "demo", "-stock")
	demo.Env = append(os.Environ(), "KEEP=",
		"OTEL_EXPORTER_OTLP_ENDPOINT=http://"+otlp, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
		"OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE=delta",
		"OTEL_TRACES_SAMPLER=parentbased_always_on", "OTEL_RESOURCE_ATTRIBUTES=service.namespace=oneeffect",
		// Export often, so that the killed worker loses little telemetry and metrics are sent several times.
		"OTEL_BSP_SCHEDULE_DELAY=20", "OTEL_BLRP_SCHEDULE_DELAY=20", "OTEL_METRIC_EXPORT_INTERVAL=50")
	demo.Stdout, demo.Stderr = stdout, stderr
	demo.Cancel = func() error { return demo.Process.Signal(syscall.SIGTERM) } // lets the demo stop its children
	demo.WaitDelay = 30 * time.Second
	ran := demo.Run()
	if ran == nil {
		in.complete(ctx)
	}
	if err := errors.Join(ran, stop()); err != nil {
		return nil, fmt.Errorf("run the demo through the collector: %w", err)
	}
	in.mu.Lock() // a request may still be in progress
	defer in.mu.Unlock()
	return in.all, in.err
}

// patience is how long to wait for telemetry after the demo has exited. The Azure Monitor exporter does not
// wait for its last requests on shutdown, so this wait comes before the collector is stopped.
const patience = 15 * time.Second

// complete waits until all expected telemetry has arrived, or the wait times out.
func (in *Ingestion) complete(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		in.mu.Lock()
		missing := len(examine(in.all).problems)
		in.mu.Unlock()
		if missing == 0 {
			return
		}
		select {
		case <-in.arrived:
		case <-ctx.Done():
			return
		}
	}
}

// startCollector starts the collector, waits until it is ready, and returns its OTLP/gRPC address. The returned
// function sends it SIGTERM and waits for it to exit.
func (p programs) startCollector(ctx context.Context, ingestion string, stderr io.Writer) (address string, stop func() error, err error) {
	free, err := freeAddresses(ctx, 2)
	if err != nil {
		return "", nil, err
	}
	c := exec.CommandContext(ctx, p.collector, "--config", p.config)
	c.Env = append(os.Environ(), "OTLP_GRPC_ADDRESS="+free[0], "OTLP_HTTP_ADDRESS="+free[1], "BATCH_TIMEOUT=200ms", "COLLECTOR_LOG_LEVEL=info",
		"APPLICATIONINSIGHTS_CONNECTION_STRING=InstrumentationKey=00000000-0000-0000-0000-000000000000;IngestionEndpoint="+ingestion)
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	c.WaitDelay = 20 * time.Second
	log, err := c.StderrPipe()
	if err != nil {
		return "", nil, fmt.Errorf("start the collector: %w", err)
	}
	if err := c.Start(); err != nil {
		return "", nil, fmt.Errorf("start the collector: %w (make otel-check builds it)", err)
	}
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- follow(c, log, ready, stderr) }()
	select {
	case <-ready:
	case err := <-ended:
		return "", nil, fmt.Errorf("the collector exited before it was ready: %w", err)
	}
	return free[0], func() error {
		err := c.Process.Signal(syscall.SIGTERM)
		if failed := <-ended; failed != nil {
			err = errors.Join(err, fmt.Errorf("the collector: %w", failed))
		}
		return err
	}, nil
}

// lastLines is how much of the collector's log is shown if it fails.
const lastLines = 30

// follow reads the collector's log until the collector exits, and prints its errors. It closes the ready channel
// once the collector has started.
func follow(c *exec.Cmd, log io.Reader, ready chan<- struct{}, stderr io.Writer) error {
	var once sync.Once
	var last []string
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		last = append(last[max(0, len(last)-lastLines+1):], lines.Text())
		switch {
		case strings.Contains(lines.Text(), "Everything is ready"):
			once.Do(func() { close(ready) })
		case strings.Contains(lines.Text(), "\terror\t"):
			fmt.Fprintln(stderr, "collector:", lines.Text())
		}
	}
	// The scanner stops early at a line that is too long. Drain the rest, so that the collector does not block on its
	// log.
	_, _ = io.Copy(io.Discard, log)
	if err := c.Wait(); err != nil {
		return fmt.Errorf("%w; last lines of its log:\n%s", err, strings.Join(last, "\n"))
	}
	return nil
}

// freeAddresses returns n unused loopback addresses. The collector cannot report a port that it picks itself.
func freeAddresses(ctx context.Context, n int) ([]string, error) {
	var free []string
	for range n {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free address: %w", err)
		}
		defer l.Close() // keep all open until the end, so that the ports differ
		free = append(free, l.Addr().String())
	}
	return free, nil
}

// maxBody limits the size of one request.
const maxBody = 64 << 20

// Ingestion is a fake Application Insights ingestion endpoint that records the envelopes it receives.
type Ingestion struct {
	arrived chan struct{} // signals that envelopes have arrived

	mu  sync.Mutex
	all []envelope
	err error // the first error
}

func (in *Ingestion) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := io.Reader(http.MaxBytesReader(w, r.Body, maxBody))
	var err error
	if r.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	text, err := io.ReadAll(io.LimitReader(body, maxBody))
	if err == nil && r.URL.Path != "/v2.1/track" {
		err = fmt.Errorf("%s %s: envelopes are posted to /v2.1/track", r.Method, r.URL.Path)
	}
	var arrived []envelope
	if err == nil {
		arrived, err = decode(bytes.NewReader(text))
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if err != nil {
		if in.err == nil {
			in.err = err
		}
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	in.all = append(in.all, arrived...)
	select {
	case in.arrived <- struct{}{}:
	default: // a signal is already pending
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"itemsReceived": len(arrived), "itemsAccepted": len(arrived), "errors": []any{}})
}
