package schedule

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// A renamed handler has a new item. After a rollback, the old item has therefore missed the times that ran under the new
// name. Nothing declares a rename, so a worker infers it from the workers' registrations (T7).

const (
	// lookBack is the age of the oldest time whose task is looked up under another name. By default, no claim lasts longer.
	lookBack = 30 * 24 * time.Hour
	// maxLookups limits the times that are looked up between two writes of the item.
	maxLookups = 100
)

// Deployment is one configuration of a consumer's workers, which need not be live.
type Deployment struct {
	Schedules map[string]message.Schedule // by type
	Since     time.Time                   // when its first worker started
}

// skipRenamed skips the missed times that have started under another name (T7). It reports whether it has changed the
// item. If it has not, no such time is next.
func (r *Runner) skipRenamed(ctx context.Context) (changed bool, err error) {
	next, now := r.item.Item, r.item.Now
	if next.Consumer != r.Own.Consumer {
		return false, nil
	}
	// A time that this worker reaches punctually is not missed, although an unrelated schedule may have been quicker.
	if !r.punctual || now.Sub(r.times.Next(next.Through)) > Interval {
		next.TookOver, err = r.findRenames(ctx)
	}
	if err != nil {
		return false, err
	}
	next, renamed, err := next.skipStarted(r.times, now, func(taskType string, due time.Time) (bool, error) {
		c, err := r.Claims.ReadPrimary(ctx, r.ClaimID(taskType, Key(taskType, due)))
		return c != nil && !c.AwaitsMessage(), err
	})
	skipped := next.Skipped - r.item.Skipped
	changed = skipped > 0 || !maps.EqualFunc(next.TookOver, r.item.TookOver, time.Time.Equal)
	if err == nil && changed {
		err = r.save(ctx, next)
	}
	if err != nil {
		return false, err
	}
	r.punctual = true
	r.warnSkipped(ctx, skipped-renamed, whyNotNamed)
	if renamed > 0 {
		r.Log.LogAttrs(ctx, slog.LevelInfo, "scheduled times have already started under another name", slog.Int("count", renamed),
			slog.String("key", next.Renamed[len(next.Renamed)-1].Key))
	}
	return changed, nil
}

// findRenames returns the item's TookOver, with the schedules that have come in its place since its last time.
func (r *Runner) findRenames(ctx context.Context) (map[string]time.Time, error) {
	deployments, err := r.Store.Deployments(ctx, r.Own.Consumer)
	if err != nil {
		return nil, err
	}
	tookOver := map[string]time.Time{}
	for other, at := range r.item.TookOver {
		if r.item.Now.Sub(at) <= maxCounted {
			tookOver[other] = at
		}
	}
	for _, other := range r.alike(deployments) {
		item, err := r.Store.Read(ctx, other)
		if err != nil {
			return nil, err
		}
		// A schedule that has taken over from this one counts as registered then, so that deploying a rename again repeats no time.
		since := message.Latest(firstRegistered(other, item.Item, deployments), item.TookOver[r.Type])
		at, known := tookOver[other]
		coversMissed := known && r.times.Next(at).After(r.item.Now)
		// An attempt at a rename that was given up before its first time has left an item, but no other schedule in its place.
		retried := r.item.Last.Due.IsZero() && slices.Contains(r.Handlers, other)
		if (since.After(r.item.lastTime()) || retried) && !coversMissed {
			tookOver[other] = r.item.Now
		}
	}
	return tookOver, nil
}

// alike returns the types that this worker does not schedule, and that were deployed with the item's expression and zone
// but without its type.
func (r *Runner) alike(deployments []Deployment) (types []string) {
	for _, d := range deployments {
		_, together := d.Schedules[r.Type]
		for other, s := range d.Schedules {
			_, own := r.Schedules[other]
			if !together && !own && s.Expression() == r.item.Expression() && s.Zone == r.item.Zone && !slices.Contains(types, other) {
				types = append(types, other)
			}
		}
	}
	return types
}

// firstRegistered returns the earliest time at which a worker is known to have scheduled a type. Neither source is
// complete: registrations expire, and an item of release 0.7.0 has no Since.
func firstRegistered(taskType string, item Item, deployments []Deployment) time.Time {
	first := item.Since
	for _, d := range deployments {
		_, has := d.Schedules[taskType]
		if has && (first.IsZero() || d.Since.Before(first)) {
			first = d.Since
		}
	}
	return first
}

// lastTime returns the time that was named last, or else how far the item has come.
func (i Item) lastTime() time.Time {
	if i.Last.Due.IsZero() {
		return i.Through
	}
	return i.Last.Due
}

// skipStarted returns the item after the missed times that a type of TookOver has started, and how many those are. It
// also passes the times between them that T4 skips, and stops at the first that must start.
func (i Item) skipStarted(times cron.Times, now time.Time, started func(taskType string, due time.Time) (bool, error)) (_ Item, renamed int, _ error) {
	lookups := 0
	for t := range i.Passed(times, now) {
		others := slices.DeleteFunc(slices.Sorted(maps.Keys(i.TookOver)), func(other string) bool { return t.After(i.TookOver[other]) })
		if len(others) == 0 || lookups == maxLookups {
			break
		}
		var key string
		var err error
		if now.Sub(t) <= lookBack {
			key, err = startedKey(others, t, started)
			lookups++
		}
		superseded := i.Missed == message.MissedLatest && !times.Next(t).After(now)
		switch {
		case err != nil:
			return i, 0, err
		case key != "":
			i.Skipped, i.Renamed = i.Skipped+1, appendSkip(i.Renamed, Skip{Due: t, At: now, Key: key})
			renamed++
		case superseded || now.Sub(t) > MaxLate:
			i.skip(t, now)
		default:
			return i, renamed, nil
		}
		i.Through = t
	}
	return i, renamed, nil
}

// startedKey returns the key of the task that one of the types has started for a time, or "".
func startedKey(types []string, due time.Time, started func(string, time.Time) (bool, error)) (string, error) {
	for _, taskType := range types {
		found, err := started(taskType, due)
		if found || err != nil {
			return Key(taskType, due), err
		}
	}
	return "", nil
}
