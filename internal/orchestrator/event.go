package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
)

// Dead-letter reasons of events.
const (
	ResultChanged    = "ResultChanged"    // a second completion has another result, which should be impossible (E2, claim/C2)
	UnknownExecution = "UnknownExecution" // the event's execution does not exist
)

// Handle applies one completion or failure event to its execution. The numbers are the arrows of the README's
// sequence diagram, and continue those of worker.Worker.Handle.
func (o *Orchestrator) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement { // 12: deliver
	event, err := message.ParseEvent(d.Body)
	if err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "message not processed", slog.String("message", d.MessageID), slog.String("reason", message.InvalidMessage), slog.Any("err", err))
		return delivery.Reject(message.InvalidMessage, err.Error())
	}
	// The event carries the ETag that the execution had when its task was sent. If that ETag is still current, one
	// conditional write updates the execution without a read.
	expected := execution.Stored{Execution: execution.Expected(event.Run()), ETag: execution.ETag(event.ExecutionETag())}
	decision, err := o.transition(ctx, event, expected)
	if err == nil {
		o.Finished(event.ExecutionID())
		err = o.joinEvent(ctx, event, decision)
	}
	o.wake(event.ExecutionID())
	o.Counters.event(ctx, event, decision, err)
	o.logEvent(ctx, d, event, decision, err)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return delivery.Reject(UnknownExecution, "no execution has this id; it has expired, was lost in a restore, or belongs to another deployment")
	case err != nil:
		return delivery.Hold(d.Count).WithResult(false, err)
	case decision == execution.Contradiction:
		return delivery.Reject(ResultChanged, "the execution is completed with another result; its state is unchanged")
	}
	return delivery.Done().WithResult(decision.Writes(), nil)
}

// transition applies an event to the given state of the execution, with a write that is conditional on its ETag. If
// there is no ETag, or the write does not succeed, it reads the execution and decides again.
func (o *Orchestrator) transition(ctx context.Context, event message.Event, current execution.Stored) (execution.Decision, error) {
	id, now := event.ExecutionID(), time.Now().UTC()
	// In its first run, the execution may have been marked as unsent. Clearing that mark after the send changes the
	// ETag, which makes the event's ETag outdated. Change.Marked lets the write succeed in that case.
	marked := current.Execution.Run == 1
	var err error
	for range maxConflicts {
		if current.ETag == "" {
			marked = false
			if current, err = o.reload(ctx, id, err); err != nil {
				return 0, fmt.Errorf("load %s: %w", id, err)
			}
		}
		change, decision := execution.Next(current.Execution, event, now)
		if decision.Writes() { // 13: COMPLETED, if the ETag matches
			change.Marked = marked
			_, err = o.Store.Change(ctx, id, change, current.ETag)
		} else { // 14: a duplicate changes nothing; it gets here after its write has failed and it has read the execution
			observe.Link(ctx, current.Execution.TraceParent)
		}
		if err == nil {
			o.seen.record(event, decision, current.Execution.Status, now)
			return decision, nil
		}
		if !needsRead(err) {
			return 0, fmt.Errorf("update execution %s: %w", id, err)
		}
		o.Counters.conflict(ctx, err)
		current = execution.Stored{}
	}
	return 0, fmt.Errorf("update execution %s: gave up after %d write conflicts: %w", id, maxConflicts, message.ErrTransient)
}

// reload reads an execution so that an event can be applied to it. writeErr is the error of the previous write, or nil
// if there was none. A lagging replica may lack the execution, so reload returns message.ErrNotFound only if the
// primary replica has confirmed that it is missing.
func (o *Orchestrator) reload(ctx context.Context, id string, writeErr error) (execution.Stored, error) {
	stored, err := o.Store.LoadState(ctx, id)
	switch {
	case !errors.Is(err, message.ErrNotFound), errors.Is(writeErr, message.ErrNotFound):
		return stored, err
	case writeErr == nil:
		return o.Store.LoadLatest(ctx, id)
	}
	return stored, errNotReplicated
}

func (o *Orchestrator) logEvent(ctx context.Context, d delivery.Delivery, event message.Event, decision execution.Decision, err error) {
	level, attrs := slog.LevelInfo, []slog.Attr{
		slog.String("task", event.ExecutionID()), slog.String("event", event.Type()), slog.Int("delivery", d.Count),
		slog.String("decision", decision.String()), slog.Duration("took", time.Since(d.Received)),
	}
	switch {
	case err != nil:
		level, attrs = slog.LevelWarn, append(attrs, slog.Any("err", err))
	case decision == execution.Contradiction:
		level = slog.LevelError // a completed claim's result must never change (claim/C2)
	}
	o.Log.LogAttrs(ctx, level, "handled", attrs...)
}
