package orchestrator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// Most tasks finish within seconds. For those, an outbox entry would be created and deleted
// for nothing, so Submit marks the execution itself as unsent (O9). A mark ends in one of
// three ways:
//
//	the task finishes          the write that finishes the execution also ends the mark, at no extra cost
//	it was sent, and waits     the sender clears the mark before a relay would send the task again
//	it may not have been sent  the mark is exchanged for an outbox entry

// markLookBack is how far a search for executions marked as unsent overlaps the previous search, to allow for clock
// skew and replica lag. If a task is still missed, the reconciler resends it (E5).
const markLookBack = time.Minute

// markLife is how long the process that sent a task waits before it clears the execution's unsent mark. The
// process must clear the mark within RelayAge, or a relay sends the task again.
func (o *Orchestrator) markLife() time.Duration { return o.RelayAge / 3 }

// reserveMark reports whether e may be marked as unsent instead of getting an outbox entry. An outbox entry is
// cheaper if the task is sure to wait, because it is scheduled for later or sends are failing.
func (o *Orchestrator) reserveMark(e execution.Execution) bool {
	return len(e.Children) == 0 && e.RunAt.IsZero() && !o.sendFailing.Load() &&
		o.marks.reserve(e.ExecutionID, time.Now().Add(o.markLife()))
}

// submitMarked stores an execution that is marked as unsent, and sends its task.
func (o *Orchestrator) submitMarked(ctx context.Context, e execution.Execution, entry execution.Entry) (execution.ETag, error) {
	etag, err := o.Store.CreateMarked(ctx, e)
	if err != nil {
		o.marks.forget(e.ExecutionID)
		return "", err
	}
	mark := execution.Mark{ExecutionID: e.ExecutionID, Run: e.Run, ETag: etag}
	if err := o.sendMarked(ctx, e, entry, etag); err != nil {
		o.marks.forget(e.ExecutionID)
		o.logUndispatched(ctx, e, errors.Join(err, o.clearMarkNow(ctx, mark, entry)))
	} else if overdue := o.marks.sent(mark); overdue {
		o.logUncleared(ctx, o.clearMarkNow(ctx, mark))
	}
	return etag, nil
}

func (o *Orchestrator) sendMarked(ctx context.Context, e execution.Execution, entry execution.Entry, etag execution.ETag) error {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	m, err := taskFor(e, entry, etag)
	if err == nil {
		err = o.sendTask(ctx, e, m)
	}
	if err != nil {
		return fmt.Errorf("send task %s: %w", entry.MessageID, err)
	}
	return nil
}

// clearMarkNow removes an execution's "unsent" mark and creates the given outbox entries, even if ctx is
// cancelled.
func (o *Orchestrator) clearMarkNow(ctx context.Context, mark execution.Mark, entries ...execution.Entry) error {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	return o.clearMark(ctx, mark, entries...)
}

// clearMark removes an unsent mark and creates the given outbox entries. It is no error if the mark is already gone.
func (o *Orchestrator) clearMark(ctx context.Context, mark execution.Mark, entries ...execution.Entry) error {
	err := o.Store.ClearMark(ctx, mark, entries...)
	if err != nil && !markEnded(err) {
		return err
	}
	o.marks.endedElsewhere.Store(err != nil)
	o.marks.forget(mark.ExecutionID)
	return nil
}

func markEnded(err error) bool {
	return errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrNotFound)
}

// Finished tells this process that an execution is no longer RUNNING, possibly through another replica. The
// process then need not clear the execution's unsent mark.
func (o *Orchestrator) Finished(id string) { o.marks.forget(id) }

// HasSent reports whether this process has sent the task of an execution that is still marked as unsent.
func (o *Orchestrator) HasSent(id string) bool { return o.marks.hasSent(id) }

