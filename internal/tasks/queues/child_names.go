package queues

import (
	"cmp"
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// A child's name is unique only in its step, so it selects no task. But it is often a business key, and people use it as one.

// ChildFinder searches for children by their name.
type ChildFinder interface {
	ChildrenNamed(ctx context.Context, consumer, name string) (claim.Candidates, error)
}

// UnsearchedChildren explains why the result of FindChildren is not complete.
const UnsearchedChildren = "children with this name may have been missed, because there are too many, or /parent/name/? is not indexed: taskctl doctor checks the index"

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

// guardName calls act, unless the address has no started task and is the name of children that act would miss. If it
// has both, the warning names the children that act has not reached.
func (l *locator) guardName(ctx context.Context, to address, missed func(*claim.Claim) bool, act func() error) (warning string, _ error) {
	if to.ID != "" && !to.byKey {
		return "", act()
	}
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
		return "", l.reject("%w: %s", tasks.ErrChildName, tasks.SomeOf(ids))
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
	return "the key is also the name of workflows' children, which are unchanged: " + tasks.SomeOf(ids), nil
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
