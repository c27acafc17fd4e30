package worker

import (
	"cmp"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

const whyMoved = "a call may have been applied, and its repeat would go to another host or path, or have another idempotency key: " + claim.DeployPrevious +
	", and the old address; if the address still reaches the same system, wait for the dead letter, at most an hour, and replay it with --same-downstream"

// awaitSamePlace makes the task wait for a worker that repeats its call in doubt at the same place (worker/W30). Only
// a failed task can be replayed, so on every source the wait ends after claim.HandlerWait, or halfway to the end of the
// key window. A replay fails at once, because its operator is waiting for a result.
func (a *attempt) awaitSamePlace() journal.Decision {
	current, now := a.lease.Claim(), a.delivery.BrokerNow()
	since := cmp.Or(current.Pending.MovedAt, now)
	left := min(claim.HandlerWait, current.KeyExpiresAt().Sub(since)/2) - now.Sub(since)
	d := journal.Decision{Action: journal.Wait, Outcome: handler.NotApplied, Description: whyMoved}
	if replayed := current.Run > 1 && current.Pending.Retries == 0; replayed || left <= 0 {
		d.Action, d.Failure = journal.Fail, journal.Failure{Reason: message.HandlerChanged, Description: whyMoved, Outcome: journal.EffectUnknown, Moved: true}
		return d
	}
	delay := min(outageBackoff.Delay(current.Pending.Retries), left+message.ClockStep)
	d.Pause = journal.Pause{Delay: delay, Until: now.Add(delay), NothingApplied: true, HandlerChanged: true, MovedAt: since, Description: whyMoved}
	return d
}