// clearMarks runs the loop that clears the unsent marks of tasks that this process has sent. It clears each mark
// after markLife, and all of them once ctx is cancelled. Submit uses marks only while this loop runs.
func (o *Orchestrator) clearMarks(ctx context.Context) {
	o.marks.open()
	for wait := o.markLife(); message.Pause(ctx, wait) == nil; {
		due, next := o.marks.due(time.Now(), o.markLife())
		wait = max(time.Until(next), o.markLife()/10)
		if err := o.clearEach(ctx, due); err != nil {
			o.logUncleared(ctx, err)
			wait = o.markLife() / 2
		}
	}
	o.logUncleared(ctx, o.clearEach(ctx, o.marks.close()))
}

func (o *Orchestrator) clearEach(ctx context.Context, marks []execution.Mark) error {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	return concurrency.ForEach(len(marks), dispatchConcurrency, func(i int) error { return o.clearIfRunning(ctx, marks[i]) })
}

// clearIfRunning clears an execution's unsent mark, unless another replica has already finished the execution.
//
// If the last mark that this process tried to clear was already gone, this execution has probably finished too.
// clearIfRunning then reads it first: a point read is the cheapest request, while a rejected write may need a second
// request (cosmos/K11). Otherwise the task is probably still queued, so it writes without reading.
func (o *Orchestrator) clearIfRunning(ctx context.Context, mark execution.Mark) error {
	if o.marks.endedElsewhere.Load() {
		if stored, err := o.Store.LoadState(ctx, mark.ExecutionID); err == nil && stored.Execution.Status != execution.Running {
			o.marks.forget(mark.ExecutionID)
			return nil
		}
	}
	return o.clearMark(ctx, mark)
}

func (o *Orchestrator) logUncleared(ctx context.Context, err error) {
	if err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "could not record that tasks were sent; the relay may send them again, which repeats no effect", slog.Any("err", err))
	}
}

// sweepMarks sends the tasks that a crash has left marked as unsent, until ctx is cancelled. The first sweep covers
// all RUNNING executions. Later ones cover only those written since the last sweep that found nothing.
func (o *Orchestrator) sweepMarks(ctx context.Context) {
	tick := time.NewTicker(o.RelayPeriod)
	defer tick.Stop()
	var emptyAt time.Time
	for {
		start, most := time.Now(), forever
		if !emptyAt.IsZero() {
			most = start.Sub(emptyAt) + o.RelayAge + markLookBack
		}
		switch found, err := o.sweepMarksOnce(ctx, most); {
		case ctx.Err() != nil:
		case err != nil:
			o.Log.LogAttrs(ctx, slog.LevelWarn, "outbox relay failed", slog.Any("err", err))
		case !found:
			emptyAt = start
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (o *Orchestrator) sweepMarksOnce(ctx context.Context, most time.Duration) (bool, error) {
	var found bool
	var failed error
	for from := execution.Cursor(""); ; {
		marks, next, err := o.Store.Marks(ctx, o.RelayAge, most, from)
		if err != nil {
			return false, err
		}
		err = concurrency.ForEach(len(marks), dispatchConcurrency, func(i int) error { return o.relayMark(ctx, marks[i]) })
		found, failed = found || len(marks) > 0, cmp.Or(failed, err)
		if next == "" {
			return found, failed
		}
		from = next
	}
}

// relayMark replaces an unsent mark with an outbox entry, and sends the task. Only one replica's write succeeds.
// If that replica then crashes, the entry remains for the relay.
func (o *Orchestrator) relayMark(ctx context.Context, mark execution.Mark) error {
	id := mark.ExecutionID
	if o.marks.hasSent(id) {
		return nil // this process has sent the task, and has yet to clear the mark
	}
	entry := execution.OutboxEntry(id, message.TaskMessageID(id, mark.Run), mark.Run)
	if err := o.Store.ClearMark(ctx, mark, entry); markEnded(err) {
		return nil
	} else if err != nil {
		return err
	}
	stored, err := o.Store.Load(ctx, id)
	if err != nil {
		return fmt.Errorf("load %s: %w", id, err)
	}
	return o.relayEntry(ctx, entry, stored)
}
