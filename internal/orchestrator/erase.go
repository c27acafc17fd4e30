package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// EraseTimeout limits one call of Erase.
const EraseTimeout = 2 * time.Minute

// Erase removes the data of a finished or failed execution and of its children, and their messages (claim/C35). It
// cancels a failed execution first, if match accepts its version and it is not half done. A repeat finishes an interrupted erase.
func (o *Orchestrator) Erase(ctx context.Context, id string, by execution.Operator, match Precondition) (_ execution.Stored, warnings []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, EraseTimeout)
	defer cancel()
	stored, err := o.Store.LoadPrimary(ctx, id)
	if err != nil {
		return stored, nil, err
	}
	x := erasing{o, claim.Erasure{By: by.Name, Reason: by.Reason, At: time.Now().UTC()}}
	var children []execution.Execution
	if e := stored.Execution; len(e.Children) > 0 {
		stored, children, err = x.parent(ctx, id, match)
	} else if e.ParentID != "" {
		stored, err = x.child(ctx, e, match)
	} else {
		stored, err = x.task(ctx, id, match)
	}
	if err != nil {
		return stored, nil, err
	}
	o.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", "erase"), slog.String("task", id), slog.String("type", stored.Execution.Type),
		slog.String("by", by.Name), slog.String("reason", by.Reason))
	warnings, err = o.purge(ctx, append(children, stored.Execution))
	return stored, warnings, err
}

var errHalfDone = fmt.Errorf("%w: finish it, or undo its steps and cancel it first, with its ETag in If-Match as taskctl cancel does", claim.ErrHalfDone)

// erasing is one call of Erase.
type erasing struct {
	*Orchestrator
	record claim.Erasure
}

// stop rejects a running or half-done execution, and cancels any other failed one.
func (x erasing) stop(ctx context.Context, id string, match Precondition) (execution.Stored, error) {
	by := execution.Operator{Name: x.record.By, Reason: x.record.Reason}
	rule := func(e execution.Execution, by execution.Operator, now time.Time) (execution.Change, execution.Decision, error) {
		halfDone, c, err := x.halfDone(ctx, e)
		if halfDone = halfDone && !c.FailedAfterTries(); halfDone && err == nil {
			var cancelled bool
			cancelled, err = x.barredByCancel(ctx, e, c)
			halfDone = !cancelled
		}
		if err != nil || halfDone {
			return refuse(err, errHalfDone)
		}
		return execution.StopForErase(e, by, now)
	}
	stored, _, err := x.operate(ctx, id, x.plainOperation("erase", rule, by, match))
	if err != nil {
		return stored, err
	}
	return stored, x.finishCancel(ctx, stored)
}

// finishCancel records a cancel in the claims. After notAfter it creates none: the task's claim may have expired, and
// a new one would report that the task had no effect.
func (x erasing) finishCancel(ctx context.Context, s execution.Stored) error {
	if s.Execution.Status != execution.Cancelled || s.Execution.Erasure != nil {
		return nil
	}
	if StoreTime(s).After(s.Execution.NotAfter) {
		if c, err := x.ReadClaim(ctx, s.Execution.ID); c == nil {
			return err
		}
	}
	return x.stopWork(ctx, s.Execution)
}

// task erases the claim of an execution, and then the execution.
func (x erasing) task(ctx context.Context, id string, match Precondition) (none execution.Stored, _ error) {
	if _, err := x.stop(ctx, id, match); err != nil {
		return none, err
	}
	c, err := x.Claims.Erase(ctx, id, x.record)
	if errors.Is(err, claim.ErrUnfinished) {
		return none, tasks.Refused.Errorf("cannot erase execution %q yet: a worker still holds its task: repeat the erase when its call has ended or its lease has expired", id)
	} else if errors.Is(err, claim.ErrHalfDone) {
		return none, tasks.Refused.Errorf("cannot erase execution %q: its claim is that of another run or task, and %v: resolve that task first", id, claim.ErrHalfDone)
	} else if ignoreNotFound(err) != nil {
		return none, err
	}
	return x.rewrite(ctx, id, func(e execution.Execution) execution.Execution {
		// Record a completion after a cancel now. Its event may be late, and every release then ignores it.
		if c.Status == claim.StatusCompleted {
			if change, d := execution.Next(e, completedBy(c), x.record.At); d.Writes() {
				e = e.With(change)
			}
		}
		return e.Erased(execution.Erasure(x.record))
	})
}

