package admission

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/backoff"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

// A message that waits in place spends a delivery whenever its worker stops, and no worker can
// refuse a message before it has received it. So once one has few deliveries left, the other
// workers stop receiving for a while. That spaces the remaining deliveries like scheduled retries.

// lateDelivery is half of the default MaxDeliveryCount.
const lateDelivery = 5

// holderBackoff is how long the worker that gets a late delivery is the only one to receive.
var holderBackoff = backoff.Policy{Min: time.Minute, Max: maxDeferral}

var heldKey = outageKey{state: typestate.Held}

// holding is what makes the worker the only receiver of its source.
type holding struct {
	late       map[string]bool // the tasks that wait in place after a late delivery
	holdsUntil time.Time
}

// waits records that the task is going to wait. The caller holds c.mu.
func (p *permit) waits() {
	if p.c.options.Schedules || p.deliveries < lateDelivery {
		return
	}
	now := time.Now()
	if !now.Before(p.holdsUntil) {
		p.late = map[string]bool{}
	}
	if p.late[p.task] = true; p.arrived {
		p.holdsUntil = message.Latest(p.holdsUntil, now.Add(holderBackoff.Delay(p.deliveries-lateDelivery)))
		p.c.shareSoon()
	}
}

// hold stores or removes the worker's hold for a type. A source has one holder at a time. The caller holds c.mu.
func (l *outageList) hold(t *taskType, now time.Time) {
	source, self := l.c.options.Source, l.c.process
	if slices.ContainsFunc(l.entries, func(o typestate.Outage) bool {
		return o.Source == source && o.State == typestate.Held && o.Only != self
	}) {
		return
	}
	switch o, until := l.find(t, heldKey), l.now.Add(t.holdsUntil.Sub(now)); {
	case len(t.late) == 0:
		l.remove(t, heldKey)
	case o == nil && until.Sub(l.now) >= minSharedDelay:
		l.add(t, heldKey, "").Until = until
	case o != nil && until.Sub(o.Until) >= minSharedDelay:
		o.Until = until
	}
}

// excludedFor returns how long only another worker may receive. The caller holds c.mu.
func (c *Controller) excludedFor(now time.Time) (wait time.Duration) {
	for _, t := range c.types {
		if o := t.outages[heldKey]; o != nil && o.Only != c.process && !c.options.Schedules {
			wait = max(wait, o.Until.Sub(now))
		}
	}
	return wait
}

// followHolder stops the receiver while another worker is the holder. The caller holds c.mu.
func (c *Controller) followHolder(ctx context.Context) {
	wait := c.excludedFor(time.Now())
	if wait > 0 && !c.excluded {
		c.options.Log.LogAttrs(ctx, slog.LevelWarn, "receiving left to another worker", slog.Duration("delay", wait),
			slog.String("remedy", "messages that wait in place have few deliveries left: stop replacing workers until they have run, or give the subscription a retry queue"))
	}
	if c.excluded = wait > 0; c.excluded {
		signal(c.closed)
	}
}

// Turn is Gate for a worker that has other work than tasks. It blocks only while another worker is the holder.
func (c *Controller) Turn(ctx context.Context) (open bool) { return c.await(ctx, c.excludedFor) }

// Closed has a value when the worker must not receive even the messages that it has requested.
func (c *Controller) Closed() <-chan struct{} { return c.closed }
