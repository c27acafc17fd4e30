package constraints

import "time"

// dispatchConstraints returns the rules for messages that are sent again: by the outbox relay, by the reconciler, or by
// a producer of stock reservations.
func dispatchConstraints() []Constraint {
	return []Constraint{
		{"H17", "The relay skips sends in progress and resends within the duplicate detection window.", func(c *check, t terms) {
			c.below(t.send, t.relayAge, "the relay repeats a send that is in progress")
			c.below(t.relayAge.plus(t.relayPeriod.times(number(2))), t.window, "a repeated send is delivered twice")
		}},
		{"H18", "The duplicate detection window is within Service Bus limits. No guarantee depends on it.", func(c *check, t terms) {
			const rejected = "Service Bus rejects the entity"
			c.atLeast(t.window, duration(20*time.Second), rejected)
			c.atMost(t.window, duration(7*day), rejected)
			c.when("on the official emulator", t.microsoftEmulator, true, func() {
				const rejected = "Microsoft's emulator rejects the configuration"
				c.atMost(t.window, duration(5*time.Minute), rejected)
				for _, e := range t.entities {
					c.atMost(e.ttl, duration(time.Hour), rejected)
				}
			})
		}},
		{"H19", "The reconciler resends a task only after it should have finished.", func(c *check, t terms) {
			const resent = "running tasks are resent"
			c.atLeast(t.firstRedispatch, t.reconcileAge, resent)
			c.atMost(t.reconcilePeriod, t.reconcileAge, "an execution waits for the reconciler longer than for its task")
			c.advise()
			for _, h := range t.handlers {
				c.atLeast(t.reconcileAge, t.takeover.plus(h.attempt).plus(t.publish), resent)
			}
		}},
		{"H20", "The reconciler reads a claim before the claim, its message or its event expires.", func(c *check, t terms) {
			const expired = "the claim expires before it is read"
			seen := t.reconcileAge.plus(t.reconcilePeriod)
			c.below(seen.plus(t.reconcileBudget), t.keep, expired)
			c.below(seen.plus(t.reconcileBudget), t.taskLife, expired)
			c.below(seen, t.eventTTL, "an event expires before its execution is reconciled")
		}},
		{"H21", "Completion events survive a Cosmos DB outage, or the reconciler replaces them.", func(c *check, t terms) {
			c.when("without a reconciler", t.reconciler, false, func() {
				c.atLeast(t.eventLock.times(t.eventDelivery), t.outage, "a Cosmos DB outage dead-letters completion events")
			})
		}},
		{"H22", "A receipt is retained as long as its event can be redelivered.", func(c *check, t terms) {
			const stale = "a duplicate is reported as stale (the version rule still prevents a second effect)"
			ttl := setting("T_res", "time to live of a reservation", "", t.Reservations.TTL)
			replay := setting("A_res", "age up to which a dead-lettered reservation may be replayed", "", t.Projector.ReplayAge)
			retry := setting("T_hook", "retry period of webhook senders", "", t.Projector.WebhookRetry)
			c.atLeast(t.keepReceipts, ttl.plus(replay), stale)
			c.below(retry, t.keepReceipts, stale)
		}},
	}
}
