package catalog

import (
	"context"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/tasks"
)

// mayBeDue reports whether an execution is running, is not scheduled for later, and is not known to sleep or to
// wait for a signal.
func mayBeDue(s execution.Summary, now time.Time) bool {
	return s.Status == execution.Running && !s.RunAt.After(now) && !s.IdleUntil.After(now)
}

// maxSuspendedReads limits how many claims one call of firstNotSuspended reads.
const maxSuspendedReads = 64

// firstNotSuspended returns the first execution that is not sleeping or waiting for a signal, or nil. Its second
// result is true if the search gave up after maxSuspendedReads claims.
func (cat *Catalog) firstNotSuspended(ctx context.Context, running []execution.Summary) (_ *tasks.ExecutionRow, unknown bool, _ error) {
	rows := rowsOf(running[:min(len(running), maxSuspendedReads)])
	// Read only one claim at first. That is enough unless it belongs to a waiting workflow.
	for size := 1; len(rows) > 0; size = readConcurrency {
		batch := rows[:min(size, len(rows))]
		if err := cat.addDetails(ctx, batch); err != nil {
			return nil, false, err
		}
		if i := slices.IndexFunc(batch, func(r tasks.ExecutionRow) bool { return r.Waiting == nil || !tasks.IsSuspension(r.Waiting.Reason) }); i >= 0 {
			return &batch[i], false, nil
		}
		rows = rows[len(batch):]
	}
	return nil, len(running) > maxSuspendedReads, nil
}
