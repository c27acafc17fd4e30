package overview

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// Unfinished is what a source's first page shows in addition to its dead letters.
type Unfinished struct {
	Held // of the source's task types

	Overdue    []queues.Overdue
	OverdueErr error

	Waits      queues.Waits // without the overdue tasks
	WaitingErr error
}

// Unfinished reads that for a source.
func (b *Board) Unfinished(ctx context.Context, source *queues.Source) (u Unfinished) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	states, _ := b.sources.States(ctx) // the page "Sources" reports a failure of this read
	u.Held = heldIn(source, states)
	u.Overdue, u.OverdueErr = overdueTasks(ctx, source)
	u.Waits, u.WaitingErr = source.Waiting(ctx, tasks.Filter{Limit: maxListed})
	u.Waits.Tasks = slices.DeleteFunc(u.Waits.Tasks, func(w claim.Stored) bool {
		return slices.ContainsFunc(u.Overdue, func(o queues.Overdue) bool { return o.Claim.ID == w.Claim.ID })
	})
	return u
}
