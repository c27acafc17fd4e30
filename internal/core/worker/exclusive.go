package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// A task with an exclusive key takes it between acquiring its claim and its first step. Package exclusive has the rules.
// For any other task, the functions in this file do nothing.

// exclusion is what an attempt knows about its task's exclusive key.
type exclusion struct {
	claimExists bool           // stillAwaitsKey has read the claim
	invalid     error          // why the handler has returned no key
	settles     *string        // the only step that may be called, because the task has called it without a key
	item        exclusive.Item // set by takeKey; it names this task or the holder
}

// stillAwaitsKey reports whether the task has been waiting for its key, and must wait longer. It does not acquire the claim.
// After an error, the delivery takes the ordinary path.
func (a *attempt) stillAwaitsKey(ctx context.Context) (_ claim.State, waits bool) {
	d := &a.delivery
	if a.handler == nil || a.handler.Exclusive == nil || d.OriginalID == d.MessageID && d.Retries == 0 || d.Expired() {
		return claim.State{}, false
	}
	c, _ := a.previewClaim(ctx)
	a.exclusion.claimExists = c != nil
	if wait := c.ExclusionWait(); wait == nil || !d.BrokerNow().Before(wait.Until) {
		return claim.State{}, false
	}
	held, _ := a.ExclusiveKeys.Look(ctx, c.Exclusion.Key, c.ID)
	if held.Holder == "" {
		return claim.State{}, false
	}
	state := claim.State{Kind: claim.Busy, Wait: a.awaitKey(ctx, c, held), Claim: *c}
	return state, state.Wait > 0
}

// awaitKey returns zero once the key looks free, or the delay until the next delivery.
func (a *attempt) awaitKey(ctx context.Context, c *claim.Claim, held exclusive.Item) time.Duration {
	delay, err := a.ExclusiveKeys.Wait(ctx, &a.delivery, c, held)
	if err != nil {
		a.Log.LogAttrs(ctx, slog.LevelWarn, "wait not recorded; the task may be listed as overdue", slog.String("task", c.ID), slog.Any("err", err))
	}
	return delay
}

// deriveKey returns the hash of the key that the handler derives from the task's message, or "".
func (a *attempt) deriveKey(ctx context.Context) string {
	if a.handler == nil || a.handler.Exclusive == nil {
		return ""
	}
	defer func() {
		if p := recover(); p != nil {
			a.exclusion.invalid = fmt.Errorf("its function panicked: %s", workflow.PanicText(p))
		}
	}()
	c := handler.Call{Task: a.task.ExecutionID, Type: a.task.Type, Payload: a.task.Payload}
	if a.task.Origin != nil {
		c.OriginalKey, c.Source = a.task.Origin.Key, a
	}
	key, err := a.handler.Exclusive(context.WithoutCancel(ctx), c) // a shutdown must not fail the task
	if err == nil && key == "" {
		err = errors.New("it is empty")
	}
	if a.exclusion.invalid = err; err != nil {
		return ""
	}
	return exclusive.Hash(key)
}

// takeKey returns the decision to proceed if the task may run its steps (exclusive/X1).
func (a *attempt) takeKey(ctx context.Context) journal.Decision {
	c := a.lease.Claim()
	switch {
	case c.Exclusion.Key == "":
		return a.runWithoutKey(&c)
	case a.exclusion.item.Holder == c.ID:
		return proceed
	case c.HasStaleRead():
		return failWithoutKey(c, message.WorkflowStopped, claim.ErrStaleRead.Error()+": taskctl get shows how to start it again")
	}
	if why := a.tooLate(); why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	if d := a.checkAncestorKeys(ctx, &c); d.Action != journal.Continue {
		return d
	}
	now := a.delivery.BrokerNow()
	item, err := a.ExclusiveKeys.Take(ctx, &c, now)
	if err == nil && item.Holder == c.ID && c.Exclusion.Wait.Holder != "" {
		err = a.lease.EndExclusionWait(ctx, now.Add(a.handler.DeadlineLength()))
	}
	if err != nil {
		return a.awaitStore(err)
	}
	if a.exclusion.item = item; item.Holder != c.ID {
		return a.yieldTo(item.Holder, &c)
	}
	return proceed
}

