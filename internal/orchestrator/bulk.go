package orchestrator

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// MaxBulk is the most dead letters that one bulk command handles.
const MaxBulk = 1000

// BulkRequest is the body of a bulk replay or discard.
type BulkRequest struct {
	Reason string        `json:"reason,omitzero"`
	Filter *LetterFilter `json:"filter"`
	DryRun bool          `json:"dryRun,omitzero"`
	Limit  int           `json:"limit,omitzero"`
	From   int64         `json:"from,omitzero"`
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
	Result      string  `json:"result"`
	Detail      string  `json:"detail,omitzero"`
}

// The values of BulkResult.Result.
const (
	BulkDone    = "done"
	BulkSkipped = "skipped"
	BulkFailed  = "failed"
)

// bulkAction is what a bulk route does to each dead letter before removing it.
type bulkAction struct {
	skip       func(Letter, *LetterFilter) (why string)
	warn       func(Letter) string // optional
	apply      func(context.Context, Letter, execution.Operator) error
	mustRemove bool // the action has failed if the message stays
}

// BulkReplay replays only what cannot repeat an effect, and only the version that was
// judged so (O6). Selecting HandlerChanged says that the previous handler is back.
func (o *Orchestrator) BulkReplay(ctx context.Context, req BulkRequest, by execution.Operator, describe func(error) string) (BulkResponse, error) {
	return o.bulk(ctx, req, by, describe, bulkAction{
		skip: func(l Letter, f *LetterFilter) string {
			switch {
			case l.Verdict == Safe, l.Verdict == HandlerChanged && f.explicit():
				return ""
			case l.Verdict == HandlerChanged:
				return l.Why + "; to replay it, select it by sequence number, verdict or failure reason"
			}
			return l.Why
		},
		warn: func(l Letter) string {
			if l.Reason == message.InvalidPayload {
				return l.Why
			}
			return ""
		},
		apply: func(ctx context.Context, l Letter, by execution.Operator) error {
			_, err := o.startReplay(ctx, l.ExecutionID, by, l.version(), ReplayOptions{})
			return err
		},
	})
}

// BulkDiscard discards the selected dead letters.
func (o *Orchestrator) BulkDiscard(ctx context.Context, req BulkRequest, by execution.Operator, describe func(error) string) (BulkResponse, error) {
	return o.bulk(ctx, req, by, describe, bulkAction{
		mustRemove: true,
		skip: func(l Letter, f *LetterFilter) string {
			if l.Status == execution.Running && l.ofCurrentRun() {
				return "the execution is still RUNNING: wait for the reconciler, or cancel it"
			}
			if l.needsCheck && !f.explicit() {
				return "a call may have succeeded: check the downstream, then resolve it, or select it by sequence number, verdict or failure reason"
			}
			return ""
		},
		apply: func(ctx context.Context, l Letter, by execution.Operator) error {
			if l.Status == execution.Failed && l.ofCurrentRun() {
				_, _, err := o.operate(ctx, l.ExecutionID, o.discarding(by, l.version()))
				return err
			}
			// No failed execution can record this discard, so the log does.
			o.Log.LogAttrs(ctx, slog.LevelWarn, "operation", slog.String("operation", "discard"), slog.String("message", l.MessageID),
				slog.Int64("sequence", l.Sequence), slog.String("by", by.Name), slog.String("reason", by.Reason))
			return nil
		},
	})
}

// explicit reports whether the filter names the dead letters or their kind of failure.
func (f *LetterFilter) explicit() bool {
	return f.Verdict != "" || f.Reason != "" || f.Sequences != nil
}

func (l Letter) version() Precondition {
	return func(etag execution.ETag) bool { return etag == l.ETag }
}

func (l Letter) ofCurrentRun() bool { return l.Run == l.CurrentRun && l.Verdict != PayloadConflict }

// bulk applies an action. describe turns the error for one dead letter into the detail of its result.
func (o *Orchestrator) bulk(ctx context.Context, req BulkRequest, by execution.Operator, describe func(error) string, action bulkAction) (BulkResponse, error) {
	letters, next, err := o.SelectLetters(ctx, *req.Filter, req.From, cmp.Or(req.Limit, MaxBulk))
	if err == nil && next > 0 && req.Filter.Until.IsZero() {
		// Later pages must not pick up tasks that this one replays and that fail again.
		req.Filter.Until = time.Now().UTC()
	}
	if err != nil {
		return BulkResponse{}, err
	}
	response := BulkResponse{DryRun: req.DryRun, Results: make([]BulkResult, len(letters))}
	_ = inParallel(len(letters), readConcurrency, func(i int) error { // errors are results
		l := letters[i]
		result := BulkResult{Sequence: l.Sequence, ExecutionID: l.ExecutionID, Type: l.Type, Verdict: l.Verdict, Result: BulkDone}
		if action.warn != nil {
			result.Detail = action.warn(l)
		}
		if why := action.skip(l, req.Filter); why != "" {
			result.Result, result.Detail = BulkSkipped, why
		} else if !req.DryRun {
			if err := action.apply(ctx, l, by); err != nil {
				result.Result, result.Detail = BulkFailed, describe(err)
			}
		}
		response.Results[i] = result
		return nil
	})
	if !req.DryRun {
		o.removeDone(ctx, response.Results, action.mustRemove)
	}
	counts := map[string]int{}
	for _, result := range response.Results {
		counts[result.Result]++
	}
	response.Done, response.Skipped, response.Failed = counts[BulkDone], counts[BulkSkipped], counts[BulkFailed]
	if next > 0 {
		req.From, response.Next = next, &req
	}
	return response, nil
}

// removeDone removes the dead letters that were acted on, and notes any that stay.
func (o *Orchestrator) removeDone(ctx context.Context, results []BulkResult, mustRemove bool) {
	done := map[int64]*BulkResult{}
	for i, result := range results {
		if result.Result == BulkDone {
			done[result.Sequence] = &results[i]
		}
	}
	if len(done) == 0 {
		return
	}
	r, err := o.removeLetters(ctx, func(d DeadLetter) bool { return done[d.Sequence] != nil })
	if err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "dead letters removed", slog.Int("removed", r.removed), slog.Any("err", err))
	}
	for sequence, result := range done {
		if r.gone(sequence) {
			continue
		}
		result.Detail = fmt.Sprintf("the message is still in the queue, because it is locked, is not among the first %d, or Service Bus failed: discard it later", removalReach)
		if mustRemove {
			result.Result = BulkFailed
		}
	}
}
