package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// fanOut begins the parts of an orchestration that was just made. Whatever does not
// begin is left to the relay, since its outbox entry stands (E6).
func (o *Orchestrator) fanOut(ctx context.Context, e execution.Execution, entries []execution.Entry) {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	concurrently(entries, func(entry execution.Entry) {
		if err := o.begin(ctx, e, entry); err != nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, "child execution dispatch failed; the outbox relay will retry", slog.String("task", entry.Child), slog.Any("err", err))
		}
	})
}

// begin makes the execution of one part, sends its task, and then forgets the outbox
// entry, which is the orchestration's: the part has none of its own, so it costs what
// every execution does. One create decides between whoever begins a part and whoever
// cancels it before it began.
func (o *Orchestrator) begin(ctx context.Context, e execution.Execution, entry execution.Entry) error {
	if e.Status != execution.Running {
		if e.Status == execution.Cancelled {
			if err := o.cancelPart(ctx, e, entry.Child, e.CancelledBy()); err != nil {
				return fmt.Errorf("cancel %s: %w", entry.Child, err)
			}
		}
		return o.Store.Sent(ctx, entry)
	}
	part, err := e.Begin(entry.Child, time.Now().UTC())
	if err != nil {
		return err
	}
	ticket, err := o.Store.Create(ctx, part)
	if errors.Is(err, message.ErrExists) {
		return o.begun(ctx, e, entry)
	}
	if err != nil {
		return fmt.Errorf("start child execution %s: %w", entry.Child, err)
	}
	return o.dispatch(ctx, part, entry, ticket)
}

// begun goes on with a part whose id is taken. As long as the entry stands, nobody
// knows that its task was sent (E6); of an execution that is another's, the part has
// failed; and one that was cancelled before it began needs no task.
func (o *Orchestrator) begun(ctx context.Context, e execution.Execution, entry execution.Entry) error {
	stands, err := o.Store.Load(ctx, entry.Child)
	if err != nil {
		return fmt.Errorf("load %s: %w", entry.Child, err)
	}
	switch part := stands.Execution; {
	case part.Orchestration != e.ExecutionID:
		taken := execution.Child{ExecutionID: entry.Child, Status: execution.Failed, Run: 1, Reason: message.IdempotencyKeyReused}
		if err := o.join(ctx, e.ExecutionID, taken); err != nil {
			return err
		}
	case part.Status == execution.Running && part.Run == entry.Run:
		return o.dispatch(ctx, part, entry, stands.ETag)
	}
	return o.Store.Sent(ctx, entry)
}

// joinEvent joins a part whose event was handled. After a transition the event says
// how it ended; after anything else only its execution knows.
func (o *Orchestrator) joinEvent(ctx context.Context, event message.Event, d execution.Decision) error {
	if event.Orchestration() == "" || d == execution.Contradiction {
		return nil
	}
	if d != execution.Transition {
		return o.joinEnded(ctx, event.ExecutionID())
	}
	part := execution.Child{ExecutionID: event.ExecutionID(), Run: event.Run()}
	if c := event.Completed; c != nil {
		part.Status, part.Ref, part.Digest = execution.Completed, c.ResultRef, c.ResultDigest
	} else {
		part.Status, part.Reason = execution.Failed, event.Failed.Reason
	}
	return o.joinUnseen(ctx, event.Orchestration(), part)
}

// joinUnseen joins without looking, which the first end of a part needs not. What
// stands after it is what its answer shows; if it does not fit, look.
func (o *Orchestrator) joinUnseen(ctx context.Context, id string, part execution.Child) error {
	joined, note, ok := execution.Unseen(id, part, time.Now().UTC())
	if !ok {
		return o.join(ctx, id, part)
	}
	stands, err := o.Store.Join(ctx, id, joined, note)
	switch {
	case err == nil:
		return o.conclude(ctx, stands)
	case errors.Is(err, message.ErrConflict), errors.Is(err, message.ErrUnknown), errors.Is(err, message.ErrTransient):
		return o.join(ctx, id, part)
	}
	return err // there is no such orchestration, by the word of a write
}

// conclude gives a parent the status that its children imply.
func (o *Orchestrator) conclude(ctx context.Context, stands execution.Stored) error {
	if stands.ETag == "" {
		return nil // Store.Join saw a child that is still running
	}
	return o.whole(ctx, stands, stands.Execution.ExecutionID, func(e execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
		change, d := execution.Conclude(e, now)
		return change, d, nil
	})
}

// join writes the end of a part into its orchestration, having looked.
func (o *Orchestrator) join(ctx context.Context, id string, part execution.Child) error {
	return o.whole(ctx, execution.Stored{}, id, func(e execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
		return execution.Join(e, part, now)
	})
}

