package catalog

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// How long the details of a list row are cached.
const (
	runningRowTTL  = 2 * time.Second
	finishedRowTTL = 5 * time.Minute
)

func rowsOf(page []execution.Summary) []tasks.ExecutionRow {
	rows := make([]tasks.ExecutionRow, len(page))
	for i, s := range page {
		rows[i].Summary = s
	}
	return rows
}

// dueAt is when an execution was first allowed to start.
func dueAt(s execution.Summary) time.Time { return message.Latest(s.CreatedAt, s.RunAt) }

func (cat *Catalog) addDetails(ctx context.Context, rows []tasks.ExecutionRow) error {
	return concurrency.ForEach(len(rows), readConcurrency, func(i int) (err error) {
		s, ttl := rows[i].Summary, finishedRowTTL
		if s.Status == execution.Running {
			ttl = runningRowTTL
		}
		rows[i].RowDetails, err = cat.rowDetails.get(s.ExecutionID+string(s.ETag), ttl, func() (tasks.RowDetails, error) { return cat.readDetails(ctx, s) })
		return err
	})
}

func (cat *Catalog) readDetails(ctx context.Context, s execution.Summary) (tasks.RowDetails, error) {
	d := tasks.RowDetails{DurationMillis: max(s.EndedAt.Sub(dueAt(s)), 0).Milliseconds()}
	if s.Type == execution.TypeOrchestration {
		if s.Status == execution.Running && s.RunAt.After(time.Now()) {
			d.Waiting = scheduledFor(s.RunAt)
		}
		return d, nil
	}
	stored, err := cat.Orchestrator.StoredClaim(ctx, s.ExecutionID)
	if err != nil {
		return d, err
	}
	if s.Status == execution.Running {
		d.Waiting = cat.waitingFor(ctx, s, stored, time.Now(), false)
	}
	if stored != nil {
		c := &stored.Claim
		d.Attempts, d.Warning = len(tasks.WorkerAttempts(c)), c.Warning
		if call := tasks.LastError(c); call != nil && c.Status != claim.StatusCompleted {
			d.LastError = call.Error
		}
	}
	return d, nil
}
