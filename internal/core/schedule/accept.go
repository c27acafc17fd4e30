package schedule

import (
	"cmp"
	"maps"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// Decision is an operator's acceptance of a schedule.
type Decision struct {
	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Reason string    `json:"reason"`
}

// Successor returns the type that now has the position of a schedule. That is its own, unless it has been replaced.
func Successor(all map[string]Item, taskType string) string {
	for range all { // limits a cycle
		if handedOver(all, taskType) {
			taskType = all[taskType].ReplacedBy
		}
	}
	return taskType
}

// Accept returns the item of a held schedule that is a job of its own. The times up to "from" are not its own.
func (i Item) Accept(from time.Time, d Decision) Item {
	i.Through, i.Accepted = message.Latest(i.Through, from), d
	return i.released()
}

func (i Item) released() Item {
	i.HeldBeside, i.ReplacedBy, i.Replaced = nil, "", Decision{}
	return i
}

// Replacement is the declaration that two schedules are one job. Store Old first, so that the two never both run (T10).
type Replacement struct {
	OldType, NewType string
	Old, New         Item
}

// Apply returns the items in which the new schedule continues after the old one's last time. It reports false if the old
// one has never been accepted, and so cannot be why the new one is held.
func (r Replacement) Apply(d Decision) (_ Replacement, ok bool) {
	old, own := r.Old, r.New
	if old.heldNew() { // it has no position to hand over, and stays held
		r.New = own.released()
		return r, len(own.HeldBeside) == 0
	}
	next := own.released()
	if own.unused() || !own.Through.After(old.Through) {
		// If the new expression differs, its workers then replace the old one as in any change (T5, T8).
		next.Owner, next.Through, next.Last, next.Owed, next.Covered = old.Owner, old.Through, old.Last, old.Owed, old.Covered
		next.Since, next.Accepted = old.Since, old.Accepted
		if next.Last.Type = cmp.Or(old.Last.Type, r.OldType); next.Last.Type == r.NewType || old.Last.Due.IsZero() {
			next.Last.Type = ""
		}
		if times, err := cron.Parse(own.Expression(), own.Zone); err == nil && !own.unused() {
			for t := range own.Passed(times, old.Since) { // neither name had a worker
				next.skip(t, d.At)
			}
		}
	}
	next.TookOver = map[string]time.Time{}
	maps.Copy(next.TookOver, old.TookOver)
	maps.Copy(next.TookOver, own.TookOver)
	delete(next.TookOver, r.NewType)
	next.TookOver[r.OldType] = d.At
	old.HeldBeside, old.ReplacedBy, old.Replaced = nil, r.NewType, d
	r.Old, r.New = old, next
	return r, true
}
