package claim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// An operator may do the work of a rejected child by hand, or give it up. Either is stored in the child's claim, as is
// the id of a successor. Those writes are conditional, so only the first takes effect (C41).

// ErrNotFinal is wrapped by the error of MakeFinal if a successor may do the child's work.
var ErrNotFinal = errors.New("it was rejected")

// errCancelledChild rejects the resolve of a cancelled child whose parent cannot use a result.
const errCancelledChild ResolveError = "it is cancelled, which is final"

// MakeFinal returns the version of a cancelled claim whose work no successor can do. Without it, a cancel must not
// report a success, because the operator might do that work too. The error is ErrCompleted if a resolve came first.
func (m *Manager) MakeFinal(ctx context.Context, c Claim, by Cancellation) (_ Claim, wrote bool, _ error) {
	if !c.MayHaveSuccessor() {
		return c, false, nil
	}
	use, err := UseOf(ctx, &c, m.ReadPrimary)
	if err != nil || !use.Needed && !use.Replaced {
		return c, false, err
	}
	if use.Replaced {
		return c, false, notFinal(use)
	}
	c, err = m.updatePrimary(ctx, c.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		switch {
		case current == nil:
			return Claim{}, false, message.ErrNotFound
		case current.Status == StatusCompleted:
			return *current, false, ErrCompleted
		case current.Successor != "":
			return *current, false, notFinal(use)
		case !current.MayHaveSuccessor():
			return *current, false, nil
		}
		next := *current
		next.Failure, next.Cancellation, wrote = new(*current.Failure), &by, true
		next.Failure.Replaceable = false
		return next, true, nil
	})
	return c, wrote, err
}

func notFinal(use ChildUse) error { return fmt.Errorf("%w, and %s", ErrNotFinal, whyReplaced(use)) }

func whyReplaced(use ChildUse) string {
	return fmt.Sprintf("a replay of its parent %s has given it a successor, which that task lists: resolve or cancel the successor", use.By)
}

// CheckRejected returns a ResolveError if c is a rejected child, and its ancestors do not allow its resolve.
func (m *Manager) CheckRejected(ctx context.Context, c *Claim) error {
	if !c.Rejected() {
		return nil
	}
	use, err := UseOf(ctx, c, m.ReadPrimary)
	switch {
	case err != nil:
		return err
	case use.Replaced:
		return cannotResolve("it was rejected, and %s", whyReplaced(use))
	case !use.Needed:
		return errCancelledChild
	}
	return nil
}

// resolveRejected completes a rejected child.
func resolveRejected(current Claim, r ResolveRequest, owner string, p Policy) (Claim, bool, error) {
	switch {
	case current.Cancellation != nil:
		return current, false, errCancelledChild
	case current.Successor != "":
		return current, false, cannotResolve("it was rejected, and a replay has given it the successor %s: resolve that", current.Successor)
	}
	if err := current.checkUnfailed(r); err != nil {
		return current, false, err
	}
	result, err := NewResult(r.Ref, r.WithoutNull().Value, "")
	if err != nil {
		return current, false, err
	}
	return completeByOperator(current, result, r, owner, p)
}

// resolvedAfterRejection reports whether resolveRejected may have completed the child. The rejection has set CancelRequested.
func (c *Claim) resolvedAfterRejection() bool {
	return c.Status == StatusCompleted && c.CancelRequested
}

// noteResolved corrects the effect of the ancestors that have read the rejection of a child that is now resolved.
// Otherwise they would report no effect, and accept a repair, which runs all their children again.
func (m *Manager) noteResolved(ctx context.Context, child Claim) error {
	for child.Parent != nil {
		parent, err := m.noteInParent(ctx, &child)
		for round := 1; errors.Is(err, ErrLeased); round++ {
			if err = pause(ctx, round); err == nil {
				parent, err = m.noteInParent(ctx, &child)
			}
		}
		if err != nil {
			return fmt.Errorf("the child is resolved, but the claim %s above it may not show that effect yet, so repeat the resolve: %w", child.Parent.ID, err)
		}
		if !parent.Rejected() || parent.Effect() != journal.EffectPartial || parent.Level() >= child.Level() {
			break
		}
		child = parent
	}
	return nil
}

// noteInParent returns ErrLeased while a worker may have read the child's rejection without having stored that yet.
func (m *Manager) noteInParent(ctx context.Context, child *Claim) (Claim, error) {
	return m.updatePrimary(ctx, child.Parent.ID, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		switch {
		case current == nil:
			return Claim{}, false, nil
		case current.Children.Open > 0 && current.leased(age, m.Policy):
			return *current, false, ErrLeased
		}
		next := *current
		write := next.newestStepHas(child.ID) && next.NoteResolvedChild()
		if write && next.Status == StatusFailed {
			next = keepingAge(&next, age)
		}
		return next, write, nil
	})
}

func (c *Claim) newestStepHas(childID string) bool {
	step := c.NewestChildren()
	for i := range step.Count {
		if ChildID(c.ID, step.Number(i)) == childID {
			return true
		}
	}
	return false
}
