package queues

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// ChildPage is a part of the children that a task has started in all its steps and rounds.
type ChildPage struct {
	Parent   tasks.Relative
	Children []tasks.Relative // newest first; omits those whose claims have expired
	Total    int              // including expired children
	Next     int              // the argument "from" of the next page, or 0 on the last
}

// Children reads up to limit children of a task, from the one with the number from backwards. With 0, it starts at the newest.
func (o *Source) Children(ctx context.Context, parentID string, from, limit int) (ChildPage, error) {
	stored, err := o.Claims.Record(parentID).Read(ctx)
	if errors.Is(err, message.ErrNotFound) || err == nil && !o.Owns(&stored.Claim) {
		return ChildPage{}, fmt.Errorf("claim %.100q of %s: %w", parentID, o.From.Entity(), message.ErrNotFound)
	} else if err != nil {
		return ChildPage{}, err
	}
	page := ChildPage{Parent: tasks.RelativeOf(&stored.Claim), Total: stored.Claim.Children.Total}
	if from <= 0 || from > page.Total {
		from = page.Total
	}
	page.Next = max(from-limit, 0)
	r := familyReader{claims: o.Claims}
	for _, child := range r.read(ctx, parentID, func(i int) int { return from - i }, from-page.Next) {
		if child != nil {
			page.Children = append(page.Children, tasks.RelativeOf(&child.Claim))
		}
	}
	if r.Problem != "" {
		return ChildPage{}, errors.New(r.Problem)
	}
	return page, nil
}
