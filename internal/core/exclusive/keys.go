package exclusive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// Item records which task took a key last.
type Item struct {
	Holder string     // the id of that task's claim
	Since  time.Time  // when it took the key, by the clock of Service Bus; sets how, and how long, waiters wait
	ETag   claim.ETag // empty if the key has no item

	// Only ordered tasks change these. Holder is empty until one of them has taken the key.
	Line    []Entry       // the tasks that wait, first to last
	Through []Position    // by source: every original with the key up to here has been entered
	Pace    time.Duration // a low estimate of the time from one holder to the next
}

// Store holds one Item per key, which is a Hash. Its errors wrap those of package message.
type Store interface {
	// Read returns the key's item, or the zero value. Unless primary is set, the result may be outdated.
	Read(ctx context.Context, key string, primary bool) (Item, error)
	// Write replaces the version item.ETag, or creates the item if that is empty. It returns the new ETag.
	Write(ctx context.Context, key string, item Item) (claim.ETag, error)
	// Delete removes the version with the given ETag.
	Delete(ctx context.Context, key string, unchanged claim.ETag) error
}

// Keys takes, frees and waits for keys in one process.
type Keys struct {
	Store  Store
	Claims *claim.Manager

	// Only ordered tasks need these.
	Pages   Pages
	Sources []*Source // the worker's source and its retry queue

	room room
}

// maxRounds limits how often Take starts again after a conflict or a failed request.
const maxRounds = 8

// Take returns the item of c's key. If that names c, this call has written it, and the attempt may run (X1). Otherwise it
// names the task that has the key. The caller must have acquired c.
func (k *Keys) Take(ctx context.Context, c *claim.Claim, now time.Time) (item Item, err error) {
	// A task's first attempt usually finds no item, and so does a waiter that is woken. They create one without a read.
	absent := len(c.Attempts) == 1 && c.Round() == 1 || now.Before(c.Exclusion.Wait.Until)
	for round := range maxRounds {
		item, err = k.take(ctx, c, now, round > 0 || !absent)
		if err == nil || errors.Is(err, message.ErrRefused) || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return Item{}, fmt.Errorf("take the task's exclusive key: %w", err)
	}
	return item, nil
}

// take reads the item and its holder's claim from the primary replica (X2). A stale item would fail the write, but could
// also make the true holder wait, and forget a call that it has made (X6).
func (k *Keys) take(ctx context.Context, c *claim.Claim, now time.Time, read bool) (item Item, err error) {
	ctx, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
	defer cancel()
	key := c.Exclusion.Key
	if read {
		item, err = k.Store.Read(ctx, key, true)
	}
	if err != nil {
		return item, err
	}
	if item.Holder != "" && item.Holder != c.ID {
		holder, err := k.Claims.StoredOnPrimary(ctx, item.Holder)
		if err != nil || !Free(key, holder) {
			return item, err
		}
	}
	if item.Holder != c.ID {
		item.Holder, item.Since = c.ID, now
	}
	item.ETag, err = k.Store.Write(ctx, key, item)
	return item, err
}

// Leave deletes the item that Take has written, if the claim frees the key and the line is empty, and wakes a waiter.
// ended is the claim as the same attempt has last written it (X4). After an error the key is free all the same.
func (k *Keys) Leave(ctx context.Context, ended claim.Claim, item Item) error {
	key := ended.Exclusion.Key
	if !Free(key, &claim.Stored{Claim: ended}) {
		return nil
	}
	if ended.Status == claim.StatusCompleted {
		k.room.vacate(key, item)
	}
	k.room.wakeNext(key, item.Line) // the key is already free, so the waiter acquires its claim during the delete
	if len(item.Line) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
	defer cancel()
	err := k.Store.Delete(ctx, key, item.ETag)
	if errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrNotFound) { // another task has taken the key
		return nil
	}
	return err
}

// Look returns the item of a key that another task than id seems to have, and otherwise the zero value. Its reads may be
// outdated, so it decides only when a waiter tries to take the key.
func (k *Keys) Look(ctx context.Context, key, id string) (Item, error) {
	ctx, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
	defer cancel()
	item, err := k.Store.Read(ctx, key, false)
	if err != nil || item.Holder == "" || item.Holder == id {
		return Item{}, err
	}
	holder, err := k.Claims.ReadStored(ctx, item.Holder)
	if err != nil || Free(key, holder) {
		return Item{}, err
	}
	return item, nil
}
