package constraints

import "time"

// Limits of Service Bus and Cosmos DB.
const (
	maxMessageID = 128
	maxDocument  = 2 << 20
)

// Bytes reserved in addition to a payload or result.
const (
	envelopeSize  = 8 << 10  // properties of a message
	attemptSize   = 1 << 10  // one of the 32 attempts that a claim records
	claimBaseSize = 64 << 10 // the rest of a claim
)

// hostingConstraints cover shutdown, scaling and Azure's limits.
func hostingConstraints() []Constraint {
	return []Constraint{
		{"H23", "After SIGTERM there is time to finish a call, write its claim and settle its message.", func(c *check, t terms) {
			closing := duration(Closing)
			for _, p := range t.processes {
				c.below(p.store.plus(p.settle).plus(closing), p.grace, "tasks have no time to finish at shutdown")
				c.atLeast(p.term, p.preStop.plus(p.grace), "the process is killed while it stops")
				c.when("on Container Apps", p.containerApps, true, func() {
					c.atMost(p.term, duration(600*time.Second), "Container Apps rejects the value")
				})
			}
			c.advise()
			end := t.store.plus(t.settle).plus(closing)
			for _, h := range t.handlers {
				if h.idempotent {
					c.atMost(h.call.plus(end), t.grace, "a shutdown can interrupt a call")
				} else {
					c.atMost(h.call.plus(end), t.grace, "a shutdown can dead-letter a non-idempotent task")
				}
			}
		}},
		{"H24", "The autoscaler waits for locked and scheduled messages, which it does not count.", func(c *check, t terms) {
			c.advise()
			const killed = "scaling in can stop a busy worker"
			cooldown := setting("K", "the scaler's cooldown", "", t.Worker.Cooldown)
			for _, h := range t.handlers {
				c.atLeast(cooldown, h.attempt.plus(t.lock), killed)
			}
			c.atLeast(cooldown, t.grace, killed)
		}},
		{"H25", "A scheduled retry waits at least a second.", func(c *check, t terms) {
			c.advise()
			for _, h := range t.handlers {
				if h.idempotent {
					c.atLeast(h.backoff, duration(time.Second), "the backoff is raised to 1s")
				}
			}
		}},
		{"H26", "All tries that a handler declares fit in the key window, or in the longest automatic retry period.", func(c *check, t terms) {
			c.advise()
			for _, h := range t.handlers {
				if h.idempotent && !h.defaultTries {
					c.atMost(h.call.plus(h.backoff).times(h.tries), longer(h.window, h.retryPeriod.adjustedBy(t.attempts)), "the key window can expire before the last attempt")
				}
			}
		}},
		{"H27", "IDs, messages and documents are within Azure's size limits.", func(c *check, t terms) {
			id := setting("id", "characters of an execution's id", "", t.ExecutionID)
			suffix := setting("suffix", "length of a MessageID's suffix", "", t.MessageIDSuffix)
			c.atMost(id, number(96), "valid IDs are rejected")
			c.atMost(id.plus(suffix), number(maxMessageID), "a message cannot be sent")
			body := sizeSetting("M", "bytes of a task's body", "", t.Orchestrator.MaxMessage)
			limit := sizeSetting("M_max", "maximum message size of the queue", "", t.Tasks.MaxMessage)
			c.atMost(body.plus(size(envelopeSize)), limit, "a message cannot be sent")
			for _, h := range t.handlers {
				c.atMost(h.result.plus(size(32*attemptSize+claimBaseSize)), size(maxDocument), "a claim cannot be completed")
			}
		}},
		{"H28", "Cosmos DB has per-item TTL, one write region, and at least session consistency.", func(c *check, t terms) {
			const noExpiry = "items never expire"
			c.is(setting("TTL of claims", "container TTL −1, with one in every item", "", t.Store.ClaimTTL), true, noExpiry)
			c.is(setting("TTL of inventory", "as for claims", "", t.Store.InventoryTTL), true, noExpiry)
			c.is(setting("TTL of webhooks", "as for claims", "", t.Store.WebhookTTL), true, noExpiry)
			c.is(setting("writes in several regions", "a property of the account", "", t.Store.MultipleWrites), false, "workers in two regions can acquire the same claim")
			c.is(setting("Session", "consistency is Session or stronger", "", t.Store.Session), true, "a process may not read its own writes")
		}},
	}
}
