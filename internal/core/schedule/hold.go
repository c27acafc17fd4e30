package schedule

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// A renamed handler has another item, and gives its tasks other keys. A worker cannot tell a rename from a new job, so
// it holds the schedule until an operator has declared which it is (T7).

// lapseAfter is how long a schedule that no worker has can still hold another. A registration lasts as long.
const lapseAfter = 30 * 24 * time.Hour

// Deployment is one configuration of a consumer's workers that has run in the last 30 days.
type Deployment struct {
	Schedules map[string]message.Schedule // by type
	Since     time.Time                   // when its first worker started
}

// Held reports whether the schedule starts no time until an operator accepts it.
func (i Item) Held() bool { return len(i.HeldBeside) > 0 || i.ReplacedBy != "" }

// OtherNames returns the types under which the schedule's times may have started too.
func (i Item) OtherNames() []string {
	names := slices.Concat(slices.Sorted(maps.Keys(i.TookOver)), i.HeldBeside)
	if i.ReplacedBy != "" {
		names = append(names, i.ReplacedBy)
	}
	return names
}

// Hold returns why a held schedule starts no time, and the commands that end that. source has taskctl's flags for the source.
func (i Item) Hold(taskType, source string) (cause, remedy string) {
	old := i.ReplacedBy
	cause = fmt.Sprintf("%q has replaced it, so it could repeat that schedule's times", old)
	if old == "" {
		old = "OLD"
		cause = fmt.Sprintf("its worker lacks the schedules %q, so it may be one of them under another name, and repeat its times", i.HeldBeside)
	}
	if len(i.HeldBeside) == 1 {
		old = i.HeldBeside[0]
	}
	accept := "taskctl accept " + source + " --reason TEXT --schedule " + taskType
	return cause, fmt.Sprintf("if it is to take over from %s, stop the workers that have that schedule, and run: %s --replaces %[1]s; if it is another job, run: %[2]s; if it is no longer wanted, deploy without it", old, accept)
}

// unused reports whether the schedule has never named or skipped a time.
func (i Item) unused() bool { return i.Last.Due.IsZero() && i.Skipped == 0 }

// heldNew reports whether the schedule has been held since a worker first had it.
func (i Item) heldNew() bool { return len(i.HeldBeside) > 0 && i.unused() }

// handedOver reports whether the schedule that replaces a type has received its position.
func handedOver(all map[string]Item, taskType string) bool {
	i := all[taskType]
	return i.ReplacedBy != "" && !all[i.ReplacedBy].TookOver[taskType].Before(i.Replaced.At)
}

// mayBeReplacedBy reports whether another schedule may have run in this one's place without a declaration that its item
// still has. Release 0.8.0 renames without one, and drops ReplacedBy when it writes an item.
func (i Item) mayBeReplacedBy(taskType, otherType string, other Item) bool {
	arrived := message.Latest(i.TookOver[otherType], other.TookOver[taskType])
	if i.Last.Due.IsZero() {
		arrived = message.Latest(arrived, i.Since)
	}
	if other.Since.After(i.Last.Due) {
		arrived = message.Latest(arrived, other.Since)
	}
	return arrived.After(message.Latest(i.Accepted.At, other.Accepted.At))
}

// lapsed reports whether no worker has had a schedule for lapseAfter, while others ran.
func lapsed(taskType string, i Item, deployments []Deployment, now time.Time) bool {
	registered := slices.ContainsFunc(deployments, func(d Deployment) bool { _, has := d.Schedules[taskType]; return has })
	othersRan := slices.ContainsFunc(deployments, func(d Deployment) bool { return now.Sub(d.Since) > lapseAfter })
	return !registered && othersRan && now.Sub(i.Through) > lapseAfter
}

// lacked returns the sorted types of the consumer's schedules that this worker lacks, that still count, and that match.
func (r *Runner) lacked(ctx context.Context, matches func(string, Item) bool) (types []string, _ error) {
	all, err := r.Store.All(ctx, r.Own.Consumer)
	if err != nil {
		return nil, err
	}
	for other, item := range all {
		if _, has := r.Schedules[other]; !has && !item.heldNew() && !handedOver(all, other) && matches(other, item) {
			types = append(types, other)
		}
	}
	if len(types) == 0 {
		return nil, nil
	}
	slices.Sort(types)
	deployments, err := r.Store.Deployments(ctx, r.Own.Consumer)
	return slices.DeleteFunc(types, func(other string) bool { return lapsed(other, all[other], deployments, r.item.Now) }), err
}

func anySchedule(string, Item) bool { return true }

// create stores the first item of this worker's schedule.
func (r *Runner) create(ctx context.Context) (time.Duration, error) {
	beside, err := r.lacked(ctx, anySchedule)
	if err != nil {
		return 0, err
	}
	return r.replace(ctx, Item{Owner: r.Own, Through: r.item.Now, Since: r.item.Now, HeldBeside: beside})
}

// reviewHold holds or releases a stored schedule of this worker's consumer. It makes no request for one that is on time.
func (r *Runner) reviewHold(ctx context.Context) error {
	next, due := r.item.Item, r.item.Next(r.times, r.item.Through)
	missed := !due.After(r.yielded) || r.item.Now.Sub(due) > Interval
	var err error
	switch {
	case next.ReplacedBy != "":
	case next.heldNew():
		next.HeldBeside, err = r.lacked(ctx, anySchedule)
		next.Since = r.item.Now
	case missed || next.Held():
		next.HeldBeside, err = r.lacked(ctx, func(other string, item Item) bool {
			return !item.Last.Due.Before(due) && r.item.mayBeReplacedBy(r.Type, other, item)
		})
	}
	if err != nil || slices.Equal(next.HeldBeside, r.item.HeldBeside) {
		return err
	}
	return r.write(ctx, next, "")
}

// warnHeld logs the warning for which the alert searches.
func (r *Runner) warnHeld(ctx context.Context) {
	cause, remedy := r.item.Hold(r.Type, r.Source)
	r.Log.LogAttrs(ctx, slog.LevelWarn, "schedule cannot start its tasks yet", slog.String("cause", cause), slog.String("remedy", remedy))
}
