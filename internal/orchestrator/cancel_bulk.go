package orchestrator

import (
	"context"
	"errors"
	"slices"
	"time"

	"oneeffect/internal/concurrency"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// noticeCredits is the cost of a notification in a topic that has three filters.
const noticeCredits = 4

// CancelInBulk is Cancel at the pace of a bulk command. The execution may be one that UnstoppedIn has listed.
func (o *Orchestrator) CancelInBulk(ctx context.Context, s execution.Summary, by execution.Operator) error {
	if o.publish != nil { // otherwise a cancel sends nothing
		if err := o.pace(ctx, noticeCredits); err != nil {
			return err
		}
	}
	if s.UnstartedIn != "" {
		parent, err := o.Store.LoadLatest(ctx, s.UnstartedIn)
		if err == nil {
			_, err = o.loadOrCreateCancelled(ctx, parent.Execution, s.ExecutionID, by)
		}
		if err != nil {
			return err
		}
	}
	_, err := o.Cancel(ctx, s.ExecutionID, by, nil)
	return err
}

// anyAge includes the outbox entries that seem to be from the future, because a query estimates the time.
const anyAge = -time.Hour

// UnstoppedIn lists the tasks of a type that may still run although no RUNNING execution shows them (E8),
// from one page of the outbox. LaneTasks has the children that are not created yet, and LaneCancels the
// tasks whose cancel has not reached the claim.
func (o *Orchestrator) UnstoppedIn(ctx context.Context, lane execution.Lane, taskType string, after execution.Cursor) ([]execution.Summary, execution.Cursor, error) {
	entries, next, err := o.Store.UnsentIn(ctx, lane, anyAge, after)
	if err != nil {
		return nil, "", err
	}
	page := o.withLoaders(ctx, slices.DeleteFunc(entries, func(e execution.Entry) bool { return e.Child == "" && e.Notice == nil }))
	found := make([]execution.Summary, len(page))
	err = concurrency.ForEach(len(page), readConcurrency, func(i int) error {
		stored, err := page[i].load()
		switch e := stored.Execution; {
		case err != nil:
		case page[i].Child != "":
			found[i], err = o.unstartedChild(ctx, e, page[i].Child, taskType)
		case e.Type == taskType:
			found[i], err = o.unmarked(ctx, stored)
		}
		return ignoreNotFound(err) // the execution has expired
	})
	return slices.DeleteFunc(found, func(s execution.Summary) bool { return s.ExecutionID == "" }), next, err
}

// unstartedChild returns a child of the given type that has no execution, and otherwise the zero value.
func (o *Orchestrator) unstartedChild(ctx context.Context, parent execution.Execution, id, taskType string) (s execution.Summary, err error) {
	child, err := parent.NewChild(id)
	if err != nil || child.Type != taskType {
		return s, err
	}
	if _, err := o.Store.LoadLatest(ctx, id); !errors.Is(err, message.ErrNotFound) {
		return s, err
	}
	s = execution.Stored{Execution: child}.Summary()
	s.UnstartedIn = parent.ExecutionID
	return s, nil
}

// unmarked returns a cancelled execution whose claim does not show the cancel, and otherwise the zero value.
func (o *Orchestrator) unmarked(ctx context.Context, stored execution.Stored) (s execution.Summary, err error) {
	c, err := o.ReadClaim(ctx, stored.Execution.ExecutionID)
	if err != nil || c != nil && c.Stopped() {
		return s, err
	}
	return stored.Summary(), nil
}
