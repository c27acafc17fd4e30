package worker

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
)

// Progress lets Admission ask how far a task has come, before its claim is acquired. The first question may read the
// claim. The answers can be outdated, so they decide only when the task is delivered again.
type Progress interface {
	// PendingStep returns the name and entity of the step that a workflow would call or poll next, and the workflow's
	// deadline. ok is false if the delivery has, or may have, anything else to do.
	PendingStep(ctx context.Context) (step handler.Step, deadline time.Time, ok bool)
	// LastCall returns the latest time at which to repeat a call with an unknown outcome, or the zero time if there is no
	// such call. It may also return the zero time instead of one that is later than by.
	LastCall(ctx context.Context, by time.Time) (time.Time, error)
}

// PreviewClaim returns the task's claim, or nil, without acquiring it. Only its first call reads the claim.
func (a *attempt) PreviewClaim(ctx context.Context) (*claim.Claim, error) {
	if a.preview == nil {
		c, err := a.readClaim(ctx)
		a.preview = func() (*claim.Claim, error) { return c, err }
	}
	return a.preview()
}

// PendingStep implements [Progress].
func (a *attempt) PendingStep(ctx context.Context) (_ handler.Step, deadline time.Time, ok bool) {
	if a.delivery.Fresh() { // a new message rarely has a claim
		return handler.Step{}, deadline, false
	}
	c, err := a.PreviewClaim(ctx)
	if err != nil || c == nil || c.Workflow == nil || c.Run < a.task.Run {
		return handler.Step{}, deadline, false
	}
	planned, pending := c.PendingStep()
	w, now, last := c.WaitingFor(), a.delivery.BrokerNow(), a.lastCallOf(c)
	retries := pending && w != nil && (w.Reason == claim.WaitRetrying || w.Reason == claim.WaitPolling)
	// The estimate of the broker's time lags, so a retry can seem early. In a very long outage, the claim is written
	// twice a day, so that it does not become overdue.
	due := c.NotBefore.Sub(now) < time.Second && now.Sub(c.NotBefore) < claim.MaxBacklog/2
	step := handler.Step{Name: planned.Name}
	if planned.Route.KeyIn == handler.KeyInMessageID {
		step.Entity = planned.Route.Downstream
	}
	return step, a.deadline(c), retries && due && (last.IsZero() || last.Sub(now) >= time.Second)
}

// LastCall implements [Progress].
func (a *attempt) LastCall(ctx context.Context, by time.Time) (time.Time, error) {
	// A task's first message precedes its first call. So most tasks need no read, if their key window is declared.
	first := a.task.Run <= 1 && !a.task.Resent
	earliest := a.delivery.OriginalEnqueuedAt.Add(a.keyWindow.Usable() - a.lastCallLead(a.handler.Timeout()))
	if a.handler.Workflow == nil && len(a.handler.Previous) == 0 && (a.keyWindow.Length == 0 || first && earliest.After(by)) {
		return time.Time{}, nil
	}
	c, err := a.PreviewClaim(ctx)
	if err != nil || c == nil {
		return time.Time{}, err
	}
	return a.lastCallOf(c), nil
}

func (a *attempt) lastCallOf(c *claim.Claim) time.Time {
	if !c.InDoubt() || c.AtLeastOnce() || c.KeySeconds == 0 {
		return time.Time{}
	}
	return c.Pending.FirstCallAt.Add(time.Duration(c.KeySeconds)*time.Second - a.lastCallLead(time.Duration(c.CallSeconds)*time.Second))
}

// lastCallLead returns how long before the end of the usable key window the last retry of a call is due.
func (a *attempt) lastCallLead(timeout time.Duration) time.Duration {
	return timeout + a.BusyWait + a.Claims.Timeout
}
