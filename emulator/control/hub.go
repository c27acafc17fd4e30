package control

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// ErrClosed is returned by the Wait methods after the Hub is closed.
var ErrClosed = errors.New("the hub is closed")

// Hub contains the clock, rules, switches and event log shared by the emulators. Create one with New. It is safe
// for concurrent use.
type Hub struct {
	log      eventLog
	switches atomic.Pointer[map[string]bool] // copy-on-write, so Off needs no lock
	lags     atomic.Pointer[map[string]*Lag] // copy-on-write, so LagOf needs no lock
	offset   atomic.Int64                    // sum of all clock jumps, in nanoseconds
	concerns atomic.Pointer[[]*armed]        // the rules field, stored again so that Concerns needs no lock

	mu        sync.Mutex
	jumped    chan struct{}
	rules     []*armed // in the order in which they were armed
	named     int      // counter for generated rule names
	isolation map[string]*isolation
	closed    chan struct{}
}

// New returns a Hub with no clock offset, fault rules or isolated clients, and with every emulator guarantee switched
// on. With testing/synctest, call it inside the bubble.
func New() *Hub {
	h := &Hub{
		jumped:    make(chan struct{}),
		isolation: make(map[string]*isolation),
		closed:    make(chan struct{}),
	}
	h.switches.Store(&map[string]bool{})
	h.lags.Store(&map[string]*Lag{})
	h.log.grown = make(chan struct{})
	return h
}

// Now returns the emulator time in UTC: the system time plus Offset.
func (h *Hub) Now() time.Time {
	return time.Now().UTC().Add(time.Duration(h.offset.Load()))
}

// Jump moves the emulator clock by d, which may be negative, and closes the channel returned by Jumped. Timers are
// not adjusted, so code that waits for an emulator time must also wait on Jumped.
func (h *Hub) Jump(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.offset.Add(int64(d))
	close(h.jumped)
	h.jumped = make(chan struct{})
}

// Jumped returns a channel that is closed when Jump next moves the emulators' clock. To avoid missing a jump, call
// Jumped before Now, and again after each jump.
func (h *Hub) Jumped() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.jumped
}

// Offset returns the sum of all clock jumps.
func (h *Hub) Offset() time.Duration { return time.Duration(h.offset.Load()) }

// Close drops all operations that fault rules are holding, and makes the Wait methods return ErrClosed. A closed Hub
// still evaluates rules, but drops operations instead of holding them.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isClosed() {
		return
	}
	close(h.closed)
	for _, r := range h.rules {
		h.releaseHeld(r, Decision{Kind: Drop}, "closed")
	}
}

// isClosed reports whether Close was called. It does not need h.mu, because h.closed is never reassigned.
func (h *Hub) isClosed() bool {
	select {
	case <-h.closed:
		return true
	default:
		return false
	}
}
