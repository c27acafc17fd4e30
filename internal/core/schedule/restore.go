package schedule

import (
	"cmp"
	"slices"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// Period has the times after After, up to and including Through.
type Period struct {
	After   time.Time `json:"after"`
	Through time.Time `json:"through"`
}

// Restore returns the item of a restored database. It continues from now, because any earlier time may have run (T1).
func (i Item) Restore(now time.Time) Item {
	after := i.Through
	if i.Last.Unrecorded() {
		after, i.Last = i.Last.Due.Add(-time.Second), Occurrence{}
	} else if i.Through.Equal(i.Doubted.Through) { // a repeat
		after = cmp.Or(i.Doubted.After, after)
	}
	i.Through = message.Latest(i.Through, now)
	i.Doubted = Period{after, i.Through}
	return i
}

// MayHaveRun returns the times that the last restore has left in doubt.
func (i Item) MayHaveRun(times cron.Times) []time.Time {
	if i.Doubted.Through.IsZero() {
		return nil
	}
	i.Through = i.Doubted.After
	return slices.Collect(i.Passed(times, i.Doubted.Through))
}
