package catalog

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

const cancelConcurrency = 16

// CancelAll cancels one page of the executions of a type. It queries Cosmos DB, because the in-memory index has only the
// newest executions. finish completes each result, concurrently. It gets the id of the execution that was submitted,
// and the error of the cancel.
func (cat *Catalog) CancelAll(ctx context.Context, req wire.Cancellation, by execution.Operator, finish func(r *wire.CancelResult, submitted string, err error)) (none wire.CancellationPage, _ error) {
	if len(req.After) > maxAfter {
		return none, tasks.Invalid.New("after is not a valid continuation token: post the previous page's next unchanged")
	}
	running, after, err := cat.cancellable(ctx, req)
	if errors.Is(err, message.ErrRefused) && req.After != "" {
		return none, tasks.Invalid.New("the continuation is invalid or has expired: start again without after")
	} else if err != nil {
		return none, err
	}
	page := wire.CancellationPage{DryRun: req.DryRun, Until: req.Until, Results: make([]wire.CancelResult, len(running))}
	_ = concurrency.ForEach(len(running), cancelConcurrency, func(i int) (err error) { // each execution's error goes to finish
		if !req.DryRun {
			err = cat.Orchestrator.CancelInBulk(ctx, running[i], by)
		}
		page.Results[i] = wire.CancelResult{Execution: running[i].Summary, Result: string(cancelOutcome(err))}
		finish(&page.Results[i], cmp.Or(running[i].UnstartedIn, running[i].ExecutionID), err)
		return nil
	})
	if req.After = after; after != "" {
		page.Next = &req
	}
	return page, nil
}

// cancellable returns the next page of the tasks that a bulk cancel covers. It lists three groups in turn: child
// tasks that are still in the outbox, running executions, and executions whose cancel was interrupted. A task
// passes through these states in that order, so it is not missed if it changes state during the listing.
func (cat *Catalog) cancellable(ctx context.Context, req wire.Cancellation) (page []execution.Summary, next string, err error) {
	inOutbox := func(lane execution.Lane) func(context.Context, string) ([]execution.Summary, string, error) {
		return func(ctx context.Context, after string) ([]execution.Summary, string, error) {
			found, next, err := cat.Orchestrator.UnstoppedIn(ctx, lane, req.Type, execution.Cursor(after))
			return found, string(next), err
		}
	}
	filter := execution.Filter{Statuses: []execution.Status{execution.Running}, Types: []string{req.Type}, Since: req.Since.Truncate(time.Second)}
	states := []struct {
		prefix string // the prefix of this list's continuation tokens
		list   func(ctx context.Context, after string) ([]execution.Summary, string, error)
	}{
		{"children:", inOutbox(execution.LaneTasks)},
		{"", func(ctx context.Context, after string) ([]execution.Summary, string, error) {
			return cat.Views.Older(ctx, nextSecond(req.Until), filter, after, MaxListPage)
		}},
		{"cancels:", inOutbox(execution.LaneCancels)},
	}
	first, after := 0, ""
	for i, state := range states { // the prefix of the cursor req.After selects the listing to resume
		if rest, ok := strings.CutPrefix(req.After, state.prefix); ok && rest != "" && (after == "" || len(rest) < len(after)) {
			first, after = i, rest
		}
	}
	listed := map[string]bool{}
	for _, state := range states[first:] {
		var found []execution.Summary
		latest, err := cat.Views.Latest(ctx)
		if err == nil {
			found, after, err = state.list(latest, after)
		}
		if err != nil {
			return nil, "", err
		}
		for _, s := range found {
			// The times are checked again, because the query compares only whole seconds.
			if !listed[s.ExecutionID] && !s.CreatedAt.Before(req.Since) && s.CreatedAt.Before(req.Until) {
				page, listed[s.ExecutionID] = append(page, s), true
			}
		}
		if after != "" {
			return page, state.prefix + after, nil
		}
	}
	return page, "", nil
}

// cancelOutcome converts the error of one cancel to its outcome in a bulk cancel. An execution that has finished
// since it was listed counts as skipped.
func cancelOutcome(err error) deadletter.Outcome {
	switch {
	case err == nil:
		return deadletter.Done
	case tasks.KindOf(err) == tasks.Refused:
		return deadletter.Skipped
	}
	return deadletter.Failed
}
