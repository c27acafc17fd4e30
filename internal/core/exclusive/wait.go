package exclusive

import (
	"context"
	"math/rand/v2"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
)

// A scheduled message takes at least a second, which would leave a key of short tasks idle most of the time. So while a
// key changes hands often, its waiters stay locked in the room, without a slot. Behind a long task, they are scheduled.
const (
	// longestPark is how long a message stays in the room. None joins behind a holder that has had its key for this long.
	longestPark = 30 * time.Second
	// The first of a key checks for the end of a holder in another process after a fifth of that holder's time so far,
	// and at most this often.
	shortestLook = 250 * time.Millisecond

	// A scheduled waiter returns after a third of the time that it has waited, within these limits, give or take a fifth.
	shortestDelay, longestDelay = 8 * time.Second, 75 * time.Second
)

// Wait waits briefly for the key of c, a claim that waits for it. held is what Take or Look has just returned, and until is
// when the wait ends behind that holder. Wait returns zero if the key looks free, and otherwise the delay until the
// message's next delivery. That delay is valid after an error too.
func (k *Keys) Wait(ctx context.Context, d *delivery.Delivery, c *claim.Claim, held Item, until time.Time) (_ time.Duration, err error) {
	busy := d.BrokerNow().Sub(held.Since) < longestPark
	if busy && k.park(ctx, d, c) {
		return 0, nil
	}
	wait, now := c.Exclusion.Wait, d.BrokerNow()
	if !busy || now.Sub(wait.At) >= claim.ExclusionWaitRefresh { // each holder of a busy key is not worth a write
		err = k.Claims.RefreshExclusionWait(ctx, c, held.Holder, now, until)
	}
	delay := min(max(now.Sub(wait.Since)/3, shortestDelay), longestDelay)
	delay += time.Duration(float64(delay) * (rand.Float64() - 0.5) * 0.4)
	return max(min(delay, wait.Until.Sub(now)), time.Second), err
}

// park waits for any task's turn, and reports whether the key looks free.
func (k *Keys) park(ctx context.Context, d *delivery.Delivery, c *claim.Claim) (free bool) {
	oldest := Entry{Position: Position{At: d.OriginalEnqueuedAt.UnixMilli()}}
	return k.stayLocked(ctx, d, c, oldest, longestPark, shortestLook, func() (bool, time.Duration) {
		held, err := k.Look(ctx, c.Exclusion.Key, c.ID)
		if err != nil {
			return false, 0
		}
		return held.Holder == "", max(d.BrokerNow().Sub(held.Since)/5, shortestLook)
	})
}

// stayLocked waits in the room for up to limit, unless that is full, and reports whether the task should try to take its
// key. Only the first message of a key calls look, for the first time after firstPause. look returns whether to try, and
// otherwise the pause until its next call, or zero to stop waiting.
func (k *Keys) stayLocked(ctx context.Context, d *delivery.Delivery, c *claim.Claim, e Entry, limit, firstPause time.Duration, look func() (bool, time.Duration)) (free bool) {
	p := k.room.join(c.Exclusion.Key, e, len(d.Body))
	if p == nil {
		return false
	}
	end := time.Now().Add(min(limit, c.Exclusion.Wait.Until.Sub(d.BrokerNow())))
	// sleep frees the message's slot. It returns false if until is cancelled, or the message can no longer wait.
	sleep := func(until context.Context, delay time.Duration) bool {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(until, cancel)()
		return time.Now().Before(end) && d.Slot.Wait(ctx, min(delay, time.Until(end))) && until.Err() == nil
	}
	for pause := firstPause; !free && pause > 0 && sleep(p.woken, pause); {
		if behind := k.room.untilFirst(p); behind.Err() == nil {
			sleep(behind, limit)
			pause = firstPause // without one, all waiters would find the key free before the first had taken it
			continue
		}
		free, pause = look()
	}
	return k.room.leave(p) || free
}
