package constraints

import (
	"fmt"
	"time"
)

// leaseConstraints returns the rules for the timing settings of one attempt: its lock, lease, call and settlement.
func leaseConstraints() []Constraint {
	return []Constraint{
		{"H1", "The lock duration is within Service Bus limits, and a lock is renewed three times per duration.", func(c *check, t terms) {
			const rejected = "Service Bus rejects the entity"
			for _, e := range t.entities {
				c.atLeast(e.lock, duration(5*time.Second), rejected)
				c.atMost(e.lock, duration(5*time.Minute), rejected)
			}
			for i, p := range t.processes {
				c.atMost(p.renewal, t.entities[i].lock.third(), "one slow renewal loses the lock")
			}
		}},
		{"H2", "A takeover allows for the error of the Cosmos DB clock.", func(c *check, t terms) {
			skew := setting("skew", "clock skew within Cosmos DB", "", t.Store.Skew)
			c.atLeast(t.challengerMargin, duration(ClockResolution).plus(skew), "a valid lease can appear expired")
		}},
		{"H3", "A worker stops before its lease expires, despite clock drift and scheduling delays.", func(c *check, t terms) {
			drift := t.lease
			drift.value, drift.operands = drift.value*maxDriftPPM/1_000_000, 2
			drift.formula, drift.text = "ρ·"+drift.formula, fmt.Sprintf("%g × %s", maxDriftPPM/1e6, drift.text)
			stall := duration(maxStall)
			stall.formula = "T_sched"
			c.atLeast(t.ownerMargin, drift.plus(stall), "two workers can run the same task")
		}},
		{"H4", "A lease survives one failed renewal.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.renewal.times(number(2)).plus(t.store), t.usableLease(), "one slow response loses the lease")
		}},
		{"H5", "A Cosmos DB write times out within half a renewal interval.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.store, t.renewal.half(), "a slow write delays the next renewal")
		}},
		{"H6", "A lease can be renewed before it expires, and leaves time to start a call. A call may be longer than the lease.", func(c *check, t terms) {
			c.atMost(t.renewal.plus(t.store), t.usableLease(), "the lease expires before it is renewed")
			// A worker starts a call only while the left side remains of its lease. Even a renewal leaves less than the
			// right side, because the lease counts from before its write.
			for _, h := range t.handlers {
				needed := shorter(h.call, t.usableLease().half()).plus(t.store)
				c.below(needed.adjustedBy(t.store, h.call), t.usableLease(), "the call can never start")
			}
		}},
		{"H7", "A redelivered message can wait for a crashed worker's lease within one lock duration.", func(c *check, t terms) {
			c.advise()
			late := t.lease.plus(t.challengerMargin).plus(duration(ClockResolution)).plus(t.store).minus(t.lock)
			c.atLeast(t.busy, late, "a takeover needs a scheduled retry")
			c.below(t.busy.plus(t.store).plus(t.settle), t.lock, "the wait depends on a lock renewal")
		}},
		{"H8", "A message that waits for a free handler keeps its lock.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.buffered.plus(t.store), t.lock.minus(t.settle), "work can start after the lock has expired")
		}},
		{"H9", "Publishing and settling fit in half a lock duration.", func(c *check, t terms) {
			c.advise()
			c.atMost(t.publish.plus(t.settle), t.lock.half(), "settling depends on a lock renewal")
		}},
	}
}

// usableLease returns the part of a lease that its owner relies on.
func (t terms) usableLease() expr { return t.lease.minus(t.ownerMargin) }
