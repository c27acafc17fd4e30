package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// consoleVariable names the environment variable that selects which exported log records also go to the console.
const consoleVariable = "OTEL_ONEEFFECT_CONSOLE"

// consoleIsFallback reports whether OTEL_ONEEFFECT_CONSOLE is "fallback". If so, log records that the collector
// accepts are not written to the console.
func consoleIsFallback(getenv func(string) string) (bool, error) {
	switch value := getenv(consoleVariable); value {
	case "", "all":
		return false, nil
	case "fallback":
		return true, nil
	default:
		return false, fmt.Errorf("read %s=%q: set all or fallback", consoleVariable, value)
	}
}

const (
	confirmAfter   = 100 * time.Millisecond // the delay before log records are flushed; a kill during it loses them
	confirmTimeout = 2 * time.Second
	// maxUnconfirmed limits the log lines that wait for their export. It is at most half the size of the OpenTelemetry
	// SDK's queue, because the SDK drops the oldest records when that queue is full.
	maxUnconfirmed = 512
)

// fallback holds the console line of each exported log record, and discards the line once the collector has
// accepted the record. After a failed or slow export it writes every line to the console until an export
// succeeds, so a record may appear in both places. It cannot detect a record that the collector accepts and
// then loses.
type fallback struct {
	flush        func(context.Context) error // exports the queued records
	exportFailed atomic.Bool                 // an export has failed since confirm last checked

	confirming chan struct{} // a lock (capacity 1) that lets only one call of confirm run at a time

	mu          sync.Mutex
	exporting   []consoleLine // the lines whose records confirm is exporting now
	unconfirmed []consoleLine
	scheduled   bool // a call of confirm is scheduled
	failing     bool
	stopped     bool
}

type consoleLine struct {
	to     slog.Handler
	span   context.Context //nolint:containedctx // the handler reads the trace from it
	record slog.Record
}

// add buffers a log record until its export is confirmed. If exports are failing, it writes the record to the
// console at once.
func (f *fallback) add(l consoleLine) {
	f.mu.Lock()
	if !f.scheduled {
		f.scheduled = true
		time.AfterFunc(confirmAfter, f.confirm)
	}
	f.unconfirmed = append(f.unconfirmed, l)
	waiting, failing := len(f.unconfirmed), f.failing || f.stopped
	f.mu.Unlock()
	switch {
	case failing || waiting > maxUnconfirmed:
		f.fail()
	case l.record.Level >= slog.LevelError: // flush an error at once, because the process may be about to exit
		f.store()
	case waiting == maxUnconfirmed/2:
		go f.confirm()
	}
}

// confirm exports the queued log records. If that fails, it writes their lines to the console.
func (f *fallback) confirm() {
	f.confirming <- struct{}{}
	defer func() { <-f.confirming }()
	f.mu.Lock()
	added := f.scheduled
	f.exporting, f.unconfirmed, f.scheduled = f.unconfirmed, nil, false
	f.mu.Unlock()
	if !added { // flushing an empty queue would succeed even if the collector is down, and wrongly clear f.failing
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
	defer cancel()
	if err := f.flush(ctx); f.exportFailed.Swap(false) || err != nil {
		f.fail()
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.exporting, f.failing = nil, false
}

// store waits until every log line added so far has either been exported successfully or been written to the
// console. It waits at most confirmTimeout, even if other calls of confirm are queued ahead of it.
func (f *fallback) store() {
	confirmed := make(chan struct{})
	go func() {
		defer close(confirmed)
		f.confirm()
	}()
	select {
	case <-confirmed:
	case <-time.After(confirmTimeout):
		f.fail()
	}
}

// fail writes to the console every log line whose export is not confirmed. Until an export succeeds, new lines go
// to the console at once.
func (f *fallback) fail() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range slices.Concat(f.exporting, f.unconfirmed) {
		_ = l.to.Handle(l.span, l.record) // slog.Logger discards this error too
	}
	f.exporting, f.unconfirmed, f.failing = nil, nil, true
}

// stop exports the queued log records before the OpenTelemetry SDK shuts down. Later lines go to the console,
// because the SDK would discard them.
func (f *fallback) stop() {
	f.mu.Lock()
	f.stopped = true
	f.mu.Unlock()
	f.store()
}

// deferred is a console handler that passes its lines to a fallback, which prints them only if their export fails.
type deferred struct {
	slog.Handler
	fallback *fallback
}

func (h deferred) Handle(ctx context.Context, r slog.Record) error {
	h.fallback.add(consoleLine{h.Handler, ctx, r.Clone()})
	return nil
}

func (h deferred) WithAttrs(attrs []slog.Attr) slog.Handler {
	return deferred{h.Handler.WithAttrs(attrs), h.fallback}
}

func (h deferred) WithGroup(name string) slog.Handler {
	return deferred{h.Handler.WithGroup(name), h.fallback}
}
