package deadletter

import (
	"context"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Source gives access to the task queue's dead letters and their executions. Replay and Dismiss change an
// execution only if it is unchanged since the Task's verdict was computed.
type Source interface {
	Queue
	Find(ctx context.Context, executionID string) (Record, error)
	Replay(ctx context.Context, t Task, by execution.Operator, options ReplayOptions) error
	// Dismiss records that an operator has discarded the task's dead letter.
	Dismiss(context.Context, Task, execution.Operator) error
	// RemoveAll is like Queue.Remove, but the removal may continue in the background after ctx has expired.
	RemoveAll(context.Context, []delivery.Ref) (left []delivery.Ref, err error)
}

// TaskFilter is a Filter for the task queue.
type TaskFilter struct {
	Filter
	executions []string // the IDs of the executions with Filter.Key, because task messages have no key
	ids        IDs
}

// ForTasks converts f to a TaskFilter. It returns an InvalidIDError if one of f's IDs cannot be parsed.
func (f Filter) ForTasks(executionsOfKey []string) (TaskFilter, error) {
	ids := IDs{}
	for _, text := range f.IDs {
		id, err := ParseID(text)
		if err != nil {
			return TaskFilter{}, err
		}
		ids.Add(id)
	}
	return TaskFilter{f, executionsOfKey, ids}, nil
}

// matches reports whether a dead letter passes the filter, ignoring the filter's replay verdict.
func (f TaskFilter) matches(d delivery.Dead, t Task) (bool, error) {
	named, err := f.ids.Has(d)
	return (named || f.IDs == nil) && f.Matches(d, t.Type) && (f.Key == "" || slices.Contains(f.executions, t.ExecutionID)), err
}

// endsBefore reports whether the filter selects dead letters by ID, and all of those have a sequence number below
// sequence.
func (f TaskFilter) endsBefore(sequence int64) bool {
	return len(f.ids) > 0 && slices.Max(slices.Collect(maps.Keys(f.ids))) < sequence
}

// Select returns up to limit matching dead letters of the task queue, as Selector.Select does.
func Select(ctx context.Context, s Source, f TaskFilter, from int64, limit int) (selected []Task, next int64, err error) {
	return Selector[Task]{
		Candidate: func(d delivery.Dead) (bool, error) { return f.matches(d, taskOf(d)) },
		Judge: func(ctx context.Context, page []delivery.Dead) ([]Task, error) {
			tasks, err := judgeAll(ctx, s, page)
			return slices.DeleteFunc(tasks, func(t Task) bool { return !f.MatchesVerdict(t.Verdict) }), err
		},
	}.Select(ctx, s, from, limit)
}

// summaryTime is how long Summarise reads before it returns what it has.
const summaryTime = 30 * time.Second

// Summarise counts the matching dead letters of the task queue by task type, reason and cause. It reads nothing
// from Cosmos DB.
func Summarise(ctx context.Context, q Queue, f TaskFilter) (Summary, error) {
	groups := Groups{Filter: f.Filter}
	complete, err := scanTasks(ctx, q, f, 0, summaryTime, groups.Add)
	summary := groups.Summary()
	summary.Truncated = summary.Truncated || !complete
	return summary, err
}

// scanTasks visits the dead letters that match, whatever their verdict, for at most a given time.
func scanTasks(ctx context.Context, q Queue, f TaskFilter, from int64, limit time.Duration, visit func(d delivery.Dead, taskType string)) (complete bool, err error) {
	start := time.Now()
	for page, err := range Pages(ctx, q, from) {
		if err != nil || time.Since(start) > limit {
			return false, err
		}
		for _, d := range page {
			t := taskOf(d)
			matches, err := f.matches(d, t)
			if err != nil {
				return false, err
			}
			if matches {
				visit(d, t.Type)
			}
		}
	}
	return true, nil
}

// taskOf returns a Task with the fields that the message itself provides. It has no verdict yet.
func taskOf(d delivery.Dead) Task {
	body, err := message.ParseTask(d.Body)
	t := Task{DeadLetter: wire.DeadLetter{
		Sequence: d.Sequence, MessageID: d.MessageID, Reason: ReasonOf(d), Description: d.Description,
		EnqueuedAt: d.EnqueuedAt, DeliveryCount: d.DeliveryCount, ExecutionID: body.ExecutionID, Type: body.Type, Run: body.Run,
	}}
	if err == nil {
		t.body = &body
	}
	return t
}

func judgeAll(ctx context.Context, s Source, page []delivery.Dead) ([]Task, error) {
	tasks := make([]Task, len(page))
	return tasks, concurrency.ForEach(len(page), MaxParallel, func(i int) (err error) {
		t := taskOf(page[i])
		t.ref = page[i].Ref()
		t.ID, t.Cause = IDOf(t.ref).String(), causeOf(t.Description)
		var r Record
		if t.body == nil {
			t.Preview = Preview(page[i].Body)
		} else {
			t.Preview = Preview(t.body.Payload)
			r, err = s.Find(ctx, t.ExecutionID)
		}
		if err == nil {
			t.judge(r)
			tasks[i] = t
		}
		return err
	})
}
