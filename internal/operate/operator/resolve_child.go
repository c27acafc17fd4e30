package operator

import (
	"context"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/queue/deadletter"
)

// ResolveChild completes a child whose work an operator has done, and returns its claim (claim/C37, C41). Unlike Resolve it
// needs no dead letter, so it cannot start remaining steps. A rejection is a claim.ResolveError. Repeating the call is
// harmless.
func (o *Operator) ResolveChild(ctx context.Context, claimID string, r claim.ResolveRequest) (claim.Claim, error) {
	planned, err := o.PlanResolveChild(ctx, claimID, r)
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
	if err := o.removeDeadLetters(ctx, []claim.Claim{c}, &Cancellation{}); err != nil {
		o.warn("the child is resolved, but a dead letter of it may remain, and can be discarded: %v", err)
	}
	return c, nil
}

// PlanResolveChild returns the claim as ResolveChild would leave it, and changes nothing.
func (o *Operator) PlanResolveChild(ctx context.Context, claimID string, r claim.ResolveRequest) (claim.Claim, error) {
	manager := o.endingManager()
	stored, err := manager.StoredOnPrimary(ctx, claimID)
	switch {
	case err != nil:
		return claim.Claim{}, err
	case stored == nil || stored.Claim.Parent == nil || stored.Claim.Origin.Consumer != o.ConsumerName():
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
func (o *Operator) endingManager() *claim.Manager {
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
	case c.Erasure != nil:
		return claim.ResolveError("it has completed, and is erased")
	case n == 0 || c.Attempts[n-1].End != claim.EndResolved:
		return claim.ResolveError("a worker has completed it: if you have done its work too, check the downstream for two effects")
	case c.Result.Ref != r.Ref, r.WithoutNull().Value != nil && want.Digest != c.Result.Digest:
		return claim.ResolveError("it is already resolved with another result, which is final")
	}
	return err
}
