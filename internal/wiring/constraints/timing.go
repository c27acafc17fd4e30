package constraints

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
)

// Lock durations.
const (
	MaxLock   = 5 * time.Minute  // the longest that Service Bus allows
	ShortLock = 15 * time.Second // the shortest lock for which Timing.Derive satisfies every constraint
)

// The minimum and maximum shutdown grace period that Timing.Derive chooses. The deployment templates send SIGKILL
// after two minutes.
const (
	minGrace = 90 * time.Second
	maxGrace = 115 * time.Second
)

const defaultChallengerMargin = 5 * time.Second

// Timing holds a worker's durations. Derive computes the ones that are zero.
type Timing struct {
	Lock             time.Duration // the queue's lock duration
	Lease            time.Duration
	Renewal          time.Duration
	OwnerMargin      time.Duration
	ChallengerMargin time.Duration
	BusyWait         time.Duration
	StoreTimeout     time.Duration
	PublishTimeout   time.Duration
	SettleTimeout    time.Duration
	KeyMargin        time.Duration
	Keep             time.Duration
	Grace            time.Duration
}

// Derive returns t with every zero duration computed from the lock duration, the explicit
// durations and the handlers. A zero Lock means MaxLock.
//
// Timeouts and margins shrink in proportion to a short lock or lease.
func (t Timing) Derive(handlers []Handler) Timing {
	t.Lock = cmp.Or(t.Lock, MaxLock)
	if t.Lease == 0 {
		t.Lease = t.defaultLease(handlers)
	}
	t = t.withLease(t.Lease)
	t.ChallengerMargin = cmp.Or(t.ChallengerMargin, defaultChallengerMargin)
	t.SettleTimeout = cmp.Or(t.SettleTimeout, share(t.Lock, 6, 10*time.Second))
	t.PublishTimeout = cmp.Or(t.PublishTimeout, share(t.Lock, 3, 30*time.Second))
	t.BusyWait = cmp.Or(t.BusyWait, share(3*t.Lock, 5, 20*time.Second))
	t.Keep = cmp.Or(t.Keep, claim.DefaultKeep)

	margin, grace := 15*time.Minute, minGrace
	for _, h := range handlers {
		if window := h.KeyWindow.Value; window > 0 {
			// Of the key window that remains after one takeover and one call, half is the safety margin. The other half is for
			// retries.
			margin = min(margin, max((window-t.Takeover()-h.Call.Value)/2, time.Millisecond))
		}
		work := h.Call.Value
		if !h.Keyed {
			work = t.StoreTimeout + time.Duration(h.Calls.Value)*(h.Call.Value+t.StoreTimeout)
		}
		grace = max(grace, work+t.shutdown())
	}
	t.KeyMargin = cmp.Or(t.KeyMargin, margin)
	t.Grace = cmp.Or(t.Grace, min(grace, maxGrace))
	return t
}

// defaultLease returns the length of the lease if the operator has set none. The lease is a few seconds shorter than
// the lock duration, so that another worker can take over a crashed worker's claim as soon as Service Bus redelivers
// the message. A lock duration below ShortLock is treated as ShortLock. If the lock duration is MaxLock, a few seconds
// do not matter, and the lease equals it.
//
// Other durations that the operator has set may need a longer lease. The lease then grows, up to the lock duration,
// until it survives one failed or slow renewal (constraints H4 and H5). If a lease of the lock duration would expire
// before its first renewal, or leave no time to start a call (H6), the lease is MaxLock.
func (t Timing) defaultLease(handlers []Handler) time.Duration {
	lock := max(t.Lock.Truncate(time.Second), ShortLock)
	if lock >= MaxLock {
		return lock
	}
	for lease := lock - defaultChallengerMargin - ClockResolution; lease < lock; lease += time.Second {
		if !t.withLease(lease).violates(handlers, "H4", "H5") {
			return lease
		}
	}
	if t.withLease(lock).violates(handlers, "H6") {
		return MaxLock
	}
	return lock
}