// parent erases a fan-out, and also returns its children.
func (x erasing) parent(ctx context.Context, id string, match Precondition) (execution.Stored, []execution.Execution, error) {
	stored, err := x.stop(ctx, id, match)
	if err != nil {
		return stored, nil, err
	}
	children := make([]execution.Execution, len(stored.Execution.Children))
	err = concurrency.ForEach(len(children), readConcurrency, func(i int) error {
		childID := stored.Execution.Children[i].ExecutionID
		child, err := x.Store.LoadLatest(ctx, childID)
		if errors.Is(err, message.ErrNotFound) { // it has expired, but a dead letter never does
			children[i].ExecutionID = childID
			return nil
		} else if err != nil || child.Execution.ParentID != id {
			return err
		}
		child, err = x.task(ctx, childID, nil)
		children[i] = child.Execution
		return err
	})
	if err != nil {
		return stored, nil, err
	}
	stored, err = x.rewrite(ctx, id, func(e execution.Execution) execution.Execution {
		for _, child := range children {
			e = e.WithErasedChild(child)
		}
		return e.Erased(execution.Erasure(x.record))
	})
	return stored, children, err
}

// child erases one task of a fan-out, and its parent's copy of its data. The parent must have finished, because the
// results of running children are written without its ETag.
func (x erasing) child(ctx context.Context, e execution.Execution, match Precondition) (none execution.Stored, _ error) {
	parent, err := x.Store.LoadPrimary(ctx, e.ParentID)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return x.task(ctx, e.ID, match)
	case err != nil:
		return none, err
	case parent.Execution.Status == execution.Running:
		return none, tasks.Refused.Errorf("cannot erase execution %q: its parent %q is RUNNING: cancel that first, or wait until it has finished", e.ID, e.ParentID)
	}
	if err := x.finishCancel(ctx, parent); err != nil {
		return none, err
	}
	stored, err := x.task(ctx, e.ID, match)
	if err == nil {
		err = x.joinChild(ctx, stored.Execution)
	}
	if err == nil {
		_, err = x.rewrite(ctx, e.ParentID, func(p execution.Execution) execution.Execution { return p.WithErasedChild(stored.Execution) })
	}
	return stored, err
}

func (x erasing) rewrite(ctx context.Context, id string, without func(execution.Execution) execution.Execution) (stored execution.Stored, err error) {
	for range maxConflicts {
		if stored, err = x.Store.Erase(ctx, id, without); !errors.Is(err, message.ErrConflict) && !errors.Is(err, message.ErrUnknown) {
			break
		}
	}
	return stored, err
}

// purge removes the tasks and events of erased executions from Service Bus.
func (o *Orchestrator) purge(ctx context.Context, erased []execution.Execution) (warnings []string, _ error) {
	p := deadletter.Purge{Bus: o.Timers, Bookmarks: o.Bookmarks, Sweeps: &o.sweeps, Owns: func(d delivery.Dead) (bool, error) {
		id := d.CorrelationID
		if task, err := message.ParseTask(d.Body); err == nil {
			id = task.ExecutionID
		}
		return id != "" && slices.ContainsFunc(erased, func(e execution.Execution) bool { return e.ExecutionID == id }), nil
	}}
	for _, e := range erased {
		p.Scope = append(p.Scope, e.ExecutionID)
	}
	task := slog.Group("", "task", erased[len(erased)-1].ID, "type", erased[len(erased)-1].Type)
	p.OnProgress = func(peeked int) {
		o.Log.LogAttrs(ctx, slog.LevelInfo, "searching for the messages of an erased task", task, slog.Int("peeked", peeked))
	}
	p.Queues = []deadletter.PurgedQueue{{Entity: o.Queue, Queue: serialisedQueue{o.DeadLetters, o}}}
	if o.Timers != nil {
		p.Entities = []string{o.Queue}
	}
	if o.Events != "" {
		p.Entities, p.Queues = append(p.Entities, o.Events), append(p.Queues, deadletter.PurgedQueue{Entity: o.Events, Queue: o.DeadEvents})
	}
	done, err := p.Run(ctx)
	if err == nil {
		return done.Warnings, nil
	}
	o.Log.LogAttrs(ctx, slog.LevelWarn, "messages of an erased task may remain", task, slog.Any("err", err))
	cause := "the orchestrator's log names the cause"
	if errors.Is(err, deadletter.ErrStillQueued) {
		cause = deadletter.ErrStillQueued.Error()
	} else if e, ok := errors.AsType[deadletter.UnfinishedError](err); ok {
		cause = fmt.Sprintf("the time ran out after peeking at %d messages, and a repeat continues", e.Peeked)
	}
	return nil, tasks.Incomplete.New("the data in Cosmos DB is erased, but messages may remain in Service Bus (" + cause + "): repeat the erase")
}

// serialisedQueue makes a removal from the task queue's dead letters wait for the orchestrator's other removals.
type serialisedQueue struct {
	deadletter.Queue
	o *Orchestrator
}

func (q serialisedQueue) Remove(ctx context.Context, refs []delivery.Ref) ([]delivery.Ref, error) {
	return q.o.removeDeadLetters(ctx, refs)
}
