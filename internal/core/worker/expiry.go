package worker

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A message's expiry ends only that message, not its task (worker/W9). The worker still acquires the claim for an
// expired message, to prove that the task has had no effect. Merely reading the claim could return a stale version. The
// worker then releases the claim without failing it, and dead-letters the message. So a resend or a replay can still
// run the task.

// TooLate returns a reason if the message has expired and its task must not start, and otherwise "". A task that
// has or may have an effect continues, and so does a workflow that has waited. A handler's goroutine may call TooLate.
func (a *attempt) TooLate() string {
	if !a.delivery.Expired() {
		return ""
	}
	if current := a.lease.Claim(); current.EffectIfNotApplied() != journal.EffectNone || current.HasWaited() {
		return ""
	}
	a.expired.Store(true)
	return "the message has expired"
}

// withoutBackoff removes the retry delay from p if the message has expired, so that a resend can run the task at once.
func (a *attempt) withoutBackoff(p journal.Pause) journal.Pause {
	if a.expired.Load() {
		p.Delay, p.Until = 0, time.Time{}
	}
	return p
}

// unlessExpired applies the message's expiry to a planned retry, but only if the task has not started. If the message
// has expired, it is dead-lettered instead. Otherwise the retry's delay is cut so that it ends by the expiry.
func (a *attempt) unlessExpired(c *claim.Claim, retry delivery.Settlement) delivery.Settlement {
	switch {
	case !c.Unstarted():
		return retry
	case a.delivery.Expired():
		return a.deadLetter(message.MessageExpired, a.delivery.ExpiredAdvice())
	}
	return a.delivery.ByExpiry(retry)
}

// expiredUnstarted reports whether the message has expired, and its task seems not to have started.
func (a *attempt) expiredUnstarted(ctx context.Context) bool {
	if !a.delivery.Expired() {
		return false
	}
	c, err := a.Claims.Read(ctx, a.task.ExecutionID)
	return err == nil && (c == nil || c.Effect() == journal.EffectNone && !c.HasWaited())
}
