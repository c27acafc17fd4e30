package deadletter

import (
	"context"

	"oneeffect/internal/concurrency"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// Limits of one request.
const (
	maxPeeked   = 10_000 // dead letters
	maxExamined = 1000   // verdicts; each costs two reads
	maxParallel = 16     // reads or actions at a time
)

// Source is the task queue's dead letters with their executions. Replay and Dismiss change
// only the version of the execution that the Task's verdict applies to.
type Source interface {
	Queue
	Find(ctx context.Context, executionID string) (Record, error)
	Replay(context.Context, Task, execution.Operator) error
	// Dismiss records a discard.
	Dismiss(context.Context, Task, execution.Operator) error
	Remove(ctx context.Context, match func(delivery.Dead) bool) Removal
}

// Select returns up to limit matching dead letters with their verdicts. next is where to
// continue, or 0 at the end of the queue. It locks and changes nothing (O4).
func Select(ctx context.Context, s Source, f Filter, from int64, limit int) (selected []Task, next int64, err error) {
	for peeked, examined := 0, 0; peeked < maxPeeked && examined < maxExamined && len(selected) < limit; {
		page, err := s.Browse(ctx, from, MaxPage)
		if err != nil {
			return nil, 0, err
		}
		last := len(page) < MaxPage
		for len(page) > 0 && len(selected) < limit {
			var tasks []Task
			for ; len(page) > 0 && len(selected)+len(tasks) < limit; page, peeked = page[1:], peeked+1 {
				if t, ok := matchTask(f, page[0]); ok {
					tasks = append(tasks, t)
				}
				from = page[0].Sequence + 1
			}
			if err := judgeAll(ctx, s, tasks); err != nil {
				return nil, 0, err
			}
			for _, t := range tasks {
				if examined++; f.MatchesVerdict(t.Verdict) {
					selected = append(selected, t)
				}
			}
		}
		if last && len(page) == 0 {
			return selected, 0, nil
		}
	}
	return selected, from, nil
}

// matchTask returns what the message alone shows, if the filter matches it.
func matchTask(f Filter, d delivery.Dead) (Task, bool) {
	body, err := message.ParseTask(d.Body)
	if d.Reason = ReasonOf(d); !f.Matches(d, body.Type) {
		return Task{}, false
	}
	t := Task{
		Sequence: d.Sequence, MessageID: d.MessageID, Reason: d.Reason, Description: d.Description, Cause: causeOf(d.Description),
		EnqueuedAt: d.EnqueuedAt, DeliveryCount: d.DeliveryCount, ExecutionID: body.ExecutionID, Type: body.Type, Run: body.Run,
	}
	if err == nil {
		t.body = &body
	}
	return t, true
}

func judgeAll(ctx context.Context, s Source, tasks []Task) error {
	return concurrency.ForEach(len(tasks), maxParallel, func(i int) (err error) {
		var r Record
		if tasks[i].body != nil {
			r, err = s.Find(ctx, tasks[i].ExecutionID)
		}
		if err == nil {
			tasks[i].judge(r)
		}
		return err
	})
}
