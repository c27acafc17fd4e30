package exclusive

import (
	"context"
	"math/rand/v2"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
)

// Only one task of a line can be the next, so the key idles until that very message is delivered. The front of a line
// therefore stays locked, and the other messages are scheduled to return before their turn.
const (
	lockedRanks = 100
	// longestStall is how long messages stay locked after their line last moved. It outlasts longestDelay, so that a line
	// whose first message is scheduled gathers only once.
	longestStall = 100 * time.Second
	// The pauses between two looks at a line, for its first task and for the others.
	firstsLook, othersLook, longestLook = 4 * time.Millisecond, 20 * time.Millisecond, 5 * time.Second
	assumedPace                         = 20 * time.Millisecond // until an item has measured a longer one
	// itemLasts is how long after a line has moved its first task reads only the holder's claim. The item that names that holder
	// can be outdated, because a replay out of order removes the name before it reopens the claim (O13).
	itemLasts = time.Second
)

// waitInLine is Wait for an ordered task.
func (k *Keys) waitInLine(ctx context.Context, d *delivery.Delivery, c *claim.Claim, s Standing, until time.Time) (_ time.Duration, err error) {
	stalled := func() time.Duration { return d.BrokerNow().Sub(s.Moved) }
	look := func() (bool, time.Duration) {
		next, err := k.lookAtLine(ctx, c, s, d.BrokerNow())
		// A task that has ended can lose its earliest entry and keep that of a resend. Its place in the room is then too early.
		if err != nil || next.Blocker == "" || next.Own.Position != s.Own.Position {
			return err == nil, 0
		}
		if s = next; stalled() >= longestStall {
			return false, 0
		}
		return false, s.pause(stalled())
	}
	if s.Rank < lockedRanks && stalled() < longestStall && k.stayLocked(ctx, d, c, s.Own, longestStall, othersLook, look) {
		return 0, nil
	}
	wait, now := c.Exclusion.Wait, d.BrokerNow()
	if stalled() >= longestStall || now.Sub(wait.At) >= claim.ExclusionWaitRefresh {
		err = k.Claims.RefreshExclusionWait(ctx, c, s.Blocker, now, until)
	}
	delay := min(max(time.Duration(s.Rank)*max(s.Item.Pace, assumedPace)*2/3, stalled()/3), longestDelay)
	delay += time.Duration(float64(delay) * (rand.Float64() - 0.5) * 0.4)
	return max(min(delay, wait.Until.Sub(now)), time.Second), err
}

// pause returns the time until the next look at a line that has not moved for the given time.
func (s Standing) pause(stalled time.Duration) time.Duration {
	if s.Rank == 0 {
		return min(max(s.Item.Pace/2-stalled, stalled/8, firstsLook), longestLook)
	}
	return min(max(time.Duration(s.Rank)*s.Item.Pace/2, stalled/4, othersLook), longestLook)
}

// lookAtLine returns a waiter's standing, given its last one. Blocker is empty if the task should acquire its claim and try to
// take the key. Its reads may be outdated, so it decides nothing else.
func (k *Keys) lookAtLine(ctx context.Context, c *claim.Claim, last Standing, now time.Time) (s Standing, err error) {
	ctx, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
	defer cancel()
	key, item, own := c.Exclusion.Key, last.Item, last.Own
	own.claimID = c.ID
	if last.Rank > 0 || item.ETag == "" || now.Sub(last.Moved) >= itemLasts {
		item, err = k.Store.Read(ctx, key, false)
		if err == nil && item.find(own) < 0 {
			item, err = k.Store.Read(ctx, key, true)
		}
	}
	if err != nil || item.Holder == c.ID || item.find(own) < 0 {
		return s, err
	}
	s, completed, err := k.checkHolder(ctx, key, item, now)
	switch first := item.Line[0]; {
	case s.Blocker != "", isPage(first):
	case own.owns(first) && completed:
		k.room.vacate(key, item)
	case !own.owns(first):
		var found presence
		if found, err = k.check(ctx, key, first, now); found == waiting {
			s.Blocker = first.Task
		} else if found == outOfSight { // it stays, so a waiter would try to take the key at every look
			s.Blocker, err = k.clearFront(ctx, newDraft(key, item, now), own, now)
		}
	}
	return s.at(item, own), err
}
