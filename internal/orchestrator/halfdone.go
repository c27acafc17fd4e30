package orchestrator

import (
	"context"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// CancelHalfDone is like Cancel, but first ends a FAILED execution whose effect is partial or unknown, so that it can be
// erased (E8). match must accept only the version that the operator has seen fail.
func (o *Orchestrator) CancelHalfDone(ctx context.Context, id string, by execution.Operator, match Precondition) (execution.Stored, error) {
	rule := func(e execution.Execution, by execution.Operator, now time.Time) (execution.Change, execution.Decision, error) {
		switch halfDone, _, err := o.halfDone(ctx, e); {
		case err != nil:
			return refuse(err, nil)
		case halfDone:
			return execution.StopForErase(e, by, now)
		}
		return execution.Change{}, execution.NoOp, nil // Cancel decides
	}
	if stored, _, err := o.operate(ctx, id, o.plainOperation("cancel", rule, by, match)); err != nil {
		return stored, err
	}
	return o.Cancel(ctx, id, by, match)
}

// refuse returns the result of an operatorRule whose read has failed with err, and otherwise its refusal.
func refuse(err, refusal error) (execution.Change, execution.Decision, error) {
	if err != nil {
		return execution.Change{}, 0, err
	}
	return execution.Change{}, execution.Refusal, refusal
}

// halfDone reports whether e has failed with a partial or unknown effect. It also returns the claim, if it has read one.
func (o *Orchestrator) halfDone(ctx context.Context, e execution.Execution) (bool, *claim.Claim, error) {
	switch {
	case e.Status != execution.Failed:
		return false, nil, nil
	case len(e.Children) > 0:
		effect, err := o.EffectOfChildren(ctx, e)
		return deadletter.NeedsConfirmation(effect), nil, err
	}
	c, err := o.ReadClaim(ctx, e.ExecutionID)
	return deadletter.NeedsConfirmation(EffectOf(e, c)), c, err
}

// EffectOfChildren returns the effect of a failed or cancelled fan-out, by combining the effects of its children.
func (o *Orchestrator) EffectOfChildren(ctx context.Context, parent execution.Execution) (string, error) {
	effects := make([]string, len(parent.Children))
	err := concurrency.ForEach(len(effects), readConcurrency, func(i int) (err error) {
		effects[i], err = o.childEffect(ctx, parent.Children[i], parent.Status == execution.Cancelled)
		return err
	})
	switch {
	case err != nil:
		return "", err
	case slices.Contains(effects, journal.EffectUnknown):
		return journal.EffectUnknown, nil
	case len(slices.Compact(slices.Clone(effects))) == 1:
		return effects[0], nil
	case !slices.Contains(effects, journal.EffectApplied) && !slices.Contains(effects, journal.EffectPartial):
		return journal.EffectCompensated, nil // some children were compensated, and the rest had no effect
	}
	return journal.EffectPartial, nil
}

func (o *Orchestrator) childEffect(ctx context.Context, child execution.Child, cancelled bool) (string, error) {
	switch {
	case child.Status == execution.Completed:
		return journal.EffectApplied, nil
	case child.Reason == message.IdempotencyKeyReused:
		// The child never ran: its ID, and so any claim with that ID, belongs to an unrelated execution.
		return journal.EffectNone, nil
	}
	c, err := o.ReadClaim(ctx, child.ExecutionID)
	if c == nil {
		return journal.EffectUnknown, err
	}
	if cancelled {
		return c.EffectAfterCancel(), nil
	}
	return c.Effect(), nil
}
