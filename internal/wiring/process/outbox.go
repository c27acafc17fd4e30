package process

import (
	"context"
	"sync"
	"time"
)

// lateOutbox is the age from which an outbox is registered at once, instead of with the next renewal.
const lateOutbox = 5 * time.Minute

// outboxAge passes the age of a worker's oldest stored start or signal to its registration.
type outboxAge struct {
	mu       sync.Mutex
	age      time.Duration
	reported bool
	changed  chan struct{} // has a token if the age has crossed lateOutbox
}

// SetOutboxAge reports how long the oldest row of the worker's outboxes has waited.
func (h *Health) SetOutboxAge(age time.Duration) {
	o := &h.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	if (age > lateOutbox) != (o.age > lateOutbox) || !o.reported {
		select {
		case o.signal() <- struct{}{}:
		default:
		}
	}
	o.age, o.reported = age, true
}

// signal returns o.changed. The caller holds o.mu.
func (o *outboxAge) signal() chan struct{} {
	if o.changed == nil {
		o.changed = make(chan struct{}, 1)
	}
	return o.changed
}

// await waits for the given time, or until the outbox has become late or timely. It then passes any age to set.
func (o *outboxAge) await(ctx context.Context, wait time.Duration, set func(time.Duration)) error {
	o.mu.Lock()
	changed := o.signal()
	o.mu.Unlock()
	select {
	case <-time.After(wait):
	case <-changed:
	case <-ctx.Done():
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reported {
		set(o.age)
	}
	return ctx.Err()
}
