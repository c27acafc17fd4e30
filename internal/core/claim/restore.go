package claim

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A restore rewinds a claim, but not its effects. The task may have run any of its remaining steps since, and may have
// taken another path than it would now. So not even an idempotent step is safe to repeat (C49).

// WhyRestored is the description of a failure with the reason message.Restored.
const WhyRestored = "Cosmos DB was restored to a time before the task ended, so any of its remaining steps or compensations may have been applied"

// Restored reports whether the task has failed as message.Restored. c may be nil.
func (c *Claim) Restored() bool {
	return c != nil && c.Status == StatusFailed && c.Failure != nil && c.Failure.Reason == message.Restored
}

// Restore decides what becomes of a claim in a restored database. now is by the clock of Cosmos DB. It spares a workflow
// whose Sleep has not ended, because that cannot have continued. That needs a margin: now has whole seconds, and the
// Sleep ends by the clock of Service Bus.
func Restore(current *Claim, age time.Duration, now time.Time, owner string) (next Claim, write bool) {
	switch {
	case current == nil, current.Finished(), current.AwaitsMessage(), current.sleepsAt(now.Add(OperatorMargin)):
		return Claim{}, false
	case current.Restored(): // a repeat, or a restore to a time after an earlier one
		next = keepingAge(current, age)
	default:
		next = seize(*current, owner, EndFailed+message.Restored, Policy{Retention: time.Duration(current.TTL) * time.Second})
		next.Status, next.Failure = StatusFailed, &journal.Failure{Reason: message.Restored, Description: WhyRestored, Outcome: journal.EffectUnknown}
		next.Exclusion.Stale, next.NextRepair, next.ProvenRun = current.HasStaleRead(), nil, unproven
	}
	if current.Fence == 0 { // no worker has given it its -keep
		next.Keep = cmp.Or(next.Keep, seconds(DefaultKeep))
	}
	next.RestoredAt = now
	return next, true
}

func (c *Claim) sleepsAt(now time.Time) bool {
	w := c.WaitingFor()
	return w != nil && w.Reason == WaitSleeping && c.Workflow != nil && c.Workflow.Wait != nil && c.Workflow.Wait.Until.After(now)
}

// checkedSinceRestore reports whether the request has an assertion that an operator has made since c was restored. The
// queue may still hold older ones, which were about one step of another run.
func (r *Request) checkedSinceRestore(c *Claim) bool {
	return r.Asserted && !r.Deadlines.QueuedAt.Before(c.RestoredAt)
}

// Restore applies the function Restore to the stored claim.
func (m *Manager) Restore(ctx context.Context, id string, now time.Time) error {
	_, err := m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, owner string) (Claim, bool, error) {
		next, write := Restore(current, age, now, owner)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("fail claim %s as restored: %w", id, err)
	}
	return nil
}
