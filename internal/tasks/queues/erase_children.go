package queues

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// checkParent returns an error if c is a child that must not be erased yet. It notes in done what the parent retains.
func (o *Source) checkParent(ctx context.Context, r erase, c *claim.Claim, done *erased) error {
	switch use, err := claim.UseOf(ctx, c, o.manager().ReadPrimary); {
	case err != nil:
		return err
	case use.Needed:
		return tasks.CannotErase(c.ID, fmt.Errorf("%w: wait until its parent %s has continued after that step, or cancel that task first", tasks.ErrParentUnfinished, use.By))
	case use.Copied:
		done.ParentHasCopy = true
		done.warnings = append(done.warnings, fmt.Sprintf("its parent %s still has a copy of its value or error: to remove that, finish or cancel the parent and erase it; its next Continue also drops results of up to 16 KiB", c.Parent.ID))
	case use.By != "" && !use.Listed && c.Parent.NeedsValue:
		done.warnings = append(done.warnings, fmt.Sprintf("its parent %s read its value in an earlier round, and retains it only if it passed it to Continue, or the step's results exceeded 16 KiB or the round's 256 KiB; only an erase of the parent removes those", c.Parent.ID))
	}
	return o.warnOfPredecessors(ctx, r, c, done)
}

// warnOfPredecessors names the rejected children that c may have replaced, because they have the same person's data.
func (o *Source) warnOfPredecessors(ctx context.Context, r erase, c *claim.Claim, done *erased) error {
	if c.Parent == nil || c.Parent.Name == "" {
		return nil
	}
	named, err := o.Records.ChildrenNamed(ctx, c.Origin.Consumer, c.Parent.Name)
	var ids []string
	for _, s := range named.Claims {
		other := &s.Claim
		matched := len(r.labels) > 0 && other.HasLabels(r.labels) // EraseAll covers it too
		if other.ID != c.ID && other.Parent.ID == c.Parent.ID && other.MayHaveSuccessor() && !matched {
			ids = append(ids, other.ID)
		}
	}
	if len(ids) > 0 {
		done.warnings = append(done.warnings, "its parent has rejected children with the same name, which need their own erase: "+tasks.SomeOf(ids))
	}
	return err
}

// childEraser erases the children of erased tasks.
type childEraser struct {
	manager *claim.Manager
	record  claim.Erasure
	onWait  func()
	count   int             // the erased children, including those of an earlier attempt
	parents map[string]bool // the ids of their parents, with which the key in a child's message starts
}

func (o *Source) newChildEraser(record claim.Erasure, onWait func()) *childEraser {
	e := &childEraser{manager: o.manager(), record: record, onWait: onWait, parents: map[string]bool{}}
	e.manager.ChallengerMargin = claim.OperatorMargin
	return e
}

// erase cancels the open children of an erased task. It then erases the children of all its rounds, each before its own.
func (e *childEraser) erase(ctx context.Context, parent *claim.Claim) error {
	if parent.Children.Total == 0 {
		return nil
	}
	e.parents[parent.ID] = true
	_, err := e.manager.StopChildren(ctx, parent, claim.Cancellation{By: e.record.By, At: e.record.At}, e.onWait)
	// The newest come first, because the oldest may have expired.
	for last := parent.Children.Total; last > 0 && err == nil; last -= handler.MaxChildren {
		batch := make([]*claim.Claim, min(last, handler.MaxChildren))
		batchCtx, stop := context.WithCancel(ctx)
		err = concurrency.ForEach(len(batch), claim.ChildRequests, func(i int) (err error) {
			if batchCtx.Err() != nil {
				return ctx.Err() // nil if another child has failed, so that its error is returned
			}
			if batch[i], err = e.eraseOne(ctx, parent.ID, last-i); err != nil {
				stop()
			}
			return err
		})
		stop()
		for _, child := range batch {
			if child != nil && err == nil {
				e.count++
				err = e.erase(ctx, child)
			}
		}
	}
	return err
}

// eraseOne returns the erased claim of a child, or nil if that has expired.
func (e *childEraser) eraseOne(ctx context.Context, parentID string, number int) (*claim.Claim, error) {
	stored, err := e.manager.ReadChild(ctx, parentID, number)
	if stored == nil {
		return nil, err
	}
	if stored.Claim.Erasure != nil && len(stored.Claim.Labels) == 0 {
		return &stored.Claim, nil
	}
	c, err := e.manager.Erase(ctx, stored.Claim.ID, e.record)
	if errors.Is(err, message.ErrNotFound) {
		return nil, nil
	}
	return &c, err
}
