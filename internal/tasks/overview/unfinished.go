package overview

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks/queues"
)

// Unfinished is what a source's first page shows in addition to its dead letters.
type Unfinished struct {
	Held // of the source's task types

	Overdue    []queues.Overdue
	OverdueErr error

	Waiting     []claim.Stored // the tasks that wait for a signal, and are not overdue
	MoreWaiting bool
	WaitingErr  error
}

// Unfinished reads that for a source.
func (b *Board) Unfinished(ctx context.Context, source *queues.Source) (u Unfinished) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	states, _ := b.sources.States(ctx) // the page "Sources" reports a failure of this read
	u.Held = HeldOf(states, source.Fleet, func(taskType string) bool { return slices.Contains(source.Types(), taskType) })
	u.Overdue, u.OverdueErr = overdueTasks(ctx, source)
	u.Waiting, u.MoreWaiting, u.WaitingErr = source.Waiting(ctx, maxListed)
	u.Waiting = slices.DeleteFunc(u.Waiting, func(w claim.Stored) bool {
		return slices.ContainsFunc(u.Overdue, func(o queues.Overdue) bool { return o.Claim.ID == w.Claim.ID })
	})
	return u
}
