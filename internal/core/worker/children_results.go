package worker

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"sync/atomic"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// collect reads the results of the finished children, and stores them as the result of their step.
func (f family) collect(ctx context.Context) (*journal.Entry, error) {
	rejected := rejectionFinder{family: f}
	results, size, err := f.readResults(ctx, rejected.read)
	if err != nil {
		return nil, err
	}
	step := f.request.Step
	e := journal.Entry{Name: step.Name, Digest: step.Digest, Children: f.lease.Claim().Children.Ended(results)}
	e.Children.Rejected = rejected.list()
	if err := f.storeResults(ctx, &e, results, size); err != nil {
		return nil, err
	}
	return &e, nil
}

// recollect gives a result to a recorded step whose children's values were too large to store, once the workflow function
// no longer reads them. It returns any other entry unchanged.
func (f family) recollect(ctx context.Context, e journal.Entry) (journal.Entry, error) {
	if f.request.ReadsChildren || e.Large.Problem == "" || !f.atEnd() {
		return e, nil
	}
	var err error
	results := make([]handler.ChildResult, e.Children.Count)
	if e.Children.Cancelled() > 0 { // only their claims show which ones, and why
		results, _, err = f.readResults(ctx, func(ctx context.Context, i int) (*claim.Stored, error) {
			return readNumberedChild(ctx, f.Claims, f.task.ExecutionID, e.Children.Number(i))
		})
	}
	if _, missing := errors.AsType[childError](err); missing {
		return e, nil // the workflow stops again, and an operator can still resolve the step
	} else if err != nil {
		return e, err
	}
	e.Expects = journal.Example{}
	if err := f.storeResults(ctx, &e, results, 0); err != nil {
		return e, err
	}
	f.lease.Stage(func(c *claim.Claim) { c.ReplaceNewest(e) })
	return e, nil
}

// readResults returns how each child has ended, and the size of the values that the workflow function reads. It retains
// no values beyond message.MaxStepResult.
func (f family) readResults(ctx context.Context, read func(ctx context.Context, i int) (*claim.Stored, error)) ([]handler.ChildResult, int, error) {
	results := make([]handler.ChildResult, len(f.request.Children))
	var size atomic.Int64
	err := f.each(ctx, 0, len(f.request.Children), func(ctx context.Context, i int) error {
		child, err := read(ctx, i)
		switch {
		case err != nil:
			return err
		case !child.Claim.Settled():
			return fmt.Errorf("read claim %s: %w: the replica lags", child.Claim.ID, message.ErrTransient)
		case child.Claim.Phase() == claim.PhaseCancelled:
			results[i] = handler.ChildResult{Error: rejectionOf(&child.Claim), Effect: child.Claim.Effect()}
		case f.request.ReadsChildren && size.Add(int64(len(child.Claim.Result.Value))) <= message.MaxStepResult:
			results[i].Value = child.Claim.Result.Value
		}
		return nil
	})
	return results, int(size.Load()), err
}

// storeResults makes what readResults has returned the value of e, or records in e why that is impossible.
func (f family) storeResults(ctx context.Context, e *journal.Entry, results []handler.ChildResult, size int) (err error) {
	var result handler.Result
	if size > message.MaxStepResult {
		result.Problem = message.ResultTooLarge(size)
	} else if result.Value, err = json.Marshal(results); err != nil {
		return err
	}
	stored, err := f.storeResult(ctx, f.request.Step, result)
	e.Value, e.Large, e.Problem = string(stored.Value), stored.Large, stored.Large.Problem
	return err
}

// rejectionOf returns the error that a parent gets for a cancelled child.
func rejectionOf(c *claim.Claim) *handler.Rejection {
	if c.Failure != nil && c.Failure.Rejection != nil {
		return c.Failure.Rejection
	}
	r := &handler.Rejection{Description: "an operator cancelled the child"}
	if c.Failure != nil {
		r.Description += " after it failed as " + c.Failure.Reason
	}
	return r
}
