package constraints

import (
	"cmp"
	"fmt"
	"time"
)

// Lock durations.
const (
	MaxLock   = 5 * time.Minute  // the longest that Service Bus allows
	ShortLock = 15 * time.Second // the shortest whose derived timing satisfies every constraint
)

// The range of a derived grace period. The deployment templates send SIGKILL after two
// minutes.
const (
	minGrace = 90 * time.Second
	maxGrace = 115 * time.Second
)

// Timing holds a worker's durations. Derive computes the ones that are zero.
type Timing struct {
	Lock             time.Duration // of the queue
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
// The lease equals the lock, so that a crashed worker's message and claim become available
// at about the same time. Timeouts and margins shrink in proportion below one minute.
func (t Timing) Derive(handlers []Handler) Timing {
	share := func(d, parts, limit time.Duration) time.Duration {
		return min((d / parts).Truncate(time.Millisecond), limit)
	}
	t.Lock = cmp.Or(t.Lock, MaxLock)
	t.Lease = cmp.Or(t.Lease, max(t.Lock.Truncate(time.Second), ShortLock))
	t.Renewal = cmp.Or(t.Renewal, (t.Lease / 3).Truncate(time.Millisecond))
	t.OwnerMargin = cmp.Or(t.OwnerMargin, share(t.Lease, 6, 10*time.Second))
	t.ChallengerMargin = cmp.Or(t.ChallengerMargin, 5*time.Second)
	t.StoreTimeout = cmp.Or(t.StoreTimeout, share(t.Renewal, 2, 10*time.Second))
	t.SettleTimeout = cmp.Or(t.SettleTimeout, share(t.Lock, 6, 10*time.Second))
	t.PublishTimeout = cmp.Or(t.PublishTimeout, share(t.Lock, 3, 30*time.Second))
	t.BusyWait = cmp.Or(t.BusyWait, share(3*t.Lock, 5, 20*time.Second))
	t.Keep = cmp.Or(t.Keep, 30*day)

	margin, grace := 15*time.Minute, minGrace
	for _, h := range handlers {
		if window := h.KeyWindow.Value; window > 0 {
			// Half of the spare time is a safety margin. The other half is for retries.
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

// Takeover returns how long a crashed worker's task waits for another worker.
func (t Timing) Takeover() time.Duration { return max(t.Lock, t.Lease+t.ChallengerMargin) }

// Drain returns how long tasks may keep running after SIGTERM.
func (t Timing) Drain() time.Duration { return t.Grace - t.shutdown() }

// shutdown returns the time needed to release a claim, settle its message and exit.
func (t Timing) shutdown() time.Duration { return t.StoreTimeout + t.SettleTimeout + Closing }

// Worker returns the durations as settings named after the worker's flags.
func (t Timing) Worker() Worker {
	return Worker{
		Process: Process{
			StoreTimeout:  Is("-store-timeout", t.StoreTimeout),
			SettleTimeout: Is("-settle-timeout", t.SettleTimeout),
			LockRenewal:   Constant("the lock renewal interval", t.Lock/3),
			Grace:         Is("-grace", t.Grace),
		},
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

// Flags returns the durations as worker arguments.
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
