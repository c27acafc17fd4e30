package constraints

import "time"

// dispatches are the relations of those who send again: relay, reconciler and
// the senders of reservations.
func dispatches() []Constraint {
	return []Constraint{
		{"H17", "The relay skips sends in progress and resends within the duplicate detection window.", func(c *check, t terms) {
			c.below(t.send, t.relayAge, "the relay repeats a send that is in progress")
			c.below(t.relayAge.plus(t.relayPeriod.times(number(2))), t.window, "a repeated send is delivered twice")
		}},
		{"H18", "The duplicate detection window is within Service Bus limits. No guarantee depends on it.", func(c *check, t terms) {
			const refused = "Service Bus rejects the entity"
			c.atLeast(t.window, lasting(20*time.Second), refused)
			c.atMost(t.window, lasting(7*day), refused)
			c.only("on the official emulator", t.official, true, func() {
				const refused = "Microsoft's emulator rejects the configuration"
				c.atMost(t.window, lasting(5*time.Minute), refused)
				for _, e := range t.entities {
					c.atMost(e.ttl, lasting(time.Hour), refused)
				}
			})
		}},
		{"H19", "The reconciler resends a task only after it should have finished.", func(c *check, t terms) {
			const storm = "running tasks are resent"
			c.atLeast(t.firstRedispatch, t.reconcileAge, storm)
			c.atMost(t.reconcilePeriod, t.reconcileAge, "an execution waits for the reconciler longer than for its task")
			c.advise()
			for _, h := range t.handlers {
				c.atLeast(t.reconcileAge, t.takeover.plus(h.attempt).plus(t.publish), storm)
			}
		}},
		{"H20", "The reconciler reads a claim before the claim, its message or its event expires.", func(c *check, t terms) {
			const gone = "the claim expires before it is read"
			seen := t.reconcileAge.plus(t.reconcilePeriod)
			c.below(seen.plus(t.reconcileBudget), t.keep, gone)
			c.below(seen.plus(t.reconcileBudget), t.taskLife, gone)
			c.below(seen, t.eventTTL, "an event expires before its execution is reconciled")
		}},
		{"H21", "Completion events survive a Cosmos DB outage, or the reconciler replaces them.", func(c *check, t terms) {
			c.only("without a reconciler", t.reconciler, false, func() {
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