// withLease returns t with the given lease. It also derives the durations that depend on the lease, unless they
// are set.
func (t Timing) withLease(lease time.Duration) Timing {
	t.Lease = lease
	t.Renewal = cmp.Or(t.Renewal, (lease / 3).Truncate(time.Millisecond))
	t.OwnerMargin = cmp.Or(t.OwnerMargin, share(lease, 6, 10*time.Second))
	t.StoreTimeout = cmp.Or(t.StoreTimeout, share(t.Renewal, 2, 10*time.Second))
	return t
}

// violates reports whether t violates any of the constraints with the given IDs.
func (t Timing) violates(handlers []Handler, ids ...string) bool {
	violations, _ := Check(Settings{Worker: t.Worker(), Handlers: handlers})
	return slices.ContainsFunc(violations, func(v Violation) bool { return slices.Contains(ids, v.ID) })
}

// share returns d/parts, up to the given limit.
func share(d, parts, limit time.Duration) time.Duration {
	return min((d / parts).Truncate(time.Millisecond), limit)
}

// Takeover returns how long a crashed worker's task waits for another worker.
func (t Timing) Takeover() time.Duration { return max(t.Lock, t.Lease+t.ChallengerMargin) }

// Drain returns how long tasks may keep running after SIGTERM.
func (t Timing) Drain() time.Duration { return t.Grace - t.shutdown() }

// shutdown returns the time needed to release a claim, settle its message and exit.
func (t Timing) shutdown() time.Duration { return t.StoreTimeout + t.SettleTimeout + Closing }

// ProcessFlags returns the durations that every service has, as settings named after their flags.
func ProcessFlags(storeTimeout, settleTimeout, lock, grace time.Duration) Process {
	return Process{
		StoreTimeout:  Is("-store-timeout", storeTimeout),
		SettleTimeout: Is("-settle-timeout", settleTimeout),
		LockRenewal:   Constant("the lock renewal interval", lock/3),
		Grace:         Is("-grace", grace),
	}
}

// Worker returns the durations as settings named after the worker's flags.
func (t Timing) Worker() Worker {
	return Worker{
		Process:          ProcessFlags(t.StoreTimeout, t.SettleTimeout, t.Lock, t.Grace),
		Lease:            Is("-lease", t.Lease),
		Renewal:          Is("-renewal", t.Renewal),
		OwnerMargin:      Is("-owner-margin", t.OwnerMargin),
		ChallengerMargin: Is("-challenger-margin", t.ChallengerMargin),
		BusyWait:         Is("-busy-wait", t.BusyWait),
		Buffered:         Constant("the wait for a free handler", time.Duration(0)),
		PublishTimeout:   Is("-publish-timeout", t.PublishTimeout),
		KeyMargin:        Is("-key-margin", t.KeyMargin),
		Keep:             Is("-keep", t.Keep),
	}
}

// Flags formats the durations as command-line flags of the worker.
func (t Timing) Flags() string {
	w := t.Worker()
	flags := "-lock=" + formatDuration(t.Lock)
	for _, d := range []Duration{
		w.Lease, w.Renewal, w.OwnerMargin, w.ChallengerMargin, w.BusyWait,
		w.StoreTimeout, w.PublishTimeout, w.SettleTimeout, w.KeyMargin, w.Keep, w.Grace,
	} {
		flags += fmt.Sprintf(" %s=%s", d.Name, formatDuration(d.Value))
	}
	return flags
}

// WithTiming returns w with the durations of t. It keeps the attempt limit and the settings
// that belong to the hosting platform.
func (w Worker) WithTiming(t Timing) Worker {
	timed := t.Worker()
	timed.PreStop, timed.Termination, timed.ContainerApps = w.PreStop, w.Termination, w.ContainerApps
	timed.MaxAttempts, timed.Cooldown = w.MaxAttempts, w.Cooldown
	return timed
}
