package worker

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A parent continues within a tenth of the time that it has waited, and within five minutes. The interval between its
// polls is a little shorter, to allow for the delivery.
const (
	pollFraction = 12
	maxChildPoll = 280 * time.Second
)

// poll returns the step's journal entry, or nil while a child can still act.
func (f family) poll(ctx context.Context) (*journal.Entry, error) {
	switch open, err := f.firstOpenChild(ctx); {
	case err != nil:
		return nil, err
	case open == nil:
		return f.collect(ctx)
	case f.mayBeLost(open):
		return nil, f.resend(ctx, open)
	}
	return nil, nil
}

// firstOpenChild reads the claims from the first unfinished one, and returns the first that can still act, or nil.
func (a *attempt) firstOpenChild(ctx context.Context) (*claim.Stored, error) {
	state := a.lease.Claim().Children
	defer func() { a.lease.Stage(func(c *claim.Claim) { c.Children.Finished = state.Finished }) }()
	return nextOpenChild(ctx, a.Claims, a.task.ExecutionID, &state)
}

// nextOpenChild is firstOpenChild without a lease. It advances state.Finished.
func nextOpenChild(ctx context.Context, claims *claim.Manager, parentID string, state *claim.Children) (*claim.Stored, error) {
	for ; state.Finished < state.Open; state.Finished++ {
		if child, err := readNumberedChild(ctx, claims, parentID, state.Number(state.Finished)); err != nil || !child.Claim.Settled() {
			return child, err
		}
	}
	return nil, nil
}

// stillAwaitsChildren polls without running the workflow function, if that would read large results at every poll. If
// it returns false, the function must run.
func (a *attempt) stillAwaitsChildren(ctx context.Context) bool {
	c := a.lease.Claim()
	if c.Children.Open == 0 || c.Children.Sent < c.Children.Open || c.Workflow.Replayed || !c.Workflow.ChangedAt.IsZero() || len(c.LargeValues()) == 0 {
		return false
	}
	open, err := a.firstOpenChild(ctx)
	return err == nil && open != nil && !a.mayBeLost(open)
}

// awaitChildren releases the claim until the next poll. err is why this attempt could not finish its work, or nil.
// It is never a rejection, because the children that were sent may act.
func (a *attempt) awaitChildren(err error) journal.Decision {
	c, now := a.lease.Claim(), a.delivery.BrokerNow()
	if c.Children.Open == 0 { // the step has no children, and its empty result could not be stored
		return a.AwaitStore(err)
	}
	step := c.Pending.Accepted
	if now.Sub(c.Workflow.StartedAt) > journal.MaxDuration {
		return a.StopWith(message.WorkflowStopped, handler.Report{Description: fmt.Sprintf(
			"step %q still waits for children %d days after the workflow started: finish or cancel them, then replay the task", step.Step, journal.MaxDuration/(24*time.Hour))})
	}
	delay := min(max(now.Sub(step.At)/pollFraction, time.Second), maxChildPoll)
	a.lease.Stage(func(c *claim.Claim) { c.AwaitChildren(now) })
	a.lease.Extend(now.Add(delay + a.handler.DeadlineLength()))
	d := journal.Decision{Action: journal.Wait, Pause: journal.Pause{
		Delay: delay, Until: now.Add(delay), Accepted: step, Description: fmt.Sprintf("the %d children of step %q", c.Children.Open, step.Step),
	}}
	if err != nil {
		d.Outcome, d.Description = handler.Unknown, message.Line(d.Pause.Description+": "+err.Error())
		d.Pause.Description = message.Clip(d.Description, journal.MaxSummary)
	} else if a.watch = a.watchChildren(&c); a.watch != nil {
		d.Pause.Until = now // the watch may end the wait at any time
	}
	return d
}

// lacksMessage reports whether a child should be sent again. A backlog is no excuse, because the parent's own message
// has just passed through the children's queue. The parent does not have the payload of a repaired child.
func lacksMessage(child *claim.Stored, c claim.Circumstances) bool {
	_, overdue := child.Overdue(c)
	return (overdue || child.Claim.Discarded()) && len(child.Claim.Repairs) == 0
}

func (a *attempt) mayBeLost(child *claim.Stored) bool {
	now := a.delivery.BrokerNow()
	return now.After(a.lease.Claim().Children.CheckAt) && lacksMessage(child, claim.Circumstances{Now: now})
}

// resend sends the overdue children again, unless a pause, breaker or limit explains why the first is late. The time
// between two checks doubles, up to a day, so that duplicates do not pile up.
func (f family) resend(ctx context.Context, first *claim.Stored) (err error) {
	parent, c := f.lease.Claim(), claim.Circumstances{Now: f.delivery.BrokerNow()}
	if c.Types, err = f.TypeStates(ctx); err == nil && lacksMessage(first, c) {
		_, err = f.send(ctx, parent.Children.Finished, func(ctx context.Context, i int) (*delivery.Child, error) {
			child, err := f.readChild(ctx, i)
			if err != nil || !lacksMessage(child, c) {
				return nil, err
			}
			return f.childMessage(i, child)
		})
	}
	if err == nil {
		checkAt := c.Now.Add(min(max(first.Age, claim.OverdueAfter), claim.MaxBacklog))
		f.lease.Stage(func(c *claim.Claim) { c.Children.CheckAt = checkAt })
	}
	return err
}

// failureOf returns the failure to store for a decision. For a child that is finally rejected and has left no effect,
// it adds the rejection. That cancels the child, so that no replay can run it once its parent has continued (claim/C37).
func (a *attempt) failureOf(d journal.Decision) journal.Failure {
	if effect := d.Failure.Outcome; a.lease.Claim().Parent != nil && (effect == journal.EffectNone || effect == journal.EffectCompensated) {
		d.Failure.Rejection = d.Rejection
		d.Failure.Replaceable = a.replaceable(d.Failure)
	}
	return d.Failure
}
