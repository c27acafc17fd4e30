package dashboard

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/api"
)

// Limits of live updates.
const (
	batchInterval = 250 * time.Millisecond // the minimum time between events
	maxChanges    = 100                    // changes per event; with more, browsers reload the page
	maxBehind     = 16                     // how many events a slow or reconnecting browser can catch up on
	heartbeat     = 15 * time.Second
	writeTimeout  = 5 * time.Second  // for one write to one subscriber
	maxStreamAge  = 10 * time.Minute // forces a reconnect, which authenticates the user again
)

// Live sends changes to browsers as server-sent events. One goroutine encodes each event once
// for all subscribers (P3).
type Live struct {
	maxSubscribers int

	mu          sync.Mutex
	lastID      uint64 // starts at random, so that IDs from another process do not match
	changed     map[string]tasks.ExecutionSummary
	reload      bool     // the next event tells browsers to reload, because the changes are unknown
	recent      [][]byte // the newest events, ending with lastID
	subscribers map[chan []byte]struct{}
	stopped     bool
	wake        chan struct{}
}

func newLive(maxSubscribers int) *Live {
	return &Live{maxSubscribers: maxSubscribers, lastID: rand.Uint64(), changed: map[string]tasks.ExecutionSummary{}, subscribers: map[chan []byte]struct{}{}, wake: make(chan struct{}, 1)}
}

// Publish queues changed executions for the connected browsers, without blocking. An empty page argument means
// that any execution may have changed.
func (l *Live) Publish(page []tasks.ExecutionSummary) {
	l.mu.Lock()
	l.reload = l.reload || len(page) == 0
	for _, s := range page {
		if len(l.changed) <= maxChanges {
			l.changed[s.ExecutionID] = s
		}
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// LastEventID returns the ID of the newest event. A page that is rendered after the call shows that event's changes.
func (l *Live) LastEventID() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastID
}

// HasSubscribers reports whether any browser is subscribed to live updates.
func (l *Live) HasSubscribers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.subscribers) > 0
}

// Run broadcasts changes until ctx is cancelled, and then closes every stream.
func (l *Live) Run(ctx context.Context) error {
	defer l.stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		}
		l.broadcast()
		if message.Pause(ctx, batchInterval) != nil {
			return nil
		}
	}
}

// broadcast sends the queued changes as one event. It disconnects subscribers whose buffer is
// full.
func (l *Live) broadcast() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.changed) == 0 && !l.reload {
		return
	}
	l.lastID++
	event := l.encodeEvent()
	clear(l.changed)
	l.reload = false
	if len(l.recent) == maxBehind {
		l.recent = slices.Delete(l.recent, 0, 1)
	}
	l.recent = append(l.recent, event)
	for events := range l.subscribers {
		select {
		case events <- event:
		default:
			l.unsubscribe(events)
		}
	}
}

// encodeEvent returns a server-sent event with the queued changes. If the changes are unknown or too many, the event
// tells the browser to reload instead. The caller holds l.mu.
func (l *Live) encodeEvent() []byte {
	if !l.reload && len(l.changed) <= maxChanges {
		if text, err := json.Marshal(slices.Collect(maps.Values(l.changed))); err == nil {
			return fmt.Appendf(nil, "id: %d\nevent: changed\ndata: %s\n\n", l.lastID, text)
		}
	}
	return reloadEvent(l.lastID)
}

func reloadEvent(id uint64) []byte { return fmt.Appendf(nil, "id: %d\nevent: missed\ndata: -\n\n", id) }

// unsubscribe closes a stream. The caller holds the lock.
func (l *Live) unsubscribe(events chan []byte) {
	if _, ok := l.subscribers[events]; ok {
		delete(l.subscribers, events)
		close(events)
	}
}

func (l *Live) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	for events := range l.subscribers {
		l.unsubscribe(events)
	}
}

// subscribe returns a channel that starts with the events after the given ID. If they are no
// longer retained, or the ID is from another process, it starts with a reload event.
func (l *Live) subscribe(after string) (events chan []byte, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped || len(l.subscribers) >= l.maxSubscribers {
		return nil, false
	}
	events = make(chan []byte, maxBehind)
	lastSeen, err := strconv.ParseUint(after, 10, 64)
	if behind := l.lastID - lastSeen; err == nil && behind <= uint64(len(l.recent)) {
		for _, event := range l.recent[len(l.recent)-int(behind):] {
			events <- event
		}
	} else {
		events <- reloadEvent(l.lastID)
	}
	l.subscribers[events] = struct{}{}
	return events, true
}

// serve streams events to one subscriber.
func (l *Live) serve(w http.ResponseWriter, r *http.Request) {
	events, ok := l.subscribe(cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("after")))
	if !ok {
		w.Header().Set("Retry-After", "30")
		api.WriteProblem(w, api.Unavailable, "too many live subscribers; retry later or raise -max-subscribers")
		return
	}
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unsubscribe(events)
	}()
	setSecurityHeaders(w.Header())
	w.Header().Set("Content-Type", "text/event-stream")
	out := stream{w, http.NewResponseController(w)}
	if err := out.controller.SetReadDeadline(time.Time{}); err != nil || r.Method == http.MethodHead || !out.send([]byte("retry: 3000\n\n")) {
		return
	}
	out.forward(r.Context(), events)
}

// IsNotStream reports whether r is an ordinary request rather than one for the event stream.
func IsNotStream(r *http.Request) bool { return r.URL.Path != "/live" }

// stream writes live updates to one browser.
type stream struct {
	w          http.ResponseWriter
	controller *http.ResponseController
}

func (s stream) forward(ctx context.Context, events <-chan []byte) {
	ticker := time.NewTicker(heartbeat)
	defer ticker.Stop()
	ctx, cancel := context.WithTimeout(ctx, maxStreamAge)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if !s.send([]byte(":\n\n")) {
				return
			}
		case event, open := <-events:
			if !open || !s.send(event) {
				return
			}
		}
	}
}

// send writes text to the subscriber. It sets a new write deadline each time, because the server's write timeout
// would otherwise end the stream.
func (s stream) send(text []byte) bool {
	if err := s.controller.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return false
	}
	if _, err := s.w.Write(text); err != nil {
		return false
	}
	return s.controller.Flush() == nil
}
