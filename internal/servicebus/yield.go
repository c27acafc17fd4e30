package servicebus

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/internal/backoff"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

const (
	// After a burst of yieldBurst, a receiver yields once per yieldInterval. Attaching a link
	// spends credits.
	yieldBurst    = 10
	yieldInterval = 5 * time.Second
	// yieldBatch makes the messages that arrived together cause one yield.
	yieldBatch = 200 * time.Millisecond
	// yieldRest outlasts the delay of a task that is handed on.
	yieldRest = 1500 * time.Millisecond
)

// handOnRest is at least twice the delay of a task that is handed on, and varies. Otherwise two
// receivers can stay in step, so that each task returns while its own worker rests.
var handOnRest = backoff.Policy{Min: 2 * time.Second, Max: 2 * time.Second, Late: 0.25}

// yielder lets a receiver give up its place among those that wait for messages. Service Bus
// promises no rotation, so a receiver that always has credit might get every task, although it
// cannot run them. Credit cannot be withdrawn, so the receiver replaces its link.
//
// A receiver that has lately had only the tasks of others also rests. Otherwise it would take
// most of a burst, because handing a task on is faster than running it.
type yielder struct {
	own atomic.Int64 // the Unix nanoseconds at which the last message arrived that it did not give away

	mu        sync.Mutex
	spentAt   time.Time // the burst is whole again after it
	lastAt    time.Time
	restUntil time.Time
	requested bool
	interrupt context.CancelFunc // of the last receive call
}

// yieldAfter makes the receiver yield if a settled message calls for that.
func (r *receiveLoop) yieldAfter(d *lockedMessage, s delivery.Settlement) {
	if d.session == nil && r.releases() {
		return // a new link could not release the messages that wait
	}
	if !s.Yield {
		r.yield.own.Store(d.Received.UnixNano())
	}
	if failed := r.Yield != nil && r.Yield(); failed || s.Yield {
		r.yield.request(s.Yield)
	}
}

// request makes the receiver yield, unless it has done so too often. It may rest only if it has
// given a message away.
func (y *yielder) request(gaveAway bool) {
	y.mu.Lock()
	defer y.mu.Unlock()
	now := time.Now()
	spent := max(y.spentAt.Sub(now), 0)
	if now.Sub(y.lastAt) < yieldBatch || now.Before(y.restUntil) || spent > (yieldBurst-1)*yieldInterval {
		return
	}
	y.spentAt, y.lastAt, y.requested = now.Add(spent+yieldInterval), now, true
	if gaveAway && now.Sub(time.Unix(0, y.own.Load())) > yieldRest {
		y.restUntil = now.Add(handOnRest.Delay(0))
	}
	if y.interrupt != nil {
		y.interrupt()
	}
}

// stepAside makes the receiver rest from now on. It keeps its link, on which other messages wait.
func (y *yielder) stepAside() {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.restUntil = time.Now().Add(handOnRest.Delay(0))
}

func (y *yielder) resting() bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	return time.Now().Before(y.restUntil)
}

// due reports whether the receiver must yield before a receive call, which a later request interrupts.
func (y *yielder) due(interrupt context.CancelFunc) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	due := y.requested
	y.requested, y.interrupt = false, interrupt
	return due
}

// rest waits until the receiver may request messages again, or until ctx is cancelled.
func (y *yielder) rest(ctx context.Context) {
	for ctx.Err() == nil {
		y.mu.Lock()
		wait := time.Until(y.restUntil)
		y.mu.Unlock()
		if wait <= 0 {
			return
		}
		_ = message.Pause(ctx, wait) // the loop checks ctx
	}
}
