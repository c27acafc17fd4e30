package catalog

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Timeline returns the history of an execution, with the attempts of its claim.
func (cat *Catalog) Timeline(ctx context.Context, id string) (none tasks.Timeline, _ error) {
	stored, err := cat.Orchestrator.Store.LoadLatest(ctx, id)
	if err != nil {
		return none, err
	}
	e := stored.Execution
	unsent, err := cat.unsentTasks(ctx, e)
	resent, err2 := cat.redispatched(ctx, id)
	c, err3 := cat.Orchestrator.StoredClaim(ctx, id)
	if err := errors.Join(err, err2, err3); err != nil {
		return none, err
	}
	var current *claim.Claim
	if c != nil {
		current = &c.Claim
	} else if stored.Marked() && !cat.Orchestrator.HasSent(id) {
		unsent = append(unsent, execution.Entry{Run: e.Run})
	}
	t := tasks.Timeline{
		Key: e.Key, ExecutionID: id, Type: e.Type, Status: e.Status, Run: e.Run, TraceID: traceID(e.TraceParent),
		CreatedAt: e.CreatedAt, EndedAt: e.EndedAt, Deadline: cat.deadlineOf(ctx, stored, current), NotAfter: current.LastsUntil(e.NotAfter), Asserted: e.Asserted,
		Result: e.Result, Failure: e.Failure, Dispatches: dispatches(e, unsent), Redispatch: resent, Entries: tasks.MergeMoments(e.DisplayHistory(), nil),
	}
	if c != nil {
		t.Claim, t.Entries = tasks.StateOf(*c), tasks.MergeMoments(e.DisplayHistory(), c.Claim.Attempts)
	}
	t.Entries = cat.Orchestrator.AddSeen(id, t.Entries)
	return t, nil
}

// unsentTasks returns an execution's outbox entries. The entry for a child's first run is stored with its parent.
func (cat *Catalog) unsentTasks(ctx context.Context, e execution.Execution) ([]execution.Entry, error) {
	entries, err := cat.Views.Outbox(ctx, e.ExecutionID)
	if err != nil || e.ParentID == "" {
		return entries, err
	}
	parentEntries, err := cat.Views.Outbox(ctx, e.ParentID)
	for _, entry := range parentEntries {
		if entry.Child == e.ExecutionID {
			entries = append(entries, entry)
		}
	}
	return entries, err
}

func (cat *Catalog) redispatched(ctx context.Context, id string) (*tasks.Redispatch, error) {
	stored, err := cat.Orchestrator.Store.Redispatched(ctx, id)
	if errors.Is(err, message.ErrNotFound) {
		return nil, nil
	}
	return &tasks.Redispatch{Run: stored.Redispatch.Run, Times: stored.Redispatch.Count, AgeSeconds: int64(stored.Age / time.Second)}, err
}

// dispatches returns the timeline's entries for an execution's task messages, one per run. The parent of a
// fan-out has no task message, because each child has its own.
func dispatches(e execution.Execution, unsent []execution.Entry) []tasks.Dispatch {
	list := make([]tasks.Dispatch, 0, e.Run)
	if len(e.Children) > 0 {
		return list
	}
	for run := 1; run <= min(e.Run, execution.MaxRuns); run++ {
		d := tasks.Dispatch{Run: run, MessageID: message.TaskMessageID(e.ExecutionID, run), State: tasks.DispatchSent}
		if slices.ContainsFunc(unsent, func(w execution.Entry) bool { return w.Run == run && w.Notice == nil && w.Signal == nil }) {
			d.State = tasks.DispatchWaiting
		}
		list = append(list, d)
	}
	return list
}

// traceID returns the trace ID, which is the second field of a W3C traceparent.
func traceID(traceparent string) string {
	_, rest, _ := strings.Cut(traceparent, "-")
	id, _, _ := strings.Cut(rest, "-")
	return id
}
