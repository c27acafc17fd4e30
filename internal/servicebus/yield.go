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
	// A receiver yields when it lets other receivers get the next messages. It may do so yieldBurst times in quick
	// succession, and then once per yieldInterval. Each yield attaches a new link, which spends throttling credits.
	yieldBurst    = 10
	yieldInterval = 5 * time.Second
	// yieldBatch is the minimum time between two yields, so that messages that arrived together cause only one. To
	// yield is to let other receivers get the next messages.
	yieldBatch = 200 * time.Millisecond
	// yieldRest is a little longer than the one-second retry delay of a task that is left to another worker. It has two
	// uses:
	//   - A receiver that has kept no message for this long pauses when it leaves a task to another worker. handOnRest
	//     is the length of that pause.
	//   - A receiver waits this long before it gives up a session. That avoids a busy loop if no other receiver accepts
	//     the session.
	yieldRest = 1500 * time.Millisecond
)

// handOnRest is how long a receiver takes no messages after it has left a task to another worker. It is at least
// twice that task's retry delay, and is random. Otherwise two receivers could stay in step, so that each task is
// retried just while the worker that can run it is resting.
var handOnRest = backoff.Policy{Min: 2 * time.Second, Max: 2 * time.Second, Late: 0.25}

// yielder lets a receiver yield: give up its place among the receivers that wait for messages. Service Bus
// guarantees no rotation, so a receiver that always has credit might get every task, although it
// cannot run them. Credit cannot be withdrawn, so the receiver replaces its link.
//
// A receiver that has recently got only other workers' tasks also rests: it briefly requests no messages. Otherwise it
// would take most of a burst, because passing a task on is faster than running it.
type yielder struct {
	own atomic.Int64 // when the last message that this receiver kept arrived, in Unix nanoseconds

	mu        sync.Mutex
	spentAt   time.Time // when all yieldBurst yields will be available again
	lastAt    time.Time
	restUntil time.Time
	requested bool
	interrupt context.CancelFunc // cancels the latest receive call
}

// yieldAfter lets other receivers get the next messages, if the settlement or Receiver.Yield asks for that.
func (r *receiveLoop) yieldAfter(d *lockedMessage, s delivery.Settlement) {
	if d.session == nil && r.releases() {
		// Do not yield, because that replaces the link. This receiver keeps messages locked while they wait for a
		// retry, and only the link that delivered them can give them back without raising their delivery count.
		return
	}
	if !s.Yield {
		r.yield.own.Store(d.Received.UnixNano())
	}
	if failed := r.Yield != nil && r.Yield(); failed || s.Yield {
		r.yield.request(s.Yield)
	}
}

// request makes the receiver yield, so that other receivers get the next messages. It does nothing if the receiver has
// yielded too often. gaveAway is true if the receiver has just left a task to another worker. In that case, a receiver
// that has kept no message recently also stops receiving for handOnRest.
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

// stepAside makes the receiver take no new messages for the time handOnRest. The link stays open, because messages that
// were received on it are still locked in this process, waiting for their retries.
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

// due reports whether, since its last receive call, the receiver was asked to let other receivers get the next
// messages. It also stores interrupt, so that another such request can cancel the coming receive call.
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
