package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// A Precondition reports whether a command may change this version of an execution. nil
// accepts any version.
type Precondition func(execution.ETag) bool

// A decider computes a change to an execution without I/O, as the functions of package execution do.
type decider func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error)

// operation is one operator command. Its "next" function decides on a change to the stored execution, and its
// "apply" function writes that change.
type operation struct {
	name   string
	match  Precondition
	dryRun bool // decide, but write nothing
	next   decider
	apply  func(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error)
}

// operate reads the execution, decides on a change, and writes it conditionally on the ETag. After a conflict or a lost
// response it starts again. If the write was applied and only its response was lost, the next pass finds nothing to
// change. The result "done" reports whether this call wrote.
func (o *Orchestrator) operate(ctx context.Context, id string, op operation) (current execution.Stored, done bool, err error) {
	err = o.confirmRejection(func(load loader) error {
		current, done, err = o.operateOn(ctx, load, id, op)
		return err
	})
	return current, done, err
}

// A loader reads an execution.
type loader func(ctx context.Context, id string) (execution.Stored, error)

// confirmRejection runs a command. If the command is rejected because of the execution's state or ETag, it runs the
// command again with a read from the primary replica. The first run may have read a lagging replica, and no conditional
// write has checked that read.
func (o *Orchestrator) confirmRejection(command func(loader) error) error {
	err := command(o.Store.LoadLatest)
	if r, _ := errors.AsType[tasks.Error](err); r.Kind == tasks.Refused || r.Kind == tasks.Changed {
		return command(o.Store.LoadPrimary)
	}
	return err
}

func (o *Orchestrator) operateOn(ctx context.Context, load loader, id string, op operation) (current execution.Stored, done bool, err error) {
	for range maxConflicts {
		current, err = load(ctx, id)
		if err != nil {
			return current, false, err
		}
		change, decision, err := op.next(current.Execution, StoreTime(current))
		if decision == execution.NoOp {
			return current, false, nil // a repeated request succeeds, even though its ETag is now outdated
		}
		if op.match != nil && !op.match(current.ETag) && !op.match(current.Version()) {
			return current, false, tasks.Changed.New("the execution has changed: it is " + string(current.Execution.Status) + " now; get it again and use its new ETag")
		}
		if decision == execution.Refusal {
			return current, false, wire.FixOf(err).For(tasks.Refused.Errorf("cannot %s execution %q: %v", op.name, id, err))
		}
		if err != nil || op.dryRun {
			return current, false, err
		}
		stampLocally(&change)
		etag, err := op.apply(ctx, current, &change)
		if err == nil {
			o.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", op.name), slog.String("task", id), slog.String("type", current.Execution.Type),
				slog.String("by", change.Note.By), slog.String("reason", change.Note.Detail))
			o.wake(id)
			return execution.Stored{Execution: current.Execution.With(change), ETag: etag, At: current.At}, true, nil
		}
		if !needsRead(err) && !errors.Is(err, message.ErrExists) {
			return current, false, fmt.Errorf("%s %s: %w", op.name, id, err)
		}
	}
	return current, false, fmt.Errorf("%s %s: gave up after %d write conflicts: %w", op.name, id, maxConflicts, message.ErrTransient)
}

// stampLocally sets the times in an operator's change from this process's clock, which also dates the other history
// entries. The change was computed with the Cosmos DB clock, which has only whole seconds.
//
// This cannot shorten the delay before a replay. That delay counts from the EndedAt of a failure, and an operator's
// change never marks an execution as failed.
func stampLocally(change *execution.Change) {
	change.Note.At = time.Now().UTC()
	if !change.EndedAt.IsZero() {
		change.EndedAt = change.Note.At
	}
}

// change writes a change to the execution if its ETag still matches. It serves the operator commands that send no
// task: cancel and discard.
func (o *Orchestrator) change(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
	return o.Store.Change(ctx, current.Execution.ExecutionID, *change, current.ETag)
}

// operatorRule decides on an operator's command from the execution alone, as execution.Cancel does.
type operatorRule func(current execution.Execution, by execution.Operator, now time.Time) (execution.Change, execution.Decision, error)

// plainOperation returns the operation that decides by rule, and writes only the execution.
func (o *Orchestrator) plainOperation(name string, rule operatorRule, by execution.Operator, match Precondition) operation {
	return operation{
		name: name, match: match, apply: o.change,
		next: func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
			return rule(current, by, now)
		},
	}
}

// Discard dismisses the dead letters of a failed execution. The claim is not touched.
func (o *Orchestrator) Discard(ctx context.Context, id string, by execution.Operator, match Precondition) (execution.Stored, error) {
	stored, _, err := o.operate(ctx, id, o.plainOperation("discard", execution.Discard, by, match))
	if err == nil {
		o.clearing.add(stored.Execution)
	}
	return stored, err
}

// StoreTime returns the time at which s was read, by the Cosmos DB clock, or the local time if s.At is not set.
func StoreTime(s execution.Stored) time.Time {
	if s.At.IsZero() {
		return time.Now().UTC()
	}
	return s.At.UTC()
}

// BrokerError marks a failure of Service Bus. Unmarked failures are those of Cosmos DB.
type BrokerError struct{ error }

func (e BrokerError) Unwrap() error { return e.error }
