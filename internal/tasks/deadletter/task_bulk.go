package deadletter

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// MaxBulk is the most dead letters that one BulkRequest handles.
const MaxBulk = 1000

// BulkRequest is a bulk replay or discard of tasks.
type BulkRequest struct {
	wire.BulkRequest
	Filter TaskFilter // wire.BulkRequest.Filter, converted by ForTasks
}

// ReplayAll replays the selected dead letters whose replay cannot repeat an effect or, with IfNotFound, those whose
// outcome a lookup can settle. describe turns the error for one dead letter into the detail text of its result.
func ReplayAll(ctx context.Context, s Source, req BulkRequest, by execution.Operator, describe func(error) string) (wire.BulkResponse, error) {
	return runBulk(ctx, s, req, describe, false, func(t Task) (func() error, error) {
		switch {
		case req.IfNotFound && t.noLookup != nil:
			return nil, t.noLookup
		case req.SameDownstream && !t.moved:
			return nil, errNotMoved
		case req.IfNotFound, req.SameDownstream && t.Verdict == HandlerChanged, req.Filter.Replays(t.Verdict):
			return func() error {
				return s.Replay(ctx, t, by, ReplayOptions{IfNotFound: req.IfNotFound, SameDownstream: req.SameDownstream})
			}, nil
		case t.Verdict == HandlerChanged:
			return nil, errors.New(t.Why + "; it is replayed only if selected by itself, its verdict or its failure")
		}
		return nil, errors.New(t.Why)
	})
}

// DiscardAll discards the dead letters that req selects. A dead letter whose call may have succeeded is discarded
// only if the filter selects it explicitly (see Filter.Discards).
func DiscardAll(ctx context.Context, s Source, req BulkRequest, by execution.Operator, describe func(error) string) (wire.BulkResponse, error) {
	return runBulk(ctx, s, req, describe, true, func(t Task) (func() error, error) {
		switch {
		case t.Status == string(execution.Running) && t.OfCurrentRun():
			return nil, errors.New("the execution is still RUNNING: wait for the reconciler, or cancel it")
		case t.Compensation.NeedsCheck() && !req.Filter.Discards(t.Verdict, t.needsCheck):
			return nil, errors.New(t.Why + "; it is discarded only if selected by itself or its failure")
		case t.Verdict == Safe && !req.Filter.Discards(t.Verdict, t.needsCheck):
			return nil, errors.New("a call may have succeeded, so it is discarded only if selected by itself or its failure")
		case !req.Filter.Discards(t.Verdict, t.needsCheck):
			return nil, errors.New("a call may have succeeded, so it is discarded only if selected by itself, its verdict or its failure")
		}
		return func() error { return s.Dismiss(ctx, t, by) }, nil
	})
}

func runBulk(ctx context.Context, s Source, req BulkRequest, describe func(error) string, discard bool, plan func(Task) (func() error, error)) (wire.BulkResponse, error) {
	tasks, next, err := Select(ctx, s, req.Filter, req.From, cmp.Or(req.Limit, MaxBulk))
	if err != nil {
		return wire.BulkResponse{}, err
	}
	response := wire.BulkResponse{DryRun: req.DryRun}
	if req.From == 0 {
		response.Total = len(tasks)
	}
	if next > 0 && !req.Filter.endsBefore(next) {
		if response.Next, response.Total, err = continuation(ctx, s, req, next, len(tasks)); err != nil {
			return wire.BulkResponse{}, err
		}
	}
	b := Bulk[Task]{
		DryRun: req.DryRun, Discard: discard, Plan: plan, Ref: func(t Task) delivery.Ref { return t.ref },
		// RemoveAll logs why a removal failed.
		Remove: func(done []delivery.Ref) ([]delivery.Ref, error) { return s.RemoveAll(ctx, done) },
	}
	b.Report = func(r Result[Task], p Progress) error {
		t := r.Item
		result := wire.BulkResult{Key: t.Key, ID: t.ID, Sequence: t.Sequence, ExecutionID: t.ExecutionID, Type: t.Type, Verdict: t.Verdict, Result: string(r.Outcome), Compensation: t.Compensation, Effect: t.Effect}
		switch {
		case r.Outcome == Skipped, errors.Is(r.Err, ErrRemovalContinues):
			result.Detail = r.Err.Error()
		case r.Remains:
			result.Detail = "the message is still in the queue, because it is locked or Service Bus failed: discard it later"
		case r.Outcome == Failed:
			result.Detail = describe(r.Err)
		case !discard && (t.Reason == message.InvalidPayload || t.Reason == message.WorkflowFailed || t.Reason == message.WorkflowStopped):
			result.Detail = t.Why // t.Why warns the operator that the replayed task will fail again
		case t.Compensation.NeedsCheck():
			result.Detail = t.Why
		}
		if !discard && r.Outcome == Done && t.Warning != "" {
			result.Detail = strings.TrimSuffix(t.Warning+"; "+result.Detail, "; ")
		}
		response.Results, response.Done, response.Skipped, response.Failed = append(response.Results, result), p.Done, p.Skipped, p.Failed
		return nil
	}
	err = b.RunParallel(tasks)
	return response, err
}

// Follow posts a bulk request, and then each response's Next request until there is none. It calls report with the
// result for every dead letter.
func Follow(request wire.BulkRequest, post func(wire.BulkRequest) (wire.BulkResponse, error), report func(wire.BulkResult, Progress) error) (p Progress, _ error) {
	for next := &request; next != nil; {
		page, err := post(*next)
		p.Total, next = max(p.Total, page.Total), page.Next
		for i := 0; err == nil && i < len(page.Results); i++ {
			p.Add(Outcome(page.Results[i].Result))
			err = report(page.Results[i], p)
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// Batches limits a request to the given IDs, such as those of its dry run, and splits it into requests of at most MaxBulk.
func Batches(request wire.BulkRequest, ids []string) (batches []wire.BulkRequest, _ error) {
	for chunk := range slices.Chunk(ids, MaxBulk) {
		request.Filter.IDs, request.From, request.Limit = chunk, math.MaxInt64, len(chunk)
		for _, text := range chunk {
			id, err := ParseID(text)
			if err != nil {
				return nil, err
			}
			request.From = min(request.From, id.Sequence)
		}
		batches = append(batches, request)
	}
	return batches, nil
}

// countTime limits how long the first request of a bulk action spends counting the matching dead letters.
const countTime = 20 * time.Second

// continuation returns the request for the remaining dead letters, which start at the sequence number "next". Its
// filter excludes new dead letters, so a replayed task that fails again is not replayed twice. total is 0 unless req is
// the first request.
func continuation(ctx context.Context, q Queue, req BulkRequest, next int64, selected int) (_ *wire.BulkRequest, total int, err error) {
	filter, until := req.Filter, time.Now()
	if req.From == 0 {
		var rest Extent
		complete, scanErr := scanTasks(ctx, q, filter, next, countTime, func(d delivery.Dead, _ string) { rest.Add(d) })
		if _, reused := errors.AsType[ReusedError](scanErr); reused {
			return nil, 0, scanErr
		}
		if complete {
			// Set the filter's Until just after the newest dead letter's enqueue time. That is more exact than
			// time.Now, because the local clock may differ from that of Service Bus.
			total, until = selected+rest.Count, rest.Newest.Add(time.Millisecond)
		}
	}
	if filter.Until.IsZero() || until.Before(filter.Until) && req.From == 0 {
		filter.Until = until.UTC()
	}
	req.From, req.BulkRequest.Filter = next, wire.Filter(filter.Filter)
	return &req.BulkRequest, total, nil
}
