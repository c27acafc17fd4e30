package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Find implements tasks.Source. It reads a key's claim from the primary replica, and runs no query.
func (o *Source) Find(ctx context.Context, ref tasks.Ref, depth tasks.Depth) (t tasks.Task, _ error) {
	stored, err := o.claimOf(ctx, ref)
	switch {
	case err != nil:
		return t, err
	case depth == tasks.Alone:
		return o.withHolder(ctx, stored)
	}
	return o.Describe(ctx, stored, depth), nil
}

// Timeline implements tasks.Source.
func (o *Source) Timeline(ctx context.Context, ref tasks.Ref) (tasks.Timeline, error) {
	stored, err := o.claimOf(ctx, ref)
	return tasks.TimelineOfClaim(stored), err
}

func (o *Source) claimOf(ctx context.Context, ref tasks.Ref) (stored claim.Stored, err error) {
	if ref.Search {
		return o.searchOne(ctx, ref)
	}
	id := ref.ID
	if err = o.checkSetup(ref); err == nil && id == "" {
		id, err = o.idToRead(ctx, ref)
	}
	if err != nil {
		return stored, err
	}
	stored, err = o.currentClaim(ctx, id)
	if errors.Is(err, message.ErrNotFound) || err == nil && ref.ID != "" && !o.Owns(&stored.Claim) {
		return claim.Stored{}, tasks.NotFound.Errorf("cannot read the task: %w of consumer %q: check the key and message type; its message may still be queued, or its claim was lost or forgotten", tasks.ErrNoTask, o.ConsumerName())
	}
	return stored, err
}

// withHolder describes a claim to the depth tasks.Alone. After an error, only the holder is missing.
func (o *Source) withHolder(ctx context.Context, stored claim.Stored) (t tasks.Task, err error) {
	if t = tasks.OfClaim(stored, o.now()); stored.Claim.Excluded() || stored.Claim.Phase() == claim.PhaseQueued {
		t.Family.Holder, err = o.HolderOf(ctx, &stored.Claim)
	}
	return t, err
}

// Describe reads what surrounds a claim, to the depth tasks.WithFamily or tasks.ForAdvice.
func (o *Source) Describe(ctx context.Context, stored claim.Stored, depth tasks.Depth) tasks.Task {
	o.NoteDeadStarts(ctx, &stored)
	conditions, letters := o.conditionsAt(claim.Circumstances{Now: o.now()}), tasks.Letters{}
	if depth == tasks.ForAdvice {
		conditions.Circumstances, letters = o.readSurroundings(ctx, stored)
	}
	t := tasks.OfClaim(stored, conditions.Now)
	t.Family, t.Conditions, t.Letters = o.Family(ctx, &stored.Claim), conditions, letters
	return t
}

// idToRead returns the id of the claim of a child or of another task, which may not exist.
func (o *Source) idToRead(ctx context.Context, to tasks.Ref) (string, error) {
	id, err := o.childAt(ctx, to)
	if id == "" && err == nil {
		id, err = o.locate(o.setup(), to, reading).claimToRead(ctx)
	}
	return id, err
}

// claimToRead returns the id of the claim that describes the task, which may not exist.
func (l *locator) claimToRead(ctx context.Context) (string, error) {
	tasks, err := l.tasksToCancel(ctx) // without l.thorough, it runs no query
	if len(tasks) == 0 {
		return l.presentID, err
	}
	// Duplicates from before -type-from have a claim each. Report the one that came furthest.
	progress := []claim.Status{claim.StatusCancelled, claim.StatusFailed, claim.StatusInProgress, claim.StatusCompleted}
	return slices.MaxFunc(tasks, func(a, b claim.Claim) int {
		return cmp.Or(slices.Index(progress, a.Status)-slices.Index(progress, b.Status), weight(a)-weight(b))
	}).ID, nil
}
