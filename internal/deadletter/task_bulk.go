package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// MaxBulk is the most dead letters that one BulkRequest handles.
const MaxBulk = 1000

// BulkRequest is the body of a bulk replay or discard.
type BulkRequest struct {
	Reason string  `json:"reason,omitzero"`
	Filter *Filter `json:"filter"`
	DryRun bool    `json:"dryRun,omitzero"`
	Limit  int     `json:"limit,omitzero"`
	From   int64   `json:"from,omitzero"`
}

// BulkResponse reports a bulk action. In a dry run, done means that it would be done.
type BulkResponse struct {
	DryRun  bool         `json:"dryRun"`
	Done    int          `json:"done"`
	Skipped int          `json:"skipped"`
	Failed  int          `json:"failed"`
	Results []BulkResult `json:"results"`
	Next    *BulkRequest `json:"next,omitzero"` // the request that continues this one
}

// BulkResult is the outcome for one dead letter.
type BulkResult struct {
	Sequence    int64   `json:"sequence"`
	ExecutionID string  `json:"executionId,omitzero"`
	Type        string  `json:"type,omitzero"`
	Verdict     Verdict `json:"verdict"`
	Result      Outcome `json:"result"`
	Detail      string  `json:"detail,omitzero"`
}

// ReplayAll replays the selected dead letters that Filter.Replays allows. describe turns
// the error for one dead letter into the detail of its result.
func ReplayAll(ctx context.Context, s Source, req BulkRequest, by execution.Operator, describe func(error) string) (BulkResponse, error) {
	return runBulk(ctx, s, req, describe, false, func(t Task) (func() error, error) {
		switch {
		case req.Filter.Replays(t.Verdict):
			return func() error { return s.Replay(ctx, t, by) }, nil
		case t.Verdict == HandlerChanged:
			return nil, errors.New(t.Why + "; to replay it, select it by sequence number, verdict or failure reason")
		}
		return nil, errors.New(t.Why)
	})
}

// DiscardAll is like ReplayAll, for the dead letters that Filter.Discards allows.
func DiscardAll(ctx context.Context, s Source, req BulkRequest, by execution.Operator, describe func(error) string) (BulkResponse, error) {
	return runBulk(ctx, s, req, describe, true, func(t Task) (func() error, error) {
		switch {
		case t.Status == execution.Running && t.OfCurrentRun():
			return nil, errors.New("the execution is still RUNNING: wait for the reconciler, or cancel it")
		case !req.Filter.Discards(t.needsCheck):
			return nil, errors.New("a call may have succeeded: check the downstream, then resolve it, or select it by sequence number, verdict or failure reason")
		}
		return func() error { return s.Dismiss(ctx, t, by) }, nil
	})
}

func runBulk(ctx context.Context, s Source, req BulkRequest, describe func(error) string, discard bool, plan func(Task) (func() error, error)) (BulkResponse, error) {
	tasks, next, err := Select(ctx, s, *req.Filter, req.From, cmp.Or(req.Limit, MaxBulk))
	if err != nil {
		return BulkResponse{}, err
	}
	response := BulkResponse{DryRun: req.DryRun}
	if next > 0 {
		if req.Filter.Until.IsZero() {
			// Later pages must not pick up tasks that this one replays and that fail again.
			req.Filter.Until = time.Now().UTC()
		}
		req.From, response.Next = next, &req
	}
	var removal Removal
	results, _ := Bulk[Task]{DryRun: req.DryRun, Concurrency: maxParallel, Plan: plan, Remove: func(done []Task) {
		sequences := map[int64]bool{}
		for _, t := range done {
			sequences[t.Sequence] = true
		}
		removal = s.Remove(ctx, func(d delivery.Dead) bool { return sequences[d.Sequence] })
	}}.Run(tasks) // only After can stop a run
	counts := map[Outcome]int{}
	for _, r := range results {
		t := r.Item
		result := BulkResult{Sequence: t.Sequence, ExecutionID: t.ExecutionID, Type: t.Type, Verdict: t.Verdict, Result: r.Outcome}
		switch {
		case r.Outcome == Skipped:
			result.Detail = r.Err.Error()
		case r.Outcome == Failed:
			result.Detail = describe(r.Err)
		case !req.DryRun && !removal.gone(t.Sequence):
			result.Detail = fmt.Sprintf("the message is still in the queue, because it is locked, is not among the first %d, or Service Bus failed: discard it later", removalReach)
			if discard {
				result.Result = Failed
			}
		case !discard && (t.Reason == message.InvalidPayload || t.Reason == message.WorkflowFailed || t.Reason == message.WorkflowStopped):
			result.Detail = t.Why // warns that the replay fails again
		}
		counts[result.Result]++
		response.Results = append(response.Results, result)
	}
	response.Done, response.Skipped, response.Failed = counts[Done], counts[Skipped], counts[Failed]
	return response, nil
}
