package queues

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/tasks"
)

// keyFreeAt returns when the exclusive key of a cancelled task becomes free, or zero if the task does not keep one.
func keyFreeAt(stored *claim.Stored) time.Time {
	delay := exclusive.Lingers(stored)
	if delay <= 0 {
		return time.Time{}
	}
	return time.Now().Add(delay).UTC().Round(time.Second)
}

// keyFreeAfterCancel is keyFreeAt for a claim that a cancel has returned. If its age cannot be read, the result may be late.
func (o *Source) keyFreeAfterCancel(ctx context.Context, c claim.Claim) time.Time {
	latest := keyFreeAt(&claim.Stored{Claim: c})
	if latest.IsZero() {
		return latest
	}
	stored, err := o.manager().StoredOnPrimary(ctx, c.ID)
	if err != nil || stored == nil {
		return latest
	}
	return keyFreeAt(stored)
}

// HolderOf returns the task that has c's exclusive key, or else the first in that key's line. It returns nil if c does not lack
// its key, or no task precedes it. It reads the key's item, because the task that a waiter's claim names may have ended. Its
// reads may be outdated.
func (o *Source) HolderOf(ctx context.Context, c *claim.Claim) (*tasks.Holder, error) {
	if !exclusive.LacksKey(c) && (c == nil || c.Exclusion.Key == "" || c.Phase() != claim.PhaseQueued) {
		return nil, nil
	}
	item, err := o.Records.KeyItem(ctx, c.Exclusion.Key)
	if err != nil || item.Holder == c.ID {
		return nil, err
	}
	if c.Status != claim.StatusInProgress { // it has left the line
		item.Line = nil
	}
	head, holds, err := o.headOf(ctx, c.Exclusion.Key, item)
	if err != nil || head == nil || head.Claim.ID == c.ID {
		return nil, err
	}
	h := o.holder(head, c.Origin.Consumer)
	h.InLine = !holds
	return &h, nil
}

// holder describes the holder of a key to a caller who is looking at the given consumer's tasks.
func (o *Source) holder(stored *claim.Stored, consumer string) tasks.Holder {
	h, origin := tasks.Holder{Relative: tasks.RelativeOf(&stored.Claim), FreeAt: keyFreeAt(stored)}, stored.Claim.Origin
	if origin.Consumer != consumer {
		h.Consumer = origin.Consumer
	}
	if h.Consumer != "" && o.Confined { // the caller may have no access to that consumer's tasks
		h.Relative = tasks.Relative{Claim: h.Claim, Status: h.Status}
	} else {
		h.MessageType, h.Labels = origin.Type, stored.Claim.Labels
	}
	return h
}
