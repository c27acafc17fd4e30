package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// fanOut starts the children of a new parent. A child that does not start keeps its
// outbox entry, so the relay starts it (E6).
func (o *Orchestrator) fanOut(ctx context.Context, parent execution.Execution, entries []execution.Entry) {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	_ = concurrency.ForEach(len(entries), dispatchConcurrency, func(i int) error {
		if err := o.startChild(ctx, parent, entries[i]); err != nil {
			child, _ := parent.NewChild(entries[i].Child) // if that fails, so has startChild
			o.Log.LogAttrs(ctx, slog.LevelWarn, "child execution dispatch failed; the outbox relay will retry", slog.String("task", entries[i].Child), slog.String("type", child.Type), slog.Any("err", err))
		}
		return nil
	})
}

// startChild creates a child's execution and sends its task. It writes no outbox entry, because the child's entry was
// stored with the parent. A child therefore costs no more than any other execution. A concurrent cancel tries to create
// the child as CANCELLED, and the first create wins.
func (o *Orchestrator) startChild(ctx context.Context, parent execution.Execution, entry execution.Entry) error {
	if parent.Status == execution.Cancelled {
		if err := o.cancelChild(ctx, parent, entry.Child, parent.CancelledBy()); err != nil {
			return fmt.Errorf("cancel %s: %w", entry.Child, err)
		}
	}
	if parent.Status != execution.Running {
		return o.Store.DeleteEntry(ctx, entry)
	}
	child, err := parent.NewChild(entry.Child)
	if err != nil {
		return err
	}
	etag, err := o.Store.Create(ctx, child)
	if errors.Is(err, message.ErrExists) {
		return o.startExistingChild(ctx, parent.ExecutionID, entry)
	}
	if err != nil {
		return fmt.Errorf("start child execution %s: %w", entry.Child, err)
	}
	return o.dispatch(ctx, child, entry, etag)
}

// startExistingChild handles the outbox entry of a child execution whose ID is already in use. If an unrelated
// execution has the ID, it records the child as failed. If the child is running, it sends the task, which may
// never have been sent (E6). Otherwise it only deletes the entry.
func (o *Orchestrator) startExistingChild(ctx context.Context, parentID string, entry execution.Entry) error {
	stored, err := o.Store.Load(ctx, entry.Child)
	if err != nil {
		return fmt.Errorf("load %s: %w", entry.Child, err)
	}
	switch child := stored.Execution; {
	case child.ParentID != parentID:
		failed := execution.Child{ExecutionID: entry.Child, Status: execution.Failed, Run: 1, Reason: message.IdempotencyKeyReused}
		if err := o.join(ctx, parentID, failed); err != nil {
			return err
		}
	case child.Status == execution.Running && child.Run == entry.Run:
		return o.dispatch(ctx, child, entry, stored.ETag)
	}
	return o.Store.DeleteEntry(ctx, entry)
}
