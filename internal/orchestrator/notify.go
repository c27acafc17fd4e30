package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

const (
	maxQueuedNotices  = 4096 // further notifications stay in the outbox until the relay sends them
	noticeConcurrency = 128
)

// Notify turns on notifications: while Relay runs, every final state of an execution is published at least
// once (orchestrator/O5). Call it after setting Store and before the orchestrator is used.
func (o *Orchestrator) Notify(publish func(context.Context, message.Message) error) {
	o.publish, o.notices = publish, make(chan queuedNotice, maxQueuedNotices)
	o.Store = notifyingStore{o.Store, o}
}

// notifyingStore adds a notification's outbox entry to every write that gives an execution a final state.
type notifyingStore struct {
	execution.Store
	o *Orchestrator
}

func (s notifyingStore) Change(ctx context.Context, id string, change execution.Change, unchanged execution.ETag) (execution.ETag, error) {
	if !change.Finishes() {
		return s.Store.Change(ctx, id, change, unchanged)
	}
	entry := change.NoticeEntry(id)
	etag, err := s.Reopen(ctx, id, change, entry, unchanged)
	if err == nil {
		s.o.queueNotice(ctx, entry, nil)
	}
	return etag, err
}

// Create adds the notification for a child that is created as CANCELLED, because it was cancelled before it started.
func (s notifyingStore) Create(ctx context.Context, e execution.Execution, entries ...execution.Entry) (execution.ETag, error) {
	if e.Status == execution.Running {
		return s.Store.Create(ctx, e, entries...)
	}
	entry := execution.NoticeEntry(e.ExecutionID, e.Run, execution.Notice{Status: e.Status, EndedAt: e.EndedAt})
	etag, err := s.Store.Create(ctx, e, append(entries, entry)...)
	if err == nil {
		s.o.queueNotice(ctx, entry, subjectOf(e))
	}
	return etag, err
}

// noticeSubject holds the fields of an execution that its notification needs.
type noticeSubject struct {
	taskType, parent string
	run              int
}

func subjectOf(e execution.Execution) *noticeSubject {
	return &noticeSubject{taskType: e.Type, parent: e.ParentID, run: e.Run}
}

// queuedNotice is a notification in the outbox that is published at once, without waiting for the relay's next poll.
type queuedNotice struct {
	entry       execution.Entry
	subject     *noticeSubject // the task's type, parent and run; if nil, they are read from the stored execution
	traceparent string
	at          time.Time
}

// queueNotice queues a notification for publishing, and never blocks (O8). The notification is also in the
// outbox, so it is not lost if the channel is full or the process exits.
func (o *Orchestrator) queueNotice(ctx context.Context, entry execution.Entry, subject *noticeSubject) {
	select {
	case o.notices <- queuedNotice{entry, subject, observe.Traceparent(ctx), time.Now()}:
	default:
	}
}

// publishQueued publishes the queued notifications of finished executions until ctx is cancelled.
func (o *Orchestrator) publishQueued(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(noticeConcurrency)
	for ctx.Err() == nil {
		select {
		case n := <-o.notices:
			group.Go(func() error { o.tryNotice(observe.WithTraceparent(ctx, n.traceparent), n); return nil })
		case <-ctx.Done():
		}
	}
	_ = group.Wait() // tryNotice returns no error
}

// tryNotice publishes an execution's notification now. If that fails, or the notification is older than RelayAge,
// it is left to the outbox relay.
func (o *Orchestrator) tryNotice(ctx context.Context, n queuedNotice) {
	if ctx.Err() != nil || time.Since(n.at) >= o.RelayAge {
		return
	}
	var err error
	if n.subject == nil {
		var stored execution.Stored
		stored, err = o.Store.LoadState(ctx, n.entry.ExecutionID)
		n.subject = subjectOf(stored.Execution)
	}
	if err == nil {
		err = o.publishNotice(ctx, n.entry, n.subject)
	}
	if err != nil && ctx.Err() == nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "notification failed; the outbox relay will retry", slog.String("task", n.entry.ExecutionID), slog.String("type", n.subject.taskType), slog.Any("err", err))
	}
}

// relayNotice publishes an outbox entry that announces the end of an execution. If the entry is for an unfinished
// cancel (LaneCancels), relayNotice first records the cancel in the claims. It then makes the entry an ordinary
// notification (LaneNotifications), which is published later.
func (o *Orchestrator) relayNotice(ctx context.Context, e execution.Execution, entry execution.Entry) error {
	if entry.Lane() != execution.LaneCancels {
		return o.publishNotice(ctx, entry, subjectOf(e))
	}
	if e.Status != execution.Cancelled {
		return fmt.Errorf("finish cancelling %s: %w: read a stale version", e.ExecutionID, message.ErrTransient)
	}
	if err := o.stopWork(ctx, e); err != nil {
		return err
	}
	if o.publish == nil {
		return o.Store.DeleteEntry(ctx, entry)
	}
	err := o.Store.MarkStopped(ctx, entry)
	if errors.Is(err, message.ErrNotFound) {
		return nil // the notification was published in the meantime
	}
	if err == nil {
		o.queueNotice(ctx, entry, subjectOf(e))
	}
	return err
}

// publishNotice publishes the notification that an outbox entry describes, if notifications are enabled. It then
// deletes the entry.
func (o *Orchestrator) publishNotice(ctx context.Context, entry execution.Entry, subject *noticeSubject) error {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	if o.publish != nil {
		m, err := notification(entry, subject)
		if err == nil {
			err = o.publish(ctx, m)
		}
		if err != nil {
			return fmt.Errorf("publish notification %s: %w", entry.MessageID, err)
		}
	}
	return o.Store.DeleteEntry(ctx, entry)
}

var finishedTypes = map[execution.Status]string{
	execution.Completed: "ExecutionCompleted", execution.Failed: "ExecutionFailed", execution.Cancelled: "ExecutionCancelled",
}

// notification builds the CloudEvent that announces an execution's final state, from the outbox entry's Notice.
func notification(entry execution.Entry, subject *noticeSubject) (message.Message, error) {
	n := entry.Notice
	f := wire.Finished{
		ExecutionID: entry.ExecutionID, Type: subject.taskType, OrchestrationID: subject.parent,
		Status: n.Status, Run: entry.Run, EndedAt: n.EndedAt,
	}
	if f.Type == execution.TypeOrchestration {
		// Report at most the parent's own run. An older orchestrator stored the last child's run in a parent's entry,
		// and that number may be higher.
		f.Run = min(f.Run, subject.run)
	}
	if n.Result != nil {
		f.ResultRef = n.Result.Ref
	}
	if n.Failure != nil {
		f.Reason = n.Failure.Reason
	}
	return message.SealEvent(entry.MessageID, "/oneeffect/orchestrator", finishedTypes[f.Status], f.ExecutionID, f.EndedAt, f)
}
