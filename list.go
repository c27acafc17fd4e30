package oneeffect

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"oneeffect/internal/tasks"
)

// TaskFilter selects tasks for [Worker.List]. A task must match every field that is set, so the zero value selects all.
type TaskFilter struct {
	Labels   map[string]string // the task has every one of these labels; see [WithLabels]
	Types    []string          // the task has one of these values of [TaskInfo.Type]
	Statuses []Status          // the task has one of these statuses

	// Since and Until select the tasks whose last update is not before Since, and is before Until. Cosmos DB dates an
	// update in whole seconds, so a second that the period covers in part counts as covered.
	Since, Until time.Time
}

// errStopList ends a query whose caller has left its loop.
var errStopList = errors.New("the caller has stopped the list")

// List yields each task of the worker's existing queue that matches the filter, such as all that have the label
// account=42, once and in no order. Check each error: it is the last thing that List yields, and means that the list is
// incomplete. The loop may cancel or erase the tasks that it gets.
//
// List finds only tasks that have a claim: not a producer's message that is still queued, nor a finished task whose
// data has expired ([Config.Keep]). It may read a lagging replica, and does not set [TaskWait.Holder]. For the current
// state of one task, use [Worker.Get].
//
// List runs one query, and reads it a page at a time, so its cost grows with the matches and its memory does not. It
// repeats a throttled page for up to three minutes. A search by label fails unless the claims container indexes
// /labels/*, as the templates' container does.
//
// List also works on a Worker that is not running or has no handlers; see [Worker.Connect].
func (w *Worker) List(ctx context.Context, f TaskFilter) iter.Seq2[TaskInfo, error] {
	return func(yield func(TaskInfo, error) bool) {
		err := w.list(ctx, f, func(t tasks.Task) error {
			if !yield(infoOf(t), nil) {
				return errStopList
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopList) {
			yield(TaskInfo{}, fmt.Errorf("cannot list the tasks: %w", err))
		}
	}
}

func (w *Worker) list(ctx context.Context, f TaskFilter, visit func(tasks.Task) error) error {
	names := make([]string, len(f.Statuses))
	for i, status := range f.Statuses {
		names[i] = string(status)
	}
	statuses, err := tasks.ParseStatuses(names)
	if err != nil {
		return err
	}
	filter := tasks.Filter{Labels: f.Labels, Types: f.Types, Statuses: statuses, Since: f.Since, Until: f.Until}
	return w.tasks().Each(ctx, filter, visit)
}
