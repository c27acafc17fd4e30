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

// consoleVariable selects which exported log records are also written to the console.
const consoleVariable = "OTEL_ONEEFFECT_CONSOLE"

// consoleIsFallback reads consoleVariable.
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
	confirmAfter   = 100 * time.Millisecond // the lines of this period are lost if the process is killed
	confirmTimeout = 2 * time.Second
	maxUnconfirmed = 512 // twice this fits in the SDK's queue, which drops the oldest records when full
)

// fallback holds the console line of each exported log record, and discards the line once the collector has
// accepted the record. After a failed or slow export it writes every line to the console until an export
// succeeds, so a record may appear in both places. It cannot detect a record that the collector accepts and
// then loses.
type fallback struct {
	flush        func(context.Context) error // exports the queued records
	exportFailed atomic.Bool                 // an export has failed since confirm last checked

	confirming chan struct{} // of capacity 1; serialises confirm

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

// add holds the line of a record that is queued for export, or writes it at once if exports are failing.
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
	case l.record.Level >= slog.LevelError: // the process may be about to exit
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
	if !added { // flushing an empty queue would not show whether the collector works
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

// store waits until every line added so far is either confirmed or written to the console. It waits at most
// confirmTimeout, even if other calls of confirm are queued ahead of it.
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

// fail writes every unconfirmed line to the console. Until an export succeeds, add writes new lines at once.
func (f *fallback) fail() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range slices.Concat(f.exporting, f.unconfirmed) {
		_ = l.to.Handle(l.span, l.record) // slog.Logger discards this error too
	}
	f.exporting, f.unconfirmed, f.failing = nil, nil, true
}

// stop confirms the queued records before the SDK shuts down. Later lines go to the console, because the SDK
// discards their records.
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
