package queues

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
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

// HolderOf returns the task that has c's exclusive key, or nil if c does not lack its key, or that is free. It reads the
// key's item, because the holder that a waiter's claim names may have ended. Both of its reads may be outdated.
func (o *Source) HolderOf(ctx context.Context, c *claim.Claim) (*tasks.Holder, error) {
	if !exclusive.LacksKey(c) {
		return nil, nil
	}
	id, err := o.Records.KeyHolder(ctx, c.Exclusion.Key)
	if err != nil || id == "" || id == c.ID {
		return nil, err
	}
	stored, err := o.Records.Claim(ctx, id)
	if errors.Is(err, message.ErrNotFound) {
		return nil, nil
	}
	if err != nil || exclusive.Free(c.Exclusion.Key, &stored) {
		return nil, err
	}
	return new(o.holder(&stored, c.Origin.Consumer)), nil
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
