package standalone

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// A placeholder is a claim that only holds signals, because no started task was found for them. Yet the task may
// be running under a former id, from before -type-from was set. The signals are then moved to it (claim/C30).

// forward is called after s was stored in a placeholder, and returns the claim that has s now. A worker may have
// just continued the task under a former id, and missed s. That worker has written the key index first.
func (o *Operator) forward(ctx context.Context, placeholder *claim.Claim, key string, s journal.Signal) (*claim.Claim, error) {
	entries, err := o.Claims.KeyEntries(ctx, o.ConsumerName(), key)
	i := slices.IndexFunc(entries, func(e claim.KeyEntry) bool { return e.TaskID == placeholder.ID && e.ClaimID != placeholder.ID })
	if i < 0 {
		return placeholder, err
	}
	switch task, err := o.moveSignals(ctx, placeholder.ID, entries[i].ClaimID); {
	case errors.Is(err, message.ErrNotFound): // the entry has outlasted its claim
		return placeholder, nil
	case err == nil && task.Claim.FindSignal(s.ID) == nil:
		return nil, errors.New("the task has just finished")
	default:
		return &task.Claim, err
	}
}

// moveSignals returns the claim with claimID. If a placeholder has presentID, its signals are first moved to that claim.
func (o *Operator) moveSignals(ctx context.Context, presentID, claimID string) (claim.Stored, error) {
	early, err := o.manager().StoredOnPrimary(ctx, presentID)
	if err != nil {
		return claim.Stored{}, err
	}
	task, err := o.currentClaim(ctx, claimID)
	if err != nil || early == nil || !early.Claim.AwaitsMessage() {
		return task, err
	}
	c := &task.Claim
	if err := o.manager().MoveSignals(ctx, claim.Execution{ID: c.ID, TaskType: c.TaskType, Origin: c.Origin, Run: c.Run}, early); err != nil {
		return task, err
	}
	return o.currentClaim(ctx, claimID)
}

// currentClaim reads a claim from the primary replica, or returns message.ErrNotFound.
func (o *Operator) currentClaim(ctx context.Context, id string) (claim.Stored, error) {
	switch stored, err := o.manager().StoredOnPrimary(ctx, id); {
	case err != nil:
		return claim.Stored{}, err
	case stored == nil:
		return claim.Stored{}, fmt.Errorf("read claim %s: %w", id, message.ErrNotFound)
	default:
		return *stored, nil
	}
}
