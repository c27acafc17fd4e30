package schedule

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

const (
	// MaxLate is how long after its time a task may start. No claim expires sooner, so a repeated start finds its task.
	MaxLate = message.TaskLifetime
	// MaxAhead is how long before its time a task may be started by hand, if keys are forgotten. None is forgotten sooner.
	MaxAhead = message.TaskLifetime
	// MaxSkips limits Item.Skips.
	MaxSkips = 10

	maxCounted = 366 * 24 * time.Hour // limits the work of counting missed times
)

// Owner is a schedule, and the consumer whose workers run it.
type Owner struct {
	Consumer string `json:"consumer"`
	message.Schedule
}

// Item is the stored state of one task type's schedule. Its times are by the clock of Cosmos DB.
type Item struct {
	Owner
	Through time.Time  `json:"through"`          // every time up to this one has been named or skipped
	Last    Occurrence `json:"last,omitzero"`    // the time that was named last
	Skipped int        `json:"skipped,omitzero"` // how many times will never run
	Skips   []Skip     `json:"skips,omitempty"`  // the newest of those, oldest first; up to MaxSkips

	// The last change of the expression has set these two (T8). They mean nothing once Through has passed them.

	Owed    time.Time `json:"owed,omitzero"`    // a time of the former expression that still runs
	Covered time.Time `json:"covered,omitzero"` // the expression's times up to this one are skipped

	Doubted Period `json:"doubted,omitzero"` // the times that may have run since the point of the last restore

	// The fields below serve T7 and T10. Release 0.8.0 drops the first four when it writes the item.

	HeldBeside []string `json:"heldBeside,omitempty"` // the types of the schedules that this one may be under another name
	ReplacedBy string   `json:"replacedBy,omitzero"`  // the type that continues this schedule
	Replaced   Decision `json:"replaced,omitzero"`    // who has declared that
	Accepted   Decision `json:"accepted,omitzero"`    // who has declared this schedule a job of its own

	Since    time.Time            `json:"since,omitzero"`     // when the schedule began, or the one that it continues
	TookOver map[string]time.Time `json:"tookOver,omitempty"` // when this schedule came in the place of each of those types
	Renamed  []Skip               `json:"renamed,omitempty"`  // the times that release 0.8.0 has skipped after a rename; only preserved
}

// Skip is a time that never starts by itself.
type Skip struct {
	Due time.Time `json:"due"`
	At  time.Time `json:"at"`           // when it was skipped
	Key string    `json:"key,omitzero"` // in Item.Renamed: the key of the task that the time has
}

// Occurrence is a time that a worker has named.
type Occurrence struct {
	Due     time.Time `json:"due"`
	NamedAt time.Time `json:"namedAt"`
	Claim   string    `json:"claim,omitzero"` // the id of its task, once the start is recorded
	Type    string    `json:"type,omitzero"`  // the type of its task, if a replaced schedule has named the time
}

// Key returns the key of the time's task. taskType is that of the item.
func (o Occurrence) Key(taskType string) string { return Key(cmp.Or(o.Type, taskType), o.Due) }

// Unrecorded reports whether the time is named, and its task is not known to have started.
func (o Occurrence) Unrecorded() bool { return !o.Due.IsZero() && o.Claim == "" }

// Key returns the key of the task for a time. Stored claims depend on this function: never change its result.
func Key(taskType string, due time.Time) string {
	return taskType + "@" + due.UTC().Format(time.RFC3339)
}

// Payload returns the payload of the task for a time. Stored claims depend on it too.
func Payload(due time.Time) []byte {
	return fmt.Appendf(nil, `{"due":%q}`, due.UTC().Format(time.RFC3339))
}

// Next returns the first time after the given one that is to run. times are those of the item's expression.
func (i Item) Next(times cron.Times, after time.Time) time.Time {
	next := times.Next(message.Latest(after, i.Covered))
	if i.Owed.After(after) && i.Owed.Before(next) {
		return i.Owed
	}
	return next
}

// Passed yields, in order, the times that have passed and are neither named nor skipped. It omits those over a year old.
func (i Item) Passed(times cron.Times, now time.Time) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := i.Next(times, message.Latest(i.Through, now.Add(-maxCounted)))
		for !t.After(now) && yield(t) {
			t = i.Next(times, t)
		}
	}
}

// name returns the item with the next time to start, unless all missed times are too late (T4).
func (i Item) name(times cron.Times, now time.Time) Item {
	var due time.Time
	for t := range i.Passed(times, now) {
		if !due.IsZero() {
			i.skip(due, now)
		}
		if now.Sub(t) > MaxLate {
			i.skip(t, now)
		} else if due = t; i.Missed == message.MissedAll {
			break
		}
	}
	if i.Through = now; !due.IsZero() {
		i.Through, i.Last = due, Occurrence{Due: due, NamedAt: now}
	}
	return i
}

// adopt returns the item with another schedule or consumer (T5, T6). times are those of the present schedule, and own
// those of the new one, which applies to the times after "from".
func (i Item) adopt(o Owner, times, own cron.Times, from, now time.Time) Item {
	if !own.Equal(times) {
		i = newChange(times, own).apply(i, from, now)
	}
	if o.Consumer != i.Consumer && i.Last.Unrecorded() { // its task may have started, under an id that o would not derive
		i = i.abandon(now)
	}
	i.Owner = o
	return i
}

// abandon returns the item without its unrecorded time.
func (i Item) abandon(now time.Time) Item {
	i.skip(i.Last.Due, now)
	i.Last = Occurrence{}
	return i
}

func (i *Item) skip(due, now time.Time) {
	i.Skipped++
	i.Skips = append(slices.Clip(i.Skips[max(len(i.Skips)-MaxSkips+1, 0):]), Skip{Due: due, At: now})
}
