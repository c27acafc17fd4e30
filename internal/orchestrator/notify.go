package orchestrator

import (
	"context"
	"fmt"
	"log/slog"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// Notify publishes every final state at least once (O5). Call it after setting Store and
// before the orchestrator is used.
func (o *Orchestrator) Notify(publish func(context.Context, message.Message) error) {
	o.publish = publish
	o.Store = notifyingStore{o.Store, o}
}

// notifyingStore adds a notice to every write that reaches a final state.
type notifyingStore struct {
	execution.Store
	o *Orchestrator
}

func (s notifyingStore) Change(ctx context.Context, id string, change execution.Change, unchanged execution.ETag) (execution.ETag, error) {
	if !change.Finishes() {
		return s.Store.Change(ctx, id, change, unchanged)
	}
	entry := noticeFor(id, change)
	etag, err := s.Reopen(ctx, id, change, entry, unchanged)
	if err != nil {
		return "", err
	}
	if stored, err := s.LoadState(ctx, id); err == nil { // otherwise the relay publishes it
		s.o.tryNotice(ctx, stored.Execution, entry)
	}
	return etag, nil
}

// Create covers a child execution that is cancelled before it starts.
func (s notifyingStore) Create(ctx context.Context, e execution.Execution, entries ...execution.Entry) (execution.ETag, error) {
	if e.Status == execution.Running {
		return s.Store.Create(ctx, e, entries...)
	}
	entry := execution.NoticeEntry(e.ExecutionID, e.Run, execution.Notice{Status: e.Status, EndedAt: e.EndedAt})
	etag, err := s.Store.Create(ctx, e, append(entries, entry)...)
	if err == nil {
		s.o.tryNotice(ctx, e, entry)
	}
	return etag, err
}

func noticeFor(id string, c execution.Change) execution.Entry {
	return execution.NoticeEntry(id, c.Note.Run, execution.Notice{Status: c.Status, EndedAt: c.EndedAt, Result: c.Result, Failure: c.Failure})
}

// tryNotice publishes a notice now, or leaves it to the relay.
func (o *Orchestrator) tryNotice(ctx context.Context, e execution.Execution, entry execution.Entry) {
	if err := o.publishNotice(ctx, e, entry); err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "notification failed; the outbox relay will retry", slog.String("task", e.ExecutionID), slog.Any("err", err))
	}
}

// relayNotice finishes what an interrupted transition left undone.
func (o *Orchestrator) relayNotice(ctx context.Context, e execution.Execution, entry execution.Entry) error {
	if entry.Notice.Status == execution.Cancelled {
		if e.Status != execution.Cancelled {
			return fmt.Errorf("finish cancelling %s: %w: read a stale version", e.ExecutionID, message.ErrTransient)
		}
		if err := o.stopWork(ctx, e); err != nil {
			return err
		}
	}
	return o.publishNotice(ctx, e, entry)
}

// publishNotice publishes the notice, if notifications are on, and then deletes it.
func (o *Orchestrator) publishNotice(ctx context.Context, e execution.Execution, entry execution.Entry) error {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	if o.publish != nil {
		m, err := notification(e, entry).Message(entry.MessageID)
		if err == nil {
			err = o.toBroker(ctx, func(ctx context.Context) error { return o.publish(ctx, m) })
		}
		if err != nil {
			return fmt.Errorf("publish notification %s: %w", entry.MessageID, err)
		}
	}
	return o.Store.Sent(ctx, entry)
}

func notification(e execution.Execution, entry execution.Entry) message.Finished {
	n := entry.Notice
	f := message.Finished{
		ExecutionID: e.ExecutionID, Type: e.Type, Orchestration: e.Orchestration,
		Status: string(n.Status), Run: entry.Run, EndedAt: n.EndedAt,
	}
	if len(e.Tasks) > 0 {
		f.Run = e.Run // the entry may have the run of the child that finished last
	}
	if n.Result != nil {
		f.ResultRef = n.Result.Ref
	}
	if n.Failure != nil {
		f.Reason = n.Failure.Reason
	}
	return f
}
