package schedule

import (
	"context"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// longestPeriod exceeds a month in any zone.
const longestPeriod = 33 * 24 * time.Hour

// change is the replacement of an expression or zone by one with other times.
type change struct {
	old, new cron.Times
	period   cron.Period
	periodic bool // both have one time in each period (T8)
}

func newChange(old, next cron.Times) change {
	period, periodic := old.SharedPeriod(next)
	return change{old, next, period, periodic}
}

// apply returns the item in which the new times apply after "from". The old ones up to then are skipped, except for
// that of the present period (T5, T8).
func (c change) apply(i Item, from, now time.Time) Item {
	from = message.Latest(i.Through, from)
	next := i
	next.Through, next.Owed, next.Covered = from, time.Time{}, time.Time{}
	ran := c.old.Number(c.period, i.Last.Due)
	for t := c.new.Next(from); c.periodic && c.new.Number(c.period, t) <= ran; t = c.new.Next(t) {
		next.Covered = t
	}
	// The handler derives its day from the new zone, so that zone decides which old time belongs to the present period.
	var former time.Time
	own, has := c.inPeriodOf(from, c.new.Next)
	if has && ran < c.new.Number(c.period, from) {
		former, has = c.inPeriodOf(from, func(t time.Time) time.Time { return i.Next(c.old, message.Latest(t, i.Through)) })
		if has && !own.After(from) {
			next.Owed = former
		}
	}
	if !next.Owed.IsZero() && !next.Owed.After(from) { // it was missed, so the item must not pass it
		next.Through, next.Covered = message.Latest(i.Through, former.Add(-time.Second)), own
	}
	for t := range i.Passed(c.old, from) {
		if !t.Equal(former) {
			next.skip(t, now)
		}
	}
	return next
}

// inPeriodOf returns the time of a sequence that is in the same period as at, in the new zone.
func (c change) inPeriodOf(at time.Time, next func(after time.Time) time.Time) (_ time.Time, found bool) {
	if !c.periodic {
		return time.Time{}, false
	}
	want, t := c.new.Number(c.period, at), next(at.Add(-longestPeriod))
	for c.new.Number(c.period, t) < want {
		t = next(t)
	}
	if c.new.Number(c.period, t) > want {
		return time.Time{}, false
	}
	return t, true
}

// adopt returns the item with this worker's schedule. A time of the old expression that an operator has started by hand
// is a run of its period too (T8).
func (r *Runner) adopt(ctx context.Context) (Item, error) {
	own, err := cron.Parse(r.Own.Expression(), r.Own.Zone)
	if err != nil {
		return Item{}, err
	}
	// This worker may have woken for a time that its own expression has too, after the one that decided has gone.
	next := r.item.adopt(r.Own, r.times, own, r.yielded, r.item.Now)
	first := next.Next(own, message.Latest(next.Through, next.Owed))
	former, has := newChange(r.times, own).inPeriodOf(first, r.times.Next)
	if !has || former.Equal(first) {
		return next, nil
	}
	c, err := r.Claims.ReadPrimary(ctx, r.ClaimID(r.Type, Key(r.Type, former)))
	if c != nil && !c.AwaitsMessage() {
		next.Covered = first
	}
	return next, err
}

// nextCovered returns the item's next time if that is to be skipped, because its period has had a run (T8).
func (i Item) nextCovered(times cron.Times) (_ time.Time, found bool) {
	t := times.Next(i.Through)
	return t, t.Before(i.Next(times, i.Through))
}
