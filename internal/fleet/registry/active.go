package registry

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// releasedStoreTimeout is the -store-timeout that is assumed for a worker whose registration does not state one.
	// That flag's default depends on other settings, but never exceeds this value.
	releasedStoreTimeout = 10 * time.Second
	// clockMargin is how far a worker's estimate of Cosmos DB's clock is assumed to be off, at most.
	clockMargin = 3 * time.Second
)

// The values of Activity.State.
const (
	ActivityRunning  = "running"  // the worker is live, or was killed recently
	ActivityDraining = "draining" // the worker has stopped receiving, and has not recorded its exit
	ActivityExited   = "exited"   // the worker has exited or stopped renewing, but a write may still be in flight
	ActivityLeased   = "leased"   // a claim whose lease has not expired
)

// Activity is a worker or claim that may still have a downstream call or a Cosmos DB write in flight.
type Activity struct {
	State  string    `json:"state"`
	Worker string    `json:"worker"`
	Source string    `json:"source,omitzero"`
	Claim  string    `json:"claim,omitzero"`
	Until  time.Time `json:"until"` // when the activity ends at the latest, unless the worker renews its registration or lease
}

// quietAt returns the time after which the worker can have no call or write in flight, unless it renews its
// registration. A worker that has not recorded its exit is assumed to run for LiveFor after it was last seen. The platform
// kills a draining worker after two minutes, and LiveFor is longer.
func (w Worker) quietAt() time.Time {
	end := w.LastSeen
	if !w.Exited {
		end = end.Add(LiveFor)
	}
	return end.Add(cmp.Or(time.Duration(w.StoreSeconds*float64(time.Second)), releasedStoreTimeout) + clockMargin)
}

// Active returns the workers of a source that may have a call or a write in flight. An empty source selects all.
func (r Record) Active(source string, now time.Time) (active []Activity) {
	for _, w := range r.Workers {
		a := Activity{State: ActivityExited, Worker: w.ID, Source: r.Setups[w.Setup].Source(), Until: w.quietAt()}
		switch {
		case source != "" && a.Source != "" && !strings.EqualFold(a.Source, source):
			continue
		case w.Live(now):
			a.State = ActivityRunning
		case w.Stopped && !w.Exited:
			a.State = ActivityDraining
		}
		if now.Before(a.Until) {
			active = append(active, a)
		}
	}
	slices.SortFunc(active, func(a, b Activity) int { return cmp.Or(cmp.Compare(a.Worker, b.Worker), a.Until.Compare(b.Until)) })
	return active
}

// LiveSince reports whether a worker with this id is live, and was already running at the given time. The time
// matters because a restarted process may have the id of its predecessor.
func (r Record) LiveSince(id string, since, now time.Time) bool {
	for _, w := range r.Workers {
		if w.ID == id && w.Live(now) && !w.StartedAt.After(since.Add(clockMargin)) {
			return true
		}
	}
	return false
}

// MayClaim reports whether a worker that receives from source may hold claims under the given consumer name, which is
// empty for the orchestrator's tasks. If no worker has registered a non-empty name, the name's source is unknown, so
// MayClaim returns true.
func (f Fleet) MayClaim(source, consumer string) bool {
	uses := func(r Registration) bool { return r.Consumer == consumer }
	return source == "" || slices.ContainsFunc(f.Of(source), uses) || consumer != "" && !slices.ContainsFunc(f.Everywhere().Registrations, uses)
}