// whole writes what is decided of an orchestration as it stands, on the condition that
// it still does: it is read where that is not known, or not any more.
func (o *Orchestrator) whole(ctx context.Context, stands execution.Stored, id string,
	decide func(execution.Execution, time.Time) (execution.Change, execution.Decision, error),
) error {
	gone := false // by the word of a write, which no lagging replica answers
	for race := range 2 * maxRaces {
		if race > 0 {
			if err := message.Pause(ctx, rand.N(time.Duration(race)*20*time.Millisecond)); err != nil {
				return err
			}
		}
		if stands.ETag == "" {
			var err error
			stands, err = o.Store.LoadState(ctx, id)
			if errors.Is(err, message.ErrNotFound) && !gone {
				err = fmt.Errorf("%w: the execution does not exist or has not replicated yet", message.ErrTransient)
			}
			if err != nil {
				return fmt.Errorf("update parent execution %s: %w", id, err)
			}
		}
		change, d, err := decide(stands.Execution, time.Now().UTC())
		if d == execution.Contradiction {
			// Nothing that a redelivery could mend, and the part itself has ended well.
			o.Log.LogAttrs(ctx, slog.LevelError, "child result rejected by the parent execution", slog.String("execution", id), slog.Any("err", err))
			return nil
		}
		if d == execution.NoOp {
			return nil
		}
		j, grouped := change.Joined, len(stands.Execution.Tasks) > execution.GroupSize
		if j != nil && grouped && stands.Execution.Tasks[j.Index].Unreported() {
			// The parent's ETag does not cover the groups: only Join finds out which child was last.
			note := change.Note
			note.From, note.To = "", ""
			if stands, err = o.Store.Join(ctx, id, *j, note); err == nil {
				return o.conclude(ctx, stands)
			}
		} else if _, err = o.Store.Change(ctx, id, change, stands.ETag); err == nil && grouped && d == execution.Record {
			// A sibling may have finished in its group since the read, without seeing this write.
			if stands, err = o.Store.LoadState(ctx, id); err == nil {
				return o.conclude(ctx, stands)
			}
		}
		if err == nil {
			if change.Finishes() {
				o.Log.LogAttrs(ctx, slog.LevelInfo, "parent execution finished", slog.String("execution", id), slog.String("status", string(change.Status)))
			}
			return nil
		}
		if !lookAgain(err) {
			return fmt.Errorf("update parent execution %s: %w", id, err)
		}
		gone, stands = errors.Is(err, message.ErrNotFound), execution.Stored{}
	}
	return fmt.Errorf("update parent execution %s: gave up after %d write conflicts: %w", id, 2*maxRaces, message.ErrTransient)
}

// rejoin looks after an orchestration that has been running for long: parts that
// never began are begun, ends that were never joined are, and what all parts have
// ended is ended.
func (o *Orchestrator) rejoin(ctx context.Context, stands execution.Stored) error {
	e := stands.Execution
	withPayloads := readOnce(func() (execution.Stored, error) { return o.Store.Load(ctx, e.ExecutionID) })
	errs := []error{o.conclude(ctx, stands)}
	for _, p := range e.Tasks {
		if p.Status == execution.Completed || ctx.Err() != nil {
			continue
		}
		stands, err := o.Store.LoadState(ctx, p.ExecutionID)
		switch {
		case errors.Is(err, message.ErrNotFound) && !p.Unreported():
			continue // it has expired, and must not start again
		case errors.Is(err, message.ErrNotFound):
			parent, err := withPayloads()
			if err == nil {
				err = o.begin(ctx, parent.Execution, execution.ChildEntry(e.ExecutionID, p.ExecutionID))
			}
			errs = append(errs, err)
			continue
		case err != nil:
			errs = append(errs, err)
			continue
		}
		if child := stands.Execution; child.Status != p.Status || child.Run != p.Run {
			errs = append(errs, o.joinPart(ctx, child))
		}
	}
	return errors.Join(errs...)
}

// rejoinFailed looks after a FAILED orchestration whose parts may have recovered.
func (o *Orchestrator) rejoinFailed(ctx context.Context, id string) error {
	stands, err := o.Store.LoadState(ctx, id)
	if errors.Is(err, message.ErrNotFound) {
		return nil
	}
	if err != nil || len(stands.Execution.Tasks) == 0 || stands.Execution.Status != execution.Failed {
		return err
	}
	return o.rejoin(ctx, stands)
}

// joinEnded joins an execution as it stands.
func (o *Orchestrator) joinEnded(ctx context.Context, id string) error {
	stands, err := o.Store.LoadState(ctx, id)
	if err != nil {
		return fmt.Errorf("load %s: %w", id, err)
	}
	return o.joinPart(ctx, stands.Execution)
}

// joinPart records a child in its parent, if it has finished or runs again.
func (o *Orchestrator) joinPart(ctx context.Context, e execution.Execution) error {
	part, changed := e.AsChild()
	if e.Orchestration == "" || !changed {
		return nil
	}
	return o.join(ctx, e.Orchestration, part)
}

// reopenParent records a child's new run in its parent (E9), or cancels the child if the
// parent is cancelled (E8).
func (o *Orchestrator) reopenParent(ctx context.Context, child execution.Execution) (cancelled bool, err error) {
	part, _ := child.AsChild()
	var parent execution.Execution
	err = o.whole(ctx, execution.Stored{}, child.Orchestration, func(e execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
		if parent = e; e.Status == execution.Cancelled {
			return execution.Change{}, execution.NoOp, nil
		}
		return execution.Join(e, part, now)
	})
	if err != nil || parent.Status != execution.Cancelled {
		return false, err
	}
	return true, o.cancelPart(ctx, parent, child.ExecutionID, parent.CancelledBy())
}

// joinNow joins what an operator has ended, which no event will do. What fails is
// left to the reconciler.
func (o *Orchestrator) joinNow(ctx context.Context, e execution.Execution) {
	if err := o.joinPart(ctx, e); err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "parent execution not updated; the reconciler will retry", slog.String("task", e.ExecutionID), slog.Any("err", err))
	}
}
