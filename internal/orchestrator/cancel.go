package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Cancel stops a running execution (E8). It succeeds only after every affected claim records the cancel. If it
// is interrupted, the relay finds the cancel's outbox entry and finishes the work.
func (o *Orchestrator) Cancel(ctx context.Context, id string, by execution.Operator, match Precondition) (execution.Stored, error) {
	var notice execution.Entry
	op := o.plainOperation("cancel", execution.Cancel, by, match)
	op.apply = func(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
		notice = change.NoticeEntry(id)
		return o.Store.Reopen(ctx, id, *change, notice, current.ETag)
	}
	stored, written, err := o.operate(ctx, id, op)
	if err != nil {
		return stored, err
	}
	ctx, stop := o.followUp(ctx)
	defer stop()
	if err := o.stopWork(ctx, stored.Execution); err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "cancellation incomplete; the outbox relay will retry", slog.String("task", id), slog.String("type", stored.Execution.Type), slog.Any("err", err))
		return stored, tasks.Incomplete.New("the execution is CANCELLED, but its task may still run because a write to Cosmos DB failed, which may still take effect: repeat the cancel")
	}
	if written && o.publish != nil {
		o.queueNotice(ctx, notice, subjectOf(stored.Execution))
	} else if written {
		_ = o.Store.DeleteEntry(ctx, notice) // if this fails, the relay deletes the entry
	}
	return stored, nil
}

// stopWork records an execution's cancel in its claim, or cancels its children. It is safe to repeat.
func (o *Orchestrator) stopWork(ctx context.Context, e execution.Execution) error {
	if len(e.Children) > 0 {
		return o.cancelChildren(ctx, e, e.Children, e.CancelledBy())
	}
	if err := o.stopClaim(ctx, e); err != nil {
		return err
	}
	o.joinCancelled(ctx, e)
	return nil
}

// stopClaim records the cancel in a task's claim. From then on, no worker starts a call for the task.
func (o *Orchestrator) stopClaim(ctx context.Context, e execution.Execution) error {
	// A task with a RunAt still gets its scheduled message at that time. Retain the cancelled claim for that much
	// longer, so that the worker finds it and drops the message.
	manager := claim.Manager{Store: o.Claims.Store, Process: o.Claims.Process, Timeout: o.Claims.Timeout, Clock: o.Claims.Clock, Policy: o.Claims.Policy}
	manager.Retention += max(e.RunAt.Sub(e.CreatedAt), 0)
	_, err := manager.Cancel(ctx, claimFacts(e))
	return err
}

// cancelChild cancels one child of a cancelled parent.
func (o *Orchestrator) cancelChild(ctx context.Context, parent execution.Execution, id string, by execution.Operator) error {
	return o.cancelChildren(ctx, parent, []execution.Child{{ExecutionID: id}}, by)
}

// cancelChildren records the cancel in all children's claims before it updates their executions, because only a
// claim stops a worker. After an error for one child, it still cancels the others.
func (o *Orchestrator) cancelChildren(ctx context.Context, parent execution.Execution, recorded []execution.Child, by execution.Operator) error {
	children := make([]*execution.Execution, len(recorded))
	stopErr := concurrency.ForEach(len(recorded), dispatchConcurrency, func(i int) (err error) {
		children[i], err = o.stopChild(ctx, parent, recorded[i], by)
		return err
	})
	return errors.Join(stopErr, concurrency.ForEach(len(recorded), readConcurrency, func(i int) error {
		if children[i] == nil {
			return nil
		}
		return o.recordCancel(ctx, *children[i], by)
	}))
}

// stopChild records the cancel in a child execution's claim, and returns the child. It does so for a FAILED child
// too, so that an already accepted replay cannot run it. It returns nil if the child has completed, or if the
// execution with that ID is not a child of parent.
func (o *Orchestrator) stopChild(ctx context.Context, parent execution.Execution, recorded execution.Child, by execution.Operator) (*execution.Execution, error) {
	if recorded.Status == execution.Completed {
		return nil, nil
	}
	child, err := o.loadOrCreateCancelled(ctx, parent, recorded.ExecutionID, by)
	if err != nil || child.ParentID != parent.ExecutionID || child.Status == execution.Completed {
		return nil, err
	}
	if err := o.stopClaim(ctx, child); err != nil {
		return nil, err
	}
	if child.Run < recorded.Run {
		return nil, fmt.Errorf("cancel %s: %w: read a stale version", recorded.ExecutionID, message.ErrTransient)
	}
	return &child, nil
}

// loadOrCreateCancelled returns a child's execution. A child that has not started is
// created as CANCELLED, so that a concurrent fan-out finds it and sends no task.
func (o *Orchestrator) loadOrCreateCancelled(ctx context.Context, parent execution.Execution, id string, by execution.Operator) (execution.Execution, error) {
	for range maxConflicts {
		stored, err := o.Store.LoadLatest(ctx, id)
		if !errors.Is(err, message.ErrNotFound) {
			return stored.Execution, err
		}
		child, err := parent.NewChild(id)
		if err != nil {
			return child, err
		}
		change, _, err := execution.Cancel(child, by, time.Now().UTC())
		if err != nil {
			return child, err
		}
		child = child.With(change)
		if _, err = o.Store.Create(ctx, child); !errors.Is(err, message.ErrExists) && !errors.Is(err, message.ErrUnknown) {
			return child, err
		}
	}
	return execution.Execution{}, fmt.Errorf("cancel %s: gave up after %d write conflicts: %w", id, maxConflicts, message.ErrTransient)
}

// recordCancel cancels the execution of a child whose claim already records the cancel. A child that has
// finished keeps its status.
func (o *Orchestrator) recordCancel(ctx context.Context, child execution.Execution, by execution.Operator) error {
	stored, _, err := o.operate(ctx, child.ExecutionID, o.plainOperation("cancel", execution.Cancel, by, nil))
	if _, finished := errors.AsType[tasks.Error](err); finished {
		return nil
	}
	if err == nil {
		o.joinCancelled(ctx, stored.Execution)
	}
	return err
}

// joinCancelled records a child execution's cancellation in its parent. The write has no ETag condition, so that
// children cancelled together do not conflict.
func (o *Orchestrator) joinCancelled(ctx context.Context, e execution.Execution) {
	if child, ok := e.AsChild(); ok && e.ParentID != "" {
		if err := o.joinWithoutRead(ctx, e.ParentID, child); err != nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, parentNotUpdated, slog.String("task", e.ExecutionID), slog.String("type", e.Type), slog.Any("err", err))
		}
	}
}

// parentCancelled reports whether e is a child of a cancelled parent.
func (o *Orchestrator) parentCancelled(ctx context.Context, e execution.Execution) (bool, error) {
	parent, err := o.parentOf(ctx, e)
	return parent.Status == execution.Cancelled, err
}

// parentOf returns e's parent. The result is zero if e has none, or if the parent has
// expired or not replicated yet.
func (o *Orchestrator) parentOf(ctx context.Context, e execution.Execution) (execution.Execution, error) {
	if e.ParentID == "" {
		return execution.Execution{}, nil
	}
	parent, err := o.Store.LoadState(ctx, e.ParentID)
	return parent.Execution, ignoreNotFound(err)
}
