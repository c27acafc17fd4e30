package worker

import (
	"cmp"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// describeMove names both addresses, because the operator must judge whether they are one system. The second is not
// always the newest: a task that began there before a previous handler was deployed gets that handler.
func describeMove(c *claim.Claim, to string) string {
	_, sent, _ := c.PendingSent()
	from, repeat := cmp.Or(sent.Downstream, "its downstream"), "go to "+handler.StorableSent(handler.Sent{Downstream: to}).Downstream
	if to == sent.Downstream || to == "" {
		repeat = "have another path or idempotency key"
	}
	return fmt.Sprintf("a call to %s may have been applied, and its repeat would %s: %s, with the address of that call (in YAML, leave its text and variables as they were, and give the new handler another variable); "+
		"only if the repeat would reach the same system, wait for the dead letter, at most an hour, and replay it with --same-downstream", from, repeat, claim.DeployPrevious)
}

// awaitSamePlace makes the task wait for a worker that repeats its call in doubt at the same place (worker/W30). Only
// a failed task can be replayed, so on every source the wait ends after claim.HandlerWait, or halfway to the end of the
// key window. A replay fails at once, because its operator is waiting for a result.
func (a *attempt) awaitSamePlace(to string) journal.Decision {
	current, now := a.lease.Claim(), a.delivery.BrokerNow()
	since, why := cmp.Or(current.Pending.MovedAt, now), describeMove(&current, to)
	left := min(claim.HandlerWait, current.KeyExpiresAt().Sub(since)/2) - now.Sub(since)
	d := journal.Decision{Action: journal.Wait, Outcome: handler.NotApplied, Description: why}
	if replayed := current.Run > 1 && current.Pending.Retries == 0; replayed || left <= 0 {
		d.Action, d.Failure = journal.Fail, journal.Failure{Reason: message.HandlerChanged, Description: why, Outcome: journal.EffectUnknown, Moved: true}
		return d
	}
	delay := min(outageBackoff.Delay(current.Pending.Retries), left+message.ClockStep)
	d.Pause = journal.Pause{Delay: delay, Until: now.Add(delay), NothingApplied: true, HandlerChanged: true, MovedAt: since, Description: why}
	return d
}
