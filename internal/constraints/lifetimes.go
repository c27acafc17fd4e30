package constraints

import "time"

const day = 24 * time.Hour

// lifetimes are the relations between what is remembered and what may still come.
func lifetimes() []Constraint {
	const second = ", which risks a second effect"
	return []Constraint{
		{"H10", "A task exhausts its attempts before its message exhausts its deliveries.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.attempts, t.maxDelivery.less(number(2)), "MaxDeliveryCountExceeded hides the real failure")
			c.only("on the official emulator", t.official, true, func() {
				for _, e := range t.entities {
					c.atMost(e.maxDelivery, number(10), "Microsoft's emulator rejects the configuration")
				}
			})
		}},
		{"H11", "A claim is retained a day longer than any message of its task.", func(c *check, t terms) {
			for _, h := range t.handlers {
				c.atLeast(t.keep, t.taskLife.plus(h.story).plus(lasting(day)), "a claim can expire before its message"+second)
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
				if h.keyed || h.window.value > 0 { // of several steps, some may have a key
					c.atMost(t.takeover.plus(h.call), h.window.less(t.keyMargin), "the key expires before a task can be retried after a crash")
				}
			}
		}},
		{"H14", "A dead letter is not replayed after the task lifetime.", func(c *check, t terms) {
			c.atMost(t.replayAge, t.taskLife, "a task can be replayed after its claim has expired"+second)
		}},
		{"H15", "An unknown outcome is replayed only after the original call can no longer arrive. The orchestrator adds any call timeout above 55s.", func(c *check, t terms) {
			for _, h := range t.handlers {
				if covered := lasting(55 * time.Second); h.call.value > covered.value {
					h.call = covered
				}
				c.atLeast(t.unknownAge, t.lease.plus(t.challengerMargin).plus(h.call).plus(lasting(15*time.Minute)), "the original call may still arrive"+second)
			}
		}},
		{"H16", "An execution is retained as long as its claim and its events.", func(c *check, t terms) {
			const reborn = "an old event can complete a new execution with the same ID"
			c.atLeast(t.keepExecutions, t.keep, reborn)
			c.atLeast(t.keepExecutions, t.taskLife.plus(t.eventTTL).plus(t.replayAge), reborn)
		}},
	}
}
