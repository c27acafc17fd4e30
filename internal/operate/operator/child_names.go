package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/queue/decoder"
)

// A child's name is unique only in its step, so it selects no task. But it is often a business key, and people use it as one.

// ChildFinder searches for children by their name.
type ChildFinder interface {
	ChildrenNamed(ctx context.Context, consumer, name string) (claim.Candidates, error)
}

// UnsearchedChildren explains why the result of FindChildren is not complete.
const UnsearchedChildren = "children with this name may have been missed, because there are too many, or /parent/name/? is not indexed: taskctl doctor checks the index"

// ErrChildName is wrapped by the CancelError or EraseError for a key that names only children.
var ErrChildName = errors.New("it is the name of a workflow's child, and only a child's key or claim id selects one")

// FindChildren returns the children with the given name: first the unfinished ones, and the newest of each kind first.
// It searches only the consumers that may have a workflow.
func FindChildren(ctx context.Context, store ChildFinder, setups []registry.Setup, name string) (found []Found, complete bool, _ error) {
	searched, complete := map[string]bool{}, true
	for _, s := range setups {
		if name == "" || !s.Standalone() || searched[s.Consumer] || !slices.ContainsFunc(s.Types, func(t string) bool { return s.Requires[t] >= registry.RequiresWorkflow }) {
			continue
		}
		result, err := store.ChildrenNamed(ctx, s.Consumer, decoder.Storable(name))
		if err != nil {
			return found, false, err
		}
		searched[s.Consumer], complete = true, complete && result.Unsearched.IsZero()
		for _, child := range result.Claims {
			found = append(found, Found{Consumer: s.Consumer, Type: child.Claim.TaskType, Key: child.Claim.Origin.Key, Claim: &child})
		}
	}
	rank := func(f Found) int { return slices.Index([]bool{false, true}, f.Claim.Claim.Finished()) }
	slices.SortFunc(found, func(a, b Found) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Claim.Age, b.Claim.Age), cmp.Compare(a.Key, b.Key))
	})
	return found, complete, nil
}

// CancelNamed runs a cancel that was requested by a key, unless that key seems to mean children. Those are the
// unfinished ones with that name, and the completed ones of the message type, whose work an operator might repeat.
func (o *Operator) CancelNamed(ctx context.Context, setup registry.Setup, to Address, cancel func() (Cancellation, error)) (done Cancellation, _ error) {
	l := o.locate(setup, to)
	missed := func(c *claim.Claim) bool {
		return !c.Finished() || c.Phase() == claim.PhaseCompleted && cmp.Or(to.MessageType, c.TaskType) == c.TaskType
	}
	warning, err := l.guardName(ctx, missed, func() (err error) {
		done, err = cancel()
		return err
	})
	if errors.Is(err, ErrChildName) {
		err = cannotCancel(l.taskName(), err)
	}
	if warning != "" && done.Warning != "" {
		done.Warning += "; "
	}
	done.Warning += warning
	return done, err
}

// EraseNamed is like CancelNamed, for an erase. Every child with the name counts, because an erased one has none.
func (o *Operator) EraseNamed(ctx context.Context, setup registry.Setup, to Address, erase func() (Erased, error)) (done Erased, _ error) {
	warning, err := o.locate(setup, to).guardName(ctx, func(*claim.Claim) bool { return true }, func() (err error) {
		done, err = erase()
		return err
	})
	if errors.Is(err, ErrChildName) {
		err = EraseError{err}
	}
	if warning != "" {
		done.Warnings = append(done.Warnings, warning)
	}
	return done, err
}

// guardName calls act, unless the address has no started task and is the name of children that act would miss. If it
// has both, the warning names the children that act has not reached.
func (l *locator) guardName(ctx context.Context, missed func(*claim.Claim) bool, act func() error) (warning string, _ error) {
	ids, complete, err := l.childrenNamed(ctx, missed)
	if err != nil {
		return "", err
	} else if len(ids) == 0 && complete {
		return "", act()
	}
	found, err := findByKey(ctx, l.Records, []registry.Setup{l.setup}, l.to.Key, l.messageType)
	started := slices.ContainsFunc(found, func(f Found) bool {
		return f.Claim.Claim.Fingerprint != "" && (cmp.Or(l.messageType, f.Type) == f.Type || f.Claim.Claim.TaskType == l.messageType)
	})
	switch {
	case err != nil:
		return "", err
	case !started && len(ids) > 0:
		return "", fmt.Errorf("%w: %s", ErrChildName, someOf(ids))
	case !started:
		return UnsearchedChildren, act()
	}
	if err := act(); err != nil || len(ids) == 0 {
		return "", err
	}
	if left, _, err := l.childrenNamed(ctx, missed); err == nil { // after an error, the warning may name too many
		ids = left
	}
	if len(ids) == 0 {
		return "", nil
	}
	return "the key is also the name of workflows' children, which are unchanged: " + someOf(ids), nil
}

// childrenNamed returns the ids of the matching children whose name is the address's key.
func (l *locator) childrenNamed(ctx context.Context, match func(*claim.Claim) bool) (ids []string, complete bool, _ error) {
	found, complete, err := FindChildren(ctx, l.Records, []registry.Setup{l.setup}, l.to.Key)
	for _, f := range found {
		if match(&f.Claim.Claim) {
			ids = append(ids, f.Claim.Claim.ID)
		}
	}
	return ids, complete, err
}
