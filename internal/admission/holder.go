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

// claimSource makes the worker the only receiver, if the task waits in place after a late delivery.
// The caller holds c.mu.
func (p *permit) claimSource() {
	if p.arrivedAs >= lateDelivery {
		p.holdsUntil = message.Latest(p.holdsUntil, time.Now().Add(holderBackoff.Delay(p.arrivedAs-lateDelivery)))
		p.c.shareSoon()
	}
}

// hold records the worker as the holder in the type's outages, unless its source has another.
func (l *outageList) hold(t *taskType, until time.Time) {
	source, self := l.c.options.Source, l.c.process
	if slices.ContainsFunc(l.entries, func(o typestate.Outage) bool {
		return o.Source == source && o.Holder != self && l.now.Before(o.HeldUntil)
	}) {
		return
	}
	for i := range l.entries {
		if o := &l.entries[i]; o.Source == source && o.Type == t.name {
			o.Holder, o.HeldUntil = self, message.Latest(o.HeldUntil, until)
		}
	}
}

// excludedFor returns how long only another worker may receive. The caller holds c.mu.
func (c *Controller) excludedFor(now time.Time) (wait time.Duration) {
	for _, t := range c.types {
		for _, o := range t.outages {
			if o.Holder != "" && o.Holder != c.process && !o.ignored {
				wait = max(wait, min(o.HeldUntil.Sub(now), o.Until.Sub(now)))
			}
		}
	}
	return wait
}

// followHolder stops the receiver while another worker is the holder. The caller holds c.mu.
func (c *Controller) followHolder(ctx context.Context) {
	wait := c.excludedFor(time.Now())
	if wait > 0 && !c.excluded {
		c.options.Log.LogAttrs(ctx, slog.LevelWarn, "receiving left to another worker", slog.Duration("delay", wait),
			slog.String("remedy", "messages that wait in place for an outage have few deliveries left: stop replacing workers until it ends, and give a subscription without sessions a retry queue"))
	}
	if c.excluded = wait > 0; c.excluded {
		signal(c.closed)
	}
}

// Turn is Gate for a worker that has other work than tasks. It blocks only while another worker is the holder.
func (c *Controller) Turn(ctx context.Context) (open bool) { return c.await(ctx, c.excludedFor) }

// Closed has a value when the worker must not receive even the messages that it has requested.
func (c *Controller) Closed() <-chan struct{} { return c.closed }
