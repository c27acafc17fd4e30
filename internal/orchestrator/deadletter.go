package orchestrator

import (
	"context"
	"errors"
	"log/slog"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// DeadLetterSource connects package deadletter to the task queue and its executions.
func (o *Orchestrator) DeadLetterSource() deadletter.Source { return taskSource{o.DeadLetters, o} }

type taskSource struct {
	deadletter.Queue
	o *Orchestrator
}

func (s taskSource) Browse(ctx context.Context, from int64, limit int) ([]delivery.Dead, error) {
	page, err := s.Queue.Browse(ctx, from, limit)
	if err != nil {
		return nil, BrokerError{err}
	}
	return page, nil
}

func (s taskSource) Find(ctx context.Context, id string) (deadletter.Record, error) {
	stored, err := s.o.Store.LoadState(ctx, id)
	missing := errors.Is(err, message.ErrNotFound)
	if err != nil && !missing {
		return deadletter.Record{}, err
	}
	c, err := s.o.ReadClaim(ctx, id)
	if err != nil || missing {
		return deadletter.Record{Claim: c}, err
	}
	r, err := s.o.ReplayRecord(ctx, stored.Execution, c, StoreTime(stored))
	r.ETag = stored.ETag
	return r, err
}

func (s taskSource) Replay(ctx context.Context, t deadletter.Task, by execution.Operator, options deadletter.ReplayOptions) error {
	if err := s.o.pace(ctx, 1); err != nil {
		return err
	}
	_, err := s.o.startReplay(ctx, t.ExecutionID, by, judgedVersion(t), ReplayOptions{IfNotFound: options.IfNotFound, SameDownstream: options.SameDownstream})
	return err
}

func (s taskSource) Dismiss(ctx context.Context, t deadletter.Task, by execution.Operator) error {
	if t.Status == string(execution.Failed) && t.OfCurrentRun() {
		_, _, err := s.o.operate(ctx, t.ExecutionID, s.o.plainOperation("discard", execution.Discard, by, judgedVersion(t)))
		return err
	}
	// The dead letter has no failed execution whose history could record the discard, so log it.
	s.o.Log.LogAttrs(ctx, slog.LevelWarn, "operation", slog.String("operation", "discard"), slog.String("task", t.ExecutionID), slog.String("type", t.Type),
		slog.String("message", t.MessageID), slog.Int64("sequence", t.Sequence), slog.String("by", by.Name), slog.String("reason", by.Reason))
	return nil
}

func (s taskSource) RemoveAll(ctx context.Context, refs []delivery.Ref) ([]delivery.Ref, error) {
	left, err := s.o.removeDeadLetters(ctx, refs)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && s.o.clearing.inherit(left) {
		return left, deadletter.ErrRemovalContinues
	}
	if err != nil {
		s.o.Log.LogAttrs(ctx, slog.LevelWarn, "dead letters removed", slog.Int("removed", len(refs)-len(left)), slog.Any("err", err))
	}
	return left, err
}

func judgedVersion(t deadletter.Task) Precondition {
	return func(etag execution.ETag) bool { return string(etag) == t.ETag }
}
