package worker

import (
	"context"
	"errors"
	"slices"
	"sync"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A replay gives rejected children successors (claim/C38):
//
//	the child stores that it is replaceable ─▶ the step's entry lists it ─▶ the workflow function fails
//	─▶ the next run stores the successors' numbers ─▶ the step runs again, and starts only those
//
// The children of a successor replace those of its predecessor in the same way.

// replaceable reports whether a child that ends with this failure may get a successor.
func (a *attempt) replaceable(f journal.Failure) bool {
	current := a.lease.Claim()
	return f.Rejection != nil && f.Outcome == journal.EffectNone && current.CanStartOver()
}

// rejectionFinder finds the replaceable children of a step while their results are read.
type rejectionFinder struct {
	family
	mu    sync.Mutex
	found journal.RejectedChildren
}

func (r *rejectionFinder) read(ctx context.Context, i int) (*claim.Stored, error) {
	child, err := r.readChild(ctx, i)
	if err == nil && child.Claim.Replaceable() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.found.Indexes, r.found.Stored = append(r.found.Indexes, i), r.found.Stored || child.Claim.Failure.StoredRejection
	}
	return child, err
}

// list returns nil if no child is replaceable.
func (r *rejectionFinder) list() *journal.RejectedChildren {
	if r.found.Indexes == nil {
		return nil
	}
	return &journal.RejectedChildren{Indexes: slices.Sorted(slices.Values(r.found.Indexes)), Stored: r.found.Stored}
}

// successorsDue reports whether e, which the workflow function has just reached, is a step that this run must reopen. A
// step that an operator has resolved has no digest.
func (f family) successorsDue(e journal.Entry) bool {
	current := f.lease.Claim()
	return f.atEnd() && current.SuccessorsDue() && e.Digest != "" && e.Children.Count == len(f.request.Children)
}

// beginStep returns the change that makes the requested step the pending one. The error is a childError if the step
// must not start successors.
func (f family) beginStep(ctx context.Context) (func(*claim.Claim), error) {
	step, current, now := f.request.Step, f.lease.Claim(), f.delivery.BrokerNow()
	was := current.ChildrenAt(step.Name)
	if was.Rejected == nil {
		return func(c *claim.Claim) { c.BeginChildren(step, len(f.request.Children), f.Claims.Policy, now) }, nil
	}
	rejected, err := f.readFinished(ctx, current.ID, func(i int) int {
		if _, listed := slices.BinarySearch(was.Rejected.Indexes, i); listed {
			return was.Number(i)
		}
		return 0
	}, was.Count)
	if err != nil {
		return nil, err
	}
	var indexes []int
	corrected := f.entries()[f.at-1].Digest != step.Digest
	for _, i := range was.Rejected.Indexes {
		switch needed, err := rejected[i].NeedsSuccessor(ctx, f.Claims.ReadPrimary); {
		case err != nil:
			return nil, err
		case needed:
			indexes, corrected = append(indexes, i), corrected || differs(f.request.Children[i], rejected[i])
		}
	}
	for i := 0; corrected && i < was.Count; i++ {
		if err := f.checkCorrection(ctx, i, claim.ChildID(current.ID, was.Number(i)), rejected[i]); err != nil {
			return nil, err
		}
	}
	return func(c *claim.Claim) { c.BeginSuccessors(step, indexes, corrected, f.Claims.Policy, now) }, nil
}

// differs reports whether a child has another type or payload than its predecessor.
func differs(child handler.Child, predecessor *claim.Claim) bool {
	fingerprint, _ := claim.Fingerprint("", child.Payload) // CheckChildren has validated the payload
	return child.Type != predecessor.TaskType || fingerprint != predecessor.Fingerprint || message.Digits(child.Payload) != predecessor.Digits
}

// checkCorrection returns a childError unless the child with the given index may replace the one with the given id,
// under new idempotency keys. predecessor is nil if that one was not rejected.
func (f family) checkCorrection(ctx context.Context, i int, id string, predecessor *claim.Claim) error {
	if predecessor == nil || predecessor.Parent.Name != f.request.Children[i].Name {
		return childError{notCorrectable, id}
	}
	correctable, err := predecessor.AcceptsCorrection(ctx, f.Claims.ReadPrimary)
	if err == nil && !correctable {
		err = childError{notCorrectable, id}
	}
	return err
}

// readFinished reads the claims of count finished children of a task. It skips an index whose number is 0.
func (f family) readFinished(ctx context.Context, parentID string, number func(index int) int, count int) ([]*claim.Claim, error) {
	claims := make([]*claim.Claim, count)
	err := f.each(ctx, 0, count, func(ctx context.Context, i int) error {
		if number(i) == 0 {
			return nil
		}
		stored, err := readNumberedChild(ctx, f.Claims, parentID, number(i))
		switch {
		case err != nil:
			return err
		case !stored.Claim.Finished():
			return errors.New("read claim " + stored.Claim.ID + ": the replica lags")
		}
		claims[i] = &stored.Claim
		return nil
	})
	return claims, err
}

// predecessors returns the claim that each child of the pending step replaces, or nil for a child that replaces none.
func (f family) predecessors(ctx context.Context) ([]*claim.Claim, error) {
	current := f.lease.Claim()
	if current.Children.Succession != nil || current.Round() > 1 {
		return f.readFinished(ctx, current.ID, current.Children.Predecessor, current.Children.Open)
	}
	earlier, err := f.readFinished(ctx, current.EarlierChildren.Of, func(i int) int { return i + 1 }, current.EarlierChildren.Count)
	if err != nil {
		return nil, err
	}
	named := map[string]*claim.Claim{}
	for _, c := range earlier {
		if c.Parent.Step == f.request.Step.Name {
			named[c.Parent.Name] = c
		}
	}
	claims := make([]*claim.Claim, len(f.request.Children))
	for i, child := range f.request.Children {
		claims[i] = named[child.Name]
	}
	return claims, nil
}

// inherit makes the first claim of the child with the given index that of a successor.
func (f family) inherit(ctx context.Context, i int, first, predecessor *claim.Claim) error {
	newKeys := first.Inherited.Task == "" // in the child of a successor: that successor has new keys
	if s := f.lease.Claim().Children.Succession; s != nil {
		newKeys = s.NewKeys
	}
	if predecessor.Replaceable() && differs(f.request.Children[i], predecessor) {
		if err := f.checkCorrection(ctx, i, predecessor.ID, predecessor); err != nil {
			return err
		}
		newKeys = true
	}
	handedOver, err := f.Claims.HandOver(ctx, predecessor.ID, first.ID)
	if err == nil {
		first.Succeed(&handedOver, newKeys)
	}
	return err
}
