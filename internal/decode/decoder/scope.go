package decoder

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	scopeDelay   = time.Second // delays the first write of newly seen message types, so that it covers several messages
	scopeTimeout = 2 * time.Second
)

// scopeLog holds the first registry.MaxScopes scopes that a consumer has seen. A scope is a message type and a key
// prefix, which Find needs to compute a claim's id from a key.
type scopeLog struct {
	grown chan struct{}

	mu   sync.Mutex
	seen []registry.Scope
}

// noteScopes records the message's type and key prefix, which Find needs to compute a claim's id from a key. It
// also records the type that the message would have without -type-from, because an older claim may use that type.
func (c *Consumer) noteScopes(m parsed, key string) {
	prefix := ""
	if scope, _, scoped := strings.Cut(key, " "); scoped && key == m.key && (c.options.Format == FormatCloudEvents || c.options.Format == FormatEventGrid) {
		prefix = scope + " "
	}
	l := &c.scopes
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, messageType := range []string{m.messageType, m.ownType()} {
		s := registry.Scope{Consumer: c.options.Consumer, Type: messageType, KeyPrefix: prefix}
		// With -type-from, the type that the producer has set (ownType) may differ in every message. Record such types
		// only up to a lower limit, so that they leave room in l.seen for the types that -type-from gives.
		limit := registry.MaxScopes
		if messageType != m.messageType {
			limit /= 4
		}
		if len(l.seen) < limit && !slices.Contains(l.seen, s) && Storable(messageType) == messageType && Storable(prefix) == prefix {
			l.seen = append(l.seen, s)
			l.signal()
		}
	}
}

func (l *scopeLog) signal() {
	select {
	case l.grown <- struct{}{}:
	default:
	}
}

// RecordScopes saves the scopes (message types and key prefixes) that the consumer has seen, until stop is called.
// After each new scope it waits, and then calls add with all scopes. The wait doubles each time, up to
// registry.Interval. If add fails, RecordScopes tries again; it logs a warning the first time.
func (c *Consumer) RecordScopes(ctx context.Context, add func(context.Context, []registry.Scope) error) (stop func()) {
	l, recorded, warned := &c.scopes, 0, false
	detached := context.WithoutCancel(ctx) // keep recording during shutdown, when the worker still handles messages
	record := func() {
		l.mu.Lock()
		seen := slices.Clone(l.seen)
		l.mu.Unlock()
		if len(seen) == recorded {
			return
		}
		limited, cancel := context.WithTimeout(detached, scopeTimeout)
		defer cancel()
		err := add(limited, seen)
		if err == nil {
			recorded = len(seen)
			return
		}
		if l.signal(); !warned {
			c.Log.LogAttrs(ctx, slog.LevelWarn, "message types not recorded: taskctl find may need --message-type", slog.Any("err", err))
		}
		warned = true
	}
	running, cancel := context.WithCancel(detached)
	var background sync.WaitGroup
	background.Go(func() {
		for delay := scopeDelay; running.Err() == nil; delay = min(2*delay, registry.Interval) {
			select {
			case <-l.grown:
				_ = message.Pause(running, delay) // the loop condition handles cancellation
			case <-running.Done():
			}
			record()
		}
	})
	return func() {
		cancel()
		background.Wait()
	}
}
