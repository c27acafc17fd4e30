//go:build !oneeffect_noexporters

package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type console struct {
	mu   sync.Mutex
	text strings.Builder
}

func (c *console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.text.Write(p)
}

func (c *console) expect(t *testing.T, text string, times int) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Count(c.text.String(), text); got != times {
		t.Errorf("the console has %q %d times, want %d:\n%.2000s", text, got, times, c.text.String())
	}
}

func TestFallback_ConsoleHasWhatTheCollectorLacks(t *testing.T) {
	for name, c := range map[string]struct {
		mode               string
		collector, rejects bool
		printed, exported  int
	}{
		"by default":          {collector: true, printed: 1, exported: 1},
		"accepted":            {mode: "fallback", collector: true, exported: 1},
		"rejected":            {mode: "fallback", collector: true, rejects: true, printed: 1},
		"without a collector": {mode: "fallback", printed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			receiver, out := newCollector(), &console{}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if c.rejects {
					http.NotFound(w, r)
					return
				}
				receiver.ServeHTTP(w, r)
			}))
			defer server.Close()
			variables := map[string]string{consoleVariable: c.mode}
			if c.collector {
				variables["OTEL_EXPORTER_OTLP_LOGS_ENDPOINT"] = server.URL + "/v1/logs"
			}
			p, err := Start(t.Context(), Options{Service: "worker", Getenv: environment(t, variables)})
			if err != nil {
				t.Fatal(err)
			}
			log := p.Logger(slog.New(slog.NewTextHandler(out, nil))).With("step", "charge")
			log.InfoContext(t.Context(), "handled", "task", "82f3")
			_ = p.Shutdown(t.Context()) // may fail if the collector rejects the logs
			log.InfoContext(t.Context(), "after the shutdown")
			out.expect(t, "msg=handled step=charge task=82f3", c.printed)
			out.expect(t, "after the shutdown", 1)
			if c.mode == "fallback" && c.collector {
				out.expect(t, "docs/reference/tracing.md#what-is-wrong-with-an-instance", 1)
			}
			if len(receiver.logs) != c.exported {
				t.Errorf("%d exports, want %d", len(receiver.logs), c.exported)
			}
		})
	}
}

func TestFallback_RejectsUnknownMode(t *testing.T) {
	_, err := Start(t.Context(), Options{Getenv: environment(t, map[string]string{consoleVariable: "none", "OTEL_LOGS_EXPORTER": "console"})})
	if err == nil || !strings.Contains(err.Error(), `OTEL_ONEEFFECT_CONSOLE="none": set all or fallback`) {
		t.Error(err)
	}
}

func deferredLog(flush func(context.Context) error) (*slog.Logger, *fallback, *console) {
	f, out := &fallback{flush: flush, confirming: make(chan struct{}, 1)}, &console{}
	return slog.New(deferred{slog.NewTextHandler(out, nil), f}), f, out
}

func TestFallback_WritesAtOnceDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		log, _, out := deferredLog(func(ctx context.Context) error {
			if !recovered.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		log.InfoContext(t.Context(), "first")
		time.Sleep(2 * confirmTimeout)
		out.expect(t, "first", 1)
		recovered.Store(true)
		log.InfoContext(t.Context(), "second")
		out.expect(t, "second", 1)
		time.Sleep(2 * confirmTimeout)
		log.InfoContext(t.Context(), "third")
		time.Sleep(2 * confirmTimeout)
		out.expect(t, "msg=", 2)
	})
}

func TestFallback_NoticesFailureOfABackgroundExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, f, out := deferredLog(func(context.Context) error { return nil })
		log.InfoContext(t.Context(), "handled")
		f.exportFailed.Store(true)
		time.Sleep(confirmTimeout)
		out.expect(t, "handled", 1)
	})
}

func TestFallback_ErrorIsStoredBeforeTheProcessCanExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, _, out := deferredLog(func(context.Context) error { return errors.New("connection refused") })
		log.InfoContext(t.Context(), "before")
		log.ErrorContext(t.Context(), "fatal")
		out.expect(t, "msg=", 2)
	})
}

func TestFallback_ErrorsWaitForOneTimeoutAtMost(t *testing.T) {
	for name, export := range map[string]time.Duration{"hanging": time.Hour, "slow": confirmTimeout * 9 / 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, _, out := deferredLog(func(ctx context.Context) error {
					select {
					case <-time.After(export):
					case <-ctx.Done():
					}
					return ctx.Err()
				})
				var slots sync.WaitGroup
				for slot := range 8 {
					slots.Go(func() {
						time.Sleep(time.Duration(slot) * time.Millisecond)
						start := time.Now()
						log.ErrorContext(t.Context(), "panicked", "slot", slot)
						if waited := time.Since(start); waited > confirmTimeout {
							t.Errorf("slot %d waited %v", slot, waited)
						}
						if slot > 0 { // the slow collector accepts slot 0's line in time, so it need not be printed
							out.expect(t, fmt.Sprint("slot=", slot), 1)
						}
					})
				}
				slots.Wait()
				for start := time.Now(); name == "hanging" && time.Since(start) < time.Minute; time.Sleep(time.Second) {
					before := time.Now()
					if log.ErrorContext(t.Context(), "again"); time.Since(before) > 0 {
						t.Error("a line waited for a collector that is known to hang")
					}
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestFallback_WritesABurstThatTheQueueCouldDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, f, out := deferredLog(func(context.Context) error { return nil })
		f.confirming <- struct{}{} // an export is in progress
		for range 4 * maxUnconfirmed {
			log.InfoContext(t.Context(), "handled")
		}
		<-f.confirming
		out.expect(t, "handled", 4*maxUnconfirmed)
	})
}

func TestFallback_LosesNoLineToASmallQueue(t *testing.T) {
	receiver, out := newCollector(), &console{}
	server := httptest.NewServer(receiver)
	defer server.Close()
	p, err := Start(t.Context(), Options{Service: "worker", Getenv: environment(t, map[string]string{
		consoleVariable: "fallback", "OTEL_EXPORTER_OTLP_LOGS_ENDPOINT": server.URL + "/v1/logs", "OTEL_BLRP_MAX_QUEUE_SIZE": "2",
	})})
	if err != nil {
		t.Fatal(err)
	}
	const lines = 200
	log := p.Logger(slog.New(slog.NewTextHandler(out, nil)))
	for range lines {
		log.InfoContext(t.Context(), "handled")
	}
	if err := p.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	stored := strings.Count(out.text.String(), "handled")
	for len(receiver.logs) > 0 {
		stored += strings.Count((<-receiver.logs).String(), "handled")
	}
	if stored < lines {
		t.Errorf("the collector and the console have %d of %d lines", stored, lines)
	}
}
