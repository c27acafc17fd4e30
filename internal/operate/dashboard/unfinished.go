package dashboard

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/operate/operator"
)

// unfinished is what a source's first page shows in addition to its dead letters.
type unfinished struct {
	holds // of the source's task types

	Overdue    []operator.Overdue
	OverdueErr error

	Waiting     []claim.Stored // the tasks that wait for a signal, and are not overdue
	MoreWaiting bool
	WaitingErr  error
}

func (s *Server) readUnfinished(ctx context.Context, source Source) (u unfinished) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	states, _ := s.opts.Queues.States(ctx) // the page "Sources" reports a failure of this read
	u.holds = holdsOf(states, source.Fleet, func(taskType string) bool { return slices.Contains(source.Types, taskType) })
	u.Overdue, u.OverdueErr = overdueTasks(ctx, source)
	u.Waiting, u.MoreWaiting, u.WaitingErr = source.Waiting(ctx, queuePageSize)
	u.Waiting = slices.DeleteFunc(u.Waiting, func(w claim.Stored) bool {
		return slices.ContainsFunc(u.Overdue, func(o operator.Overdue) bool { return o.Claim.ID == w.Claim.ID })
	})
	return u
}
