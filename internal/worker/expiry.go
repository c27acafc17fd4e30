package worker

import (
	"context"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/handler"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

// An expiry belongs to a message, not to its task (W9). An expired message acquires the claim
// like any other, because only that write proves that nothing was applied. It then releases the
// claim and is dead-lettered alone, so a resend or a replay can still run the task.

// tooLate returns why the holder must not start the task, or "". A task that has or may have
// an effect continues, and so does a workflow that has waited. A handler's goroutine may call it.
func (a *attempt) tooLate() string {
	if !a.delivery.Expired() {
		return ""
	}
	if current := a.lease.Claim(); current.EffectIfNotApplied() != journal.EffectNone || current.HasWaited() {
		return ""
	}
	a.expired.Store(true)
	return "the message has expired"
}

// withoutBackoff makes a task that was skipped for its message's expiry due at once.
func (a *attempt) withoutBackoff(p journal.Pause) journal.Pause {
	if a.expired.Load() {
		p.Delay, p.Until = 0, time.Time{}
	}
	return p
}

// unlessExpired ends the wait of an unstarted task at its message's expiry.
func (a *attempt) unlessExpired(c *claim.Claim, retry delivery.Settlement) delivery.Settlement {
	switch {
	case !c.Unstarted():
		return retry
	case a.delivery.Expired():
		return a.deadLetter(message.MessageExpired, a.delivery.ExpiredAdvice())
	}
	return a.delivery.ByExpiry(retry)
}

// admitExpired lets an expired message that is held back reach its claim, if the task seems
// unstarted, so that it need not wait for the end of a pause or an outage to be dead-lettered.
func (a *attempt) admitExpired(ctx context.Context, wait time.Duration) bool {
	if !a.delivery.Expired() {
		return false
	}
	if c, err := a.Claims.Read(ctx, a.task.ExecutionID); err != nil || c != nil && (c.Effect() != journal.EffectNone || c.HasWaited()) {
		return false
	}
	a.permit = closedPermit{wait}
	return true
}

// closedPermit allows no call and no poll.
type closedPermit struct{ wait time.Duration }

func (closedPermit) Pause() typestate.Pause                               { return typestate.Pause{} }
func (p closedPermit) Before(context.Context, handler.Step) time.Duration { return p.wait }
func (closedPermit) Observe(handler.Step, handler.Outcome) bool           { return false }
func (closedPermit) SetDeadline(time.Time)                                {}
func (closedPermit) Start(context.Context) bool                           { return false }
func (closedPermit) ObservePoll(handler.Step, handler.Outcome)            {}
func (closedPermit) Done()                                                {}

func (closedPermit) Postpone(_ context.Context, s delivery.Settlement) delivery.Settlement { return s }
