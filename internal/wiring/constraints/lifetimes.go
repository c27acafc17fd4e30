package constraints

import "time"

const day = 24 * time.Hour

// lifetimeConstraints require records to outlive the messages that can refer to them.
func lifetimeConstraints() []Constraint {
	const risk = ", which risks a second effect"
	return []Constraint{
		{"H10", "A task exhausts its interruptions before its message exhausts its deliveries.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.attempts, t.maxDelivery.minus(number(2)), "MaxDeliveryCountExceeded hides the real failure")
			c.when("on the official emulator", t.microsoftEmulator, true, func() {
				for _, e := range t.entities {
					c.atMost(e.maxDelivery, number(10), "Microsoft's emulator rejects the configuration")
				}
			})
		}},
		{"H11", "A claim is retained a day longer than any message of its task.", func(c *check, t terms) {
			for _, h := range t.handlers {
				c.atLeast(t.keep, t.taskLife.plus(h.retryPeriod).plus(duration(day)), "a claim can expire before its message"+risk)
			}
		}},
		{"H12", "A message does not outlive its task, and expired messages are dead-lettered.", func(c *check, t terms) {
			c.atMost(t.ttl, t.taskLife, "the queue holds messages that are too old to run")
			for _, e := range t.entities {
				c.is(e.deadLetter, true, "expired messages are deleted silently")
			}
		}},
		{"H13", "The key window allows one takeover and one call. The worker also checks it before every call.", func(c *check, t terms) {
			for _, h := range t.handlers {
				// A non-idempotent handler may include idempotent steps, so check its key window too if it has one.
				if h.idempotent && !h.atLeastOnce || h.window.value > 0 {
					c.atMost(t.takeover.plus(h.call), h.window.minus(t.keyMargin), "the key expires before a task can be retried after a crash")
				}
			}
		}},
		{"H14", "A dead letter is not replayed after the task lifetime.", func(c *check, t terms) {
			c.atMost(t.replayAge, t.taskLife, "a task can be replayed after its claim has expired"+risk)
		}},
		{"H15", "An unknown outcome is replayed only after the original call can no longer arrive. The orchestrator adds any call timeout above 55s.", func(c *check, t terms) {
			for _, h := range t.handlers {
				if covered := duration(55 * time.Second); h.call.value > covered.value {
					h.call = covered
				}
				c.atLeast(t.unknownAge, t.lease.plus(t.challengerMargin).plus(h.call).plus(duration(15*time.Minute)), "the original call may still arrive"+risk)
			}
		}},
		{"H16", "An execution is retained as long as its claim and its events.", func(c *check, t terms) {
			const reusedID = "an old event can complete a new execution with the same ID"
			c.atLeast(t.keepExecutions, t.keep, reusedID)
			c.atLeast(t.keepExecutions, t.taskLife.plus(t.eventTTL).plus(t.replayAge), reusedID)
		}},
	}
}
