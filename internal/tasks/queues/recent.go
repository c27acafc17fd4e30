package queues

import (
	"context"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
)

// RecentStore searches claims by the time of their last write.
type RecentStore interface {
	// Recent returns the newest claims that match, and at most limit of them.
	Recent(ctx context.Context, f claim.Filter, limit int) (claim.Candidates, error)
}

// List implements tasks.Source.
func (o *Source) List(ctx context.Context, f tasks.Filter) (tasks.Page, error) {
	if err := CheckFilter(f); err != nil {
		return tasks.Page{}, err
	}
	return Recent(ctx, o, o.ConsumerName(), f)
}

// Recent returns a page of the consumer's tasks that match, with the most recently updated first.
// Successive pages have each task once. A task that is updated meanwhile moves to the first page.
func Recent(ctx context.Context, store RecentStore, consumer string, f tasks.Filter) (_ tasks.Page, err error) {
	f.Limit = max(f.Limit, 1)
	filter := filterOf(f, consumer)
	if filter.After, err = parseCursor(f.After); err != nil {
		return tasks.Page{}, err
	}
	found, err := store.Recent(ctx, filter, f.Limit+1)
	if err != nil {
		return tasks.Page{}, err
	}
	list := tasks.Page{Tasks: []tasks.Row{}}
	if len(found.Claims) > f.Limit {
		list.More, list.Next = true, formatCursor(found.Claims[f.Limit-1].Position())
	} else if at := found.Unsearched; !at.IsZero() {
		list.More, list.Next, list.SearchedFrom = true, formatCursor(claim.Position{UpdatedAt: at}), at.UTC()
	}
	for _, s := range found.Claims[:min(len(found.Claims), f.Limit)] {
		list.Tasks = append(list.Tasks, tasks.RowOf(s))
	}
	return list, nil
}
