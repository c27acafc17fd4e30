package queues

import (
	"context"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// childToResolve returns the id of the child that a resolve names, unless its dead letter can do that. An id always
// means a child.
func (o *Source) childToResolve(ctx context.Context, s tasks.Selection) (string, error) {
	if len(s.Tasks) != 1 {
		return "", nil
	} else if s.Tasks[0].ID != "" {
		return s.Tasks[0].ID, nil
	}
	found, err := FindRelative(ctx, o.Records.Claim, s.Tasks[0].Key)
	if found == nil || found.Claim.Parent == nil || found.Claim.Origin.Consumer != o.ConsumerName() {
		return "", err
	}
	err = o.selectNamed(ctx, &s, pick{all: true})
	if err == nil && !found.Claim.Phase().Waits() && !found.Claim.Rejected() || err != nil && tasks.KindOf(err) != tasks.NotFound {
		return "", err
	}
	return found.Claim.ID, nil
}

// restoredToResolve returns the id of the one selected task if it has failed as Restored, or "". Such a task has no dead
// letter if it has completed since the restore point.
func (o *Source) restoredToResolve(ctx context.Context, s tasks.Selection) string {
	if len(s.Tasks) != 1 {
		return ""
	}
	if stored, err := o.claimOf(ctx, s.Tasks[0]); err == nil && stored.Claim.Restored() {
		return stored.Claim.ID
	}
	return ""
}

// resolveChild is Resolve for a child or a restored task without a dead letter.
func (o *Source) resolveChild(ctx context.Context, a tasks.Action, id string, r claim.ResolveRequest) (p deadletter.Progress, _ error) {
	resolve := o.completeChild
	if a.DryRun {
		resolve = o.planResolveChild
	}
	c, err := resolve(ctx, id, r)
	if e := tasks.ErrorOf(err); e.Kind == tasks.Refused {
		return p, tasks.Error{Kind: e.Kind, Err: fmt.Errorf("cannot resolve task %q: %w", a.Tasks[0].Name(), err), IDs: []string{id}}
	} else if err != nil {
		return p, err
	}
	if p.Total, p.Done = 1, 1; !a.DryRun {
		o.logAction(ctx, "resolve", id, id, c.TaskType, 1, r.Reason)
	}
	if a.Report != nil {
		a.Report(tasks.Result{Outcome: deadletter.Done, After: new(tasks.OfClaim(claim.Stored{Claim: c}, o.now()))}, p)
	}
	return p, nil
}

// completeChild completes a child whose work an operator has done, and returns its claim (claim/C37, C41). It
// needs no dead letter, so it cannot start remaining steps. A rejection is a claim.ResolveError. Repeating the call is
// harmless.
func (o *Source) completeChild(ctx context.Context, claimID string, r claim.ResolveRequest) (claim.Claim, error) {
	planned, err := o.planResolveChild(ctx, claimID, r)
	if err != nil {
		return planned, err
	}
	r.Run = planned.Run
	if r, err = deadletter.WithReasonAsResult(r); err != nil {
		return planned, err
	}
	c, err := o.endingManager().ResolveChild(ctx, claimID, r)
	if err == nil {
		err = checkResolved(&c, r)
	}
	if err != nil {
		return c, err
	}
	if err := o.removeDeadLetters(ctx, []claim.Claim{c}, &tasks.Cancellation{}); err != nil {
		o.warn("the child is resolved, but a dead letter of it may remain, and can be discarded: %v", err)
	}
	return c, nil
}

// planResolveChild returns the claim as completeChild would leave it, and changes nothing.
func (o *Source) planResolveChild(ctx context.Context, claimID string, r claim.ResolveRequest) (claim.Claim, error) {
	manager := o.endingManager()
	stored, err := manager.StoredOnPrimary(ctx, claimID)
	switch {
	case err != nil:
		return claim.Claim{}, err
	case stored == nil || stored.Claim.Parent == nil && !stored.Claim.Restored() || stored.Claim.Origin.Consumer != o.ConsumerName():
		return claim.Claim{}, claim.ResolveError(fmt.Sprintf("it is not a child of consumer %q", o.ConsumerName()))
	}
	if err := manager.CheckRejected(ctx, &stored.Claim); err != nil {
		return stored.Claim, err
	}
	r.Run = stored.Claim.Run
	next, _, err := claim.ResolveChild(stored.Claim, stored.Age, r, "", manager.Policy)
	if err != nil {
		return next, err
	}
	return next, checkResolved(&next, r)
}

// endingManager returns the manager for a cancel or a child's resolve. Either may take over an expired lease, or end a
// rejected child.
func (o *Source) endingManager() *claim.Manager {
	m := o.manager()
	m.ChallengerMargin = claim.OperatorMargin
	return m
}

// checkResolved returns an error unless c was completed by the request, or by an equal one.
func checkResolved(c *claim.Claim, r claim.ResolveRequest) error {
	want, err := claim.NewResult(r.Ref, r.Value, "")
	switch n := len(c.Attempts); {
	case c.Phase() != claim.PhaseCompleted:
		return wire.Fix{Set: wire.FieldAll}.For(claim.ResolveError("it has no dead letter that could run its remaining steps: apply them yourself, and resolve every step at once"))
	case c.Expired():
		return claim.ResolveError("it has completed, and its data has expired")
	case c.Erasure != nil:
		return claim.ResolveError("it has completed, and is erased")
	case n == 0 || c.Attempts[n-1].End != claim.EndResolved:
		return claim.ResolveError("a worker has completed it: if you have done its work too, check the downstream for two effects")
	case c.Result.Ref != r.Ref, r.WithoutNull().Value != nil && want.Digest != c.Result.Digest:
		return claim.ResolveError("it is already resolved with another result, which is final")
	}
	return err
}
