package servicebus

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// The lock durations that Service Bus allows.
const (
	minLock = 5 * time.Second
	maxLock = 5 * time.Minute
)

// lockEstimate infers an entity's lock duration from its messages, because reading the setting requires management
// rights. It has two estimates. They can lower the configured duration, but never raise it.
//
// LockedUntil minus EnqueuedTime uses only the broker's clock. It is exact for a new message, but too large for a
// message that has waited in a backlog.
//
// LockedUntil minus the local time also works for a backlog. Its error becomes that of Delivery.BrokerNow, which measures
// key windows, so the local time is corrected by Receiver.ClockSkew. Some skew may remain, so this estimate is used only
// if it is a valid lock duration and clearly below the configured one.
type lockEstimate struct {
	mu         sync.Mutex
	upperBound time.Duration // the smallest LockedUntil minus EnqueuedTime seen; zero if there is none
	// local is the largest estimate by the local clock: LockedUntil minus the local time. The largest is the most
	// accurate, because a delayed delivery can only make an estimate too small.
	local    time.Duration
	skew     time.Duration // the correction of the local clock when local was last discarded
	reported time.Duration
}

// reset discards the observations. It is called after a link failure, because a change of the entity's settings,
// such as its lock duration, detaches its links.
func (e *lockEstimate) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.upperBound, e.local = 0, 0
}

// observe updates the estimate from one message: bound is its LockedUntil minus EnqueuedTime, and local is its
// LockedUntil minus the local time, which is behind by skew. It returns the estimated lock duration, and whether that
// has changed.
func (e *lockEstimate) observe(configured, bound, local, skew time.Duration) (lock time.Duration, changed bool) {
	bound, local = bound.Round(time.Second), (local - skew).Round(time.Second)
	e.mu.Lock()
	defer e.mu.Unlock()
	if (skew - e.skew).Abs() > time.Second { // an earlier message may have arrived before the new skew was known
		e.local, e.skew = 0, skew
	}
	if bound > 0 && (e.upperBound == 0 || bound < e.upperBound) {
		e.upperBound = bound
	}
	if local >= minLock-time.Second && local <= maxLock+maxLock/10 {
		e.local = max(e.local, local, minLock)
	}
	lock = configured
	if e.upperBound > 0 && e.upperBound < configured-time.Second {
		lock = e.upperBound
	}
	if e.local > 0 && e.local < configured-max(configured/10, time.Second) {
		lock = min(lock, e.local)
	}
	changed, e.reported = lock != e.reported, lock
	return lock, changed
}

// observeLock updates and returns the estimate of the entity's lock duration. For a received message, bound is
// LockedUntil minus EnqueuedTime, and local is LockedUntil minus the local time.
func (r *receiveLoop) observeLock(ctx context.Context, bound, local time.Duration) time.Duration {
	var skew time.Duration
	if r.ClockSkew != nil {
		skew = r.ClockSkew()
	}
	lock, changed := r.estimate.observe(r.LockDuration, bound, local, skew)
	if changed && lock != r.LockDuration {
		r.Log.LogAttrs(ctx, slog.LevelInfo, "lock duration detected", slog.Duration("lock", lock))
	}
	return lock
}

// renewalInterval returns the interval at which a lock of the given duration is renewed.
func (r *receiveLoop) renewalInterval(lock time.Duration) time.Duration {
	if r.LockRenewal > 0 && r.LockRenewal <= lock/2 {
		return r.LockRenewal
	}
	return lock / 3
}
