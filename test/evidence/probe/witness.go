package probe

import (
	"context"
	"log/slog"
	"sync"

	"oneeffect/test/evidence"
)

// witness is a slog.Handler that learns from the logs what happened to one message: the projector's result, such as
// Duplicate, and how the receiver settled the message. It forwards log records to the wrapped handler, except the
// projector's "handled" record. That record would be noise: its result is already in the evidence, and it would report
// duplicate and stale events that the probes cause on purpose.
type witness struct {
	slog.Handler
	id string

	mu    sync.Mutex // guards the rest
	class evidence.Class
	ended string // how the message was settled, as confirmed by Service Bus, or why settling failed
}

// Enabled returns true, so that the witness sees records of every level.
func (w *witness) Enabled(context.Context, slog.Level) bool { return true }

// Handle reads the projector's result, or the settlement, from a log record about the watched message.
func (w *witness) Handle(ctx context.Context, r slog.Record) error {
	said := map[string]string{}
	r.Attrs(func(a slog.Attr) bool {
		said[a.Key] = a.Value.String()
		return true
	})
	if said["message"] == w.id {
		w.mu.Lock()
		switch r.Message {
		case "handled":
			w.class = evidence.Class(said["class"])
		case "settled":
			w.ended = said["disposition"]
		case "not settled":
			w.ended = "not settled: " + said["err"]
		}
		w.mu.Unlock()
	}
	if r.Message != "handled" && w.Handler.Enabled(ctx, r.Level) {
		return w.Handler.Handle(ctx, r)
	}
	return nil
}

// WithAttrs returns w, so that derived loggers are still observed. It discards the attributes.
func (w *witness) WithAttrs([]slog.Attr) slog.Handler { return w }

// WithGroup returns w and discards the group.
func (w *witness) WithGroup(string) slog.Handler { return w }