// runWithoutKey decides for a claim that has no key (exclusive/X5).
func (a *attempt) runWithoutKey(c *claim.Claim) journal.Decision {
	if a.handler.Exclusive == nil || a.exclusion.settles != nil {
		return proceed
	}
	if a.exclusion.invalid != nil {
		return a.stopWith(message.InvalidPayload, handler.Report{Description: fmt.Sprintf(
			"the task has no exclusive key, because %v: repair the payload, or correct the handler and replay the task", a.exclusion.invalid)})
	}
	pending, _ := c.PendingStep()
	a.exclusion.settles = &pending.Name
	return proceed
}

// lacksKey returns why a step must wait for the next attempt, which takes the key, or "".
func (a *attempt) lacksKey(step string) string {
	if settles := a.exclusion.settles; settles == nil || *settles == step {
		return ""
	}
	return "the task started before its handler was exclusive, and takes its key first"
}

// checkAncestorKeys rejects a child if an ancestor has a key (exclusive/X8).
func (a *attempt) checkAncestorKeys(ctx context.Context, c *claim.Claim) journal.Decision {
	for level, parent := 0, c.Parent; parent != nil && level < handler.MaxChildLevels; level++ {
		r := a.ancestors.read(ctx, a.Claims, parent.ID)
		if r.err != nil {
			return a.awaitStore(r.err)
		}
		if r.hasKey {
			d := failWithoutKey(*c, message.InvalidPayload, fmt.Sprintf("the child is exclusive, but task %s above it already has an exclusive key: remove the option from one of their handlers", parent.ID))
			d.Rejection = &handler.Rejection{Description: d.Description}
			return d
		}
		parent = r.parent
	}
	return proceed
}

// yieldTo decides for a task whose key another task has: it waits, or fails at its deadline (exclusive/X6).
func (a *attempt) yieldTo(holder string, c *claim.Claim) journal.Decision {
	wait, now, length := c.Exclusion.Wait, a.delivery.BrokerNow(), a.handler.DeadlineLength()
	if wait.Run != c.Run {
		wait = journal.ExclusionWait{Run: c.Run, Since: now, Until: now.Add(length)}
	}
	wait.Holder, wait.At, wait.Until = holder, now, a.pausedDeadlines().Pause.Deadline(wait.Until, now, length)
	if now.Before(wait.Until) {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{ExclusionWait: &wait, Description: claim.DescribeExclusionWait(holder)}}
	}
	return failWithoutKey(*c, message.DeadlinePassed, fmt.Sprintf("waited %v, and %s: let that task finish or cancel it, then replay this one",
		now.Sub(wait.Since).Round(time.Second), claim.DescribeExclusionWait(holder)))
}

// failWithoutKey fails the run of a task that has not had its key, and so has no call with an unknown outcome.
func failWithoutKey(c claim.Claim, reason, description string) journal.Decision {
	c.ForgetAttempts()
	return journal.Decision{
		Action: journal.Fail, Outcome: handler.NotApplied, Description: description,
		Failure: journal.Failure{Reason: reason, Description: description, Outcome: c.Effect()},
	}
}

// leaveKey follows the attempt's last write, whose result is state or err. It frees the key of a task that has ended, or
// begins the wait of one that lacks it.
func (a *attempt) leaveKey(ctx context.Context, state claim.State, err error) claim.State {
	switch item := a.exclusion.item; {
	case item.Holder == "" || err != nil || a.fenced != 0: // state may not come from this attempt (exclusive/X4)
	case item.Holder == state.Claim.ID:
		err := a.ExclusiveKeys.Leave(context.WithoutCancel(ctx), state.Claim, item)
		if err != nil {
			a.Log.LogAttrs(ctx, slog.LevelWarn, "exclusive key is free, but its item stays until the key's next task", slog.String("task", item.Holder), slog.Any("err", err))
		}
	case state.Claim.ExclusionWait() != nil:
		if state.Wait = a.awaitKey(ctx, &state.Claim, item); state.Wait == 0 {
			a.watch = atOnce{}
		}
	}
	return state
}

// atOnce is a delivery.Watch that has the message handled again without a delay.
type atOnce struct{}

func (atOnce) Await(context.Context) bool { return true }
