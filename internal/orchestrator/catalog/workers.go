package catalog

import (
	"context"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// workersTTL is how long the list of workers is cached.
const workersTTL = 2 * time.Second

// WorkerReport lists the registered workers. If this orchestrator is stalled, a row for it comes first. That row
// is returned even with an error, because a Cosmos DB outage can cause both the stall and the error.
func (cat *Catalog) WorkerReport(ctx context.Context) (registry.Report, error) {
	return cat.workerCache.get("", workersTTL, func() (registry.Report, error) {
		var own []registry.WorkerRow
		if cat.Stalled != nil {
			own = cat.Stalled(ctx) // called first, because a slow read of the registrations could use up ctx's time
		}
		monitor := cat.Workers
		monitor.Tasks = cat.dueTasks
		report, err := monitor.Report(ctx)
		report.Workers = append(own, report.Workers...)
		return report, err
	})
}

// dueTasks returns the waiting work of each task type that has no live worker. It considers the in-memory index of
// recent executions and a sample of older ones, and reads a limited number of claims. If the index or the sample
// is stale or incomplete, it returns the work that it found together with an error.
func (cat *Catalog) dueTasks(ctx context.Context, fleet registry.Fleet) ([]registry.Work, error) {
	all, indexErr := cat.recentAndRunning(ctx)
	now := time.Now()
	due, finished := map[string][]execution.Summary{}, map[string]time.Time{}
	for _, s := range all {
		if s.Status == execution.Completed {
			finished[s.Type] = message.Latest(finished[s.Type], s.EndedAt)
		} else if s.Type != execution.TypeOrchestration && mayBeDue(s, now) {
			due[s.Type] = append(due[s.Type], s)
		}
	}
	var sample []tasks.ExecutionRow
	for _, name := range slices.Sorted(maps.Keys(due)) {
		if waiting := due[name]; !fleet.Serves(cat.Orchestrator.Queue, name) && len(sample) < stalledSample {
			slices.SortFunc(waiting, func(a, b execution.Summary) int { return dueAt(a).Compare(dueAt(b)) })
			sample = append(sample, rowsOf(waiting[:min(len(waiting), stalledSamplePerType)])...)
		}
	}
	if err := cat.addDetails(ctx, sample); err != nil {
		return nil, err
	}
	var work []registry.Work
	for _, row := range sample {
		// The sample has only types that no registered worker serves. So if a task is not waiting, an unregistered
		// worker must be running it. Treat its type as if one of its tasks had just finished.
		if w := row.Waiting; w == nil {
			finished[row.Type] = now
		} else if w.Reason != tasks.WaitPaused && !tasks.IsSuspension(w.Reason) {
			since, err := cat.waitingSince(ctx, row)
			if err != nil {
				return nil, err
			}
			if n := len(work) - 1; n < 0 || work[n].Type != row.Type {
				work = append(work, registry.Work{Source: cat.Orchestrator.Queue, Type: row.Type, Since: since})
			} else if since.Before(work[n].Since) {
				work[n].Since = since
			}
		}
	}
	for i := range work {
		work[i].Progress = finished[work[i].Type]
	}
	return work, indexErr
}

// waitingSince returns when a task last became due: after its submission, replay, backoff or sleep.
func (cat *Catalog) waitingSince(ctx context.Context, row tasks.ExecutionRow) (time.Time, error) {
	since := message.Latest(dueAt(row.Summary), message.Latest(row.IdleUntil, row.Waiting.Until))
	if row.Run == 1 {
		return since, nil
	}
	stored, err := cat.Orchestrator.Store.LoadState(ctx, row.ExecutionID)
	for _, note := range stored.Execution.History {
		since = message.Latest(since, note.At)
	}
	return since, err
}
