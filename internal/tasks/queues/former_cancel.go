package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// A claim with a former id (see former.go) may not show its message type. This file decides which claims a cancel, an
// erase or a read of an address covers.

// tasksToCancel returns the started tasks of the address. If there is none, but another claim with the key may
// be the task, it returns an error. A signal could wait for a worker to identify that claim, but a cancel cannot.
func (l *locator) tasksToCancel(ctx context.Context) (started []claim.Claim, _ error) {
	if err := l.survey(ctx); err != nil {
		return nil, err
	}
	if len(l.tasks) == 0 {
		if err := l.searchIfNeeded(ctx); err != nil {
			return nil, err
		}
	}
	for _, f := range l.tasks {
		started = append(started, f.Claim.Claim)
	}
	var doubtful []string
	for _, f := range l.others {
		switch unknown, err := l.typeUnknown(ctx, f); {
		case err != nil:
			return nil, err
		case unknown && l.setup.TypeFrom != "" && l.servedAlike(f) && f.Key == l.to.Key:
			started = append(started, f.Claim.Claim)
		case unknown:
			doubtful = append(doubtful, f.Claim.Claim.ID)
		}
	}
	if len(started) > 0 || len(doubtful) == 0 {
		return started, nil
	}
	doubtful = slices.Compact(slices.Sorted(slices.Values(doubtful)))
	e := l.rejection(fmt.Errorf("no claim has the message type %q, but the claim %s has this key, and may be the task", l.messageType, tasks.SomeOf(doubtful)))
	if e.IDs = doubtful; e.Kind == tasks.Refused {
		e.Kind = tasks.Ambiguous
	}
	return nil, e
}

// typeUnknown reports whether f is a task that a cancel must not overlook, and that nothing proves to be of another
// message type.
func (l *locator) typeUnknown(ctx context.Context, f Found) (bool, error) {
	switch c := &f.Claim.Claim; {
	case c.AwaitsMessage(), c.Status == claim.StatusCancelled:
		return false, nil
	case l.lacksTypeFrom() && !c.HasTypeFrom():
		return true, nil
	case c.Status == claim.StatusCompleted:
		return false, nil
	case l.setup.TypeFrom == "":
		return f.Type == "", nil // the caller may have passed the handler's name
	case c.HasTypeFrom():
		return false, nil
	}
	_, err := l.typeOfStored(ctx, &f.Claim.Claim)
	if errors.Is(err, message.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// lacksTypeFrom reports whether the worker that was seen last has -type-from, and l.setup does not. l.setup may then
// be that of a killed worker, which counts as live until its registration is overdue.
func (l *locator) lacksTypeFrom() bool {
	all := l.Fleet.Of(l.From.Entity())
	return l.setup.TypeFrom == "" && len(all) > 0 && all[0].Consumer == l.ConsumerName() && all[0].TypeFrom != ""
}
