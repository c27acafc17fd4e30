package claim

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// A replay "if not found" lets the step's lookup settle an unknown outcome, in place of an operator's assertion (C39).
// The new run inherits the doubt, and only its holder clears that, after a lookup has found nothing.

// CheckIfNotFound returns nil if a lookup can settle the failed call of c, and otherwise why not. c may be nil.
func (c *Claim) CheckIfNotFound() error {
	switch {
	case c == nil || c.Status != StatusFailed:
		return errors.New("there is no failed call to look up")
	case c.Restored():
		return errors.New("every remaining step is in doubt since a restore, and a lookup covers only one")
	case c.Children.Open > 0:
		return errors.New("the task has open children, which a lookup does not cover")
	case c.Pending.Accepted != nil:
		return errors.New("the downstream has accepted an operation, which may still finish after a lookup")
	case !c.InDoubt():
		return errors.New("no call has an unknown outcome")
	case !c.CanLookUp():
		return errors.New("the failed step has no lookup")
	case c.StoredError():
		return errors.New("the downstream repeats its error under the step's idempotency key")
	}
	return nil
}

// ClearDoubt records that a lookup has not found the pending step's effect, so that the step can be called as if for
// the first time. Like an assertion, that is no proof that would allow a repair.
func (c *Claim) ClearDoubt(now time.Time) {
	c.Restart(now)
	c.ProvenRun = unproven
}

// ClearDoubt saves Claim.ClearDoubt. The step may be called only if it returns nil.
func (l *Lease) ClearDoubt(ctx context.Context, now time.Time) error {
	if err := l.writeWhileValid(ctx, func(c *Claim) { c.ClearDoubt(now) }); err != nil {
		return fmt.Errorf("save the lookup's result to the claim: %w", err)
	}
	return nil
}
