package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/queue/deadletter"
)

const (
	cancellationForm  = `{"type":…, "since":…, "until":…, "reason":…, "dryRun":…, "after":…}`
	cancelConcurrency = 16
)

// cancelAll cancels one page of the executions of a type. It queries Cosmos DB, because the in-memory index has
// only the newest executions.
func (srv *Server) cancelAll(w http.ResponseWriter, r *http.Request) error {
	req, by, err := readCancellation(r)
	if err != nil {
		return err
	}
	allowTime(w, bulkTimeout)
	ctx, stop := context.WithTimeout(r.Context(), bulkTimeout)
	defer stop()
	running, after, err := srv.cancellable(ctx, req)
	if errors.Is(err, message.ErrRefused) && req.After != "" {
		return problem{InvalidRequest, "the continuation is invalid or has expired: start again without after"}
	} else if err != nil {
		return err
	}
	page := wire.CancellationPage{DryRun: req.DryRun, Until: req.Until, Results: make([]wire.CancelResult, len(running))}
	_ = concurrency.ForEach(len(running), cancelConcurrency, func(i int) error { // each execution's error is stored in its result
		page.Results[i] = wire.CancelResult{Execution: running[i].Summary, Result: string(deadletter.Done)}
		if !srv.mayReadID(ctx, cmp.Or(running[i].UnstartedIn, running[i].ExecutionID)) {
			page.Results[i].Execution = statusOfSummary(running[i].Summary)
		}
		if req.DryRun {
			return nil
		}
		if err := srv.Orchestrator.CancelInBulk(ctx, running[i], by); err != nil {
			page.Results[i].Result, page.Results[i].Detail = string(cancelOutcome(err)), srv.problemFor(ctx, r.URL.Path, err).detail
		}
		return nil
	})
	if req.After = after; after != "" {
		page.Next = &req
	}
	return writeJSON(w, http.StatusOK, page)
}

// cancellable returns the next page of the tasks that a bulk cancel covers. It lists three groups in turn: child
// tasks that are still in the outbox, running executions, and executions whose cancel was interrupted. A task
// passes through these states in that order, so it is not missed if it changes state during the listing.
func (srv *Server) cancellable(ctx context.Context, req wire.Cancellation) (page []execution.Summary, next string, err error) {
	inOutbox := func(lane execution.Lane) func(context.Context, string) ([]execution.Summary, string, error) {
		return func(ctx context.Context, after string) ([]execution.Summary, string, error) {
			found, next, err := srv.Orchestrator.UnstoppedIn(ctx, lane, req.Type, execution.Cursor(after))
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
			return srv.Views.Older(ctx, nextSecond(req.Until), filter, after, maxListPage)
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
		latest, err := srv.Views.Latest(ctx)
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
	if rejection, ok := errors.AsType[orchestrator.Rejection](err); ok && rejection.Kind == orchestrator.WrongState {
		return deadletter.Skipped
	}
	return deadletter.Failed
}

func readCancellation(r *http.Request) (req wire.Cancellation, by execution.Operator, err error) {
	if err := readBody(r, &req, cancellationForm, true); err != nil {
		return req, by, err
	}
	// Fix the end of the period now, so that later pages do not cancel executions that are submitted meanwhile.
	req.Until = cmp.Or(req.Until, time.Now().UTC())
	switch err := message.CheckType(req.Type); {
	case err != nil:
		return req, by, problem{InvalidRequest, err.Error()}
	case !req.Since.Before(req.Until):
		return req, by, problem{InvalidRequest, "since is not before until, which defaults to now: both compare with the time of submission"}
	case len(req.After) > maxAfter:
		return req, by, problem{InvalidRequest, "after is not a valid continuation token: post the previous page's next unchanged"}
	}
	by, err = operator(r, req.Reason, !req.DryRun)
	return req, by, err
}
