package process

import (
	"context"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/fleet/registry"
)

// lateOutbox is the age from which an outbox is registered at once, instead of with the next renewal.
const lateOutbox = 5 * time.Minute

// outboxState passes what a worker has found in its outboxes to its registration.
type outboxState struct {
	mu       sync.Mutex
	age      time.Duration
	unsent   []registry.UnsentRows
	reported bool
	changed  chan struct{} // has a token if the age has crossed lateOutbox, or the unsent rows have another cause
}

// SetOutbox reports how long the oldest row of the worker's outboxes has waited, and the rows that no worker sends.
func (h *Health) SetOutbox(age time.Duration, unsent []registry.UnsentRows) {
	o := &h.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	sameCause := func(a, b registry.UnsentRows) bool {
		return a.Consumer == b.Consumer && (a.GivenUp > 0) == (b.GivenUp > 0) && (a.NoWorker > 0) == (b.NoWorker > 0)
	}
	if (age > lateOutbox) != (o.age > lateOutbox) || !slices.EqualFunc(unsent, o.unsent, sameCause) || !o.reported {
		select {
		case o.signal() <- struct{}{}:
		default:
		}
	}
	o.age, o.unsent, o.reported = age, unsent, true
}

// signal returns o.changed. The caller holds o.mu.
func (o *outboxState) signal() chan struct{} {
	if o.changed == nil {
		o.changed = make(chan struct{}, 1)
	}
	return o.changed
}

// await waits for the given time, or until the state has changed. It then passes any state to set.
func (o *outboxState) await(ctx context.Context, wait time.Duration, set func(time.Duration, []registry.UnsentRows)) error {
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
		set(o.age, o.unsent)
	}
	return ctx.Err()
}
