package control

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Lag specifies how far a read replica trails writes, in commits or in emulator time. Set exactly one field.
type Lag struct {
	Commits  int      `json:"commits,omitempty"`
	Duration Duration `json:"duration,omitzero"`
}

// LagState is an element of the GET /control/lag response.
type LagState struct {
	Container string `json:"container"` // empty for the default lag
	Lag
}

// lagLimit is the longest replica lag that SetLag accepts.
const lagLimit = 24 * time.Hour

// SetLag sets the replica lag of a Cosmos DB container, or the default for all containers if container is "". The
// replica starts with the current data and falls behind on later commits. Writes, batches, strong reads and reads with
// a newer session token see current data.
func (h *Hub) SetLag(container string, l Lag) error {
	var mistakes []error
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	if container != strings.ToLower(container) {
		wrong("container %q: must be lower case", container)
	}
	if l.Commits < 0 || l.Duration < 0 {
		wrong("commits %d, duration %v: cannot be negative", l.Commits, l.Duration)
	}
	if (l.Commits == 0) == (l.Duration == 0) {
		wrong(`set either commits (a number) or duration (such as "5s"); use DELETE to remove a lag`)
	}
	if time.Duration(l.Duration) > lagLimit {
		wrong("duration %v: must be at most %v", l.Duration, lagLimit)
	}
	if err := errors.Join(mistakes...); err != nil {
		return err
	}
	h.changeLags(func(all map[string]*Lag) { all[container] = &l })
	return nil
}

// EndLag removes the simulated replica lag of a container, or the default lag if container is "".
func (h *Hub) EndLag(container string) {
	h.changeLags(func(all map[string]*Lag) { delete(all, container) })
}

func (h *Hub) changeLags(change func(map[string]*Lag)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := maps.Clone(*h.lags.Load())
	change(next)
	h.lags.Store(&next)
}

// LagOf returns a Cosmos DB container's simulated replica lag, or nil. It returns the same pointer until the lag
// is changed.
func (h *Hub) LagOf(container string) *Lag {
	all := *h.lags.Load()
	if len(all) == 0 {
		return nil
	}
	if l, ok := all[container]; ok {
		return l
	}
	return all[""]
}

// Lags lists the simulated replica lags, ordered by container.
func (h *Hub) Lags() []LagState {
	all := *h.lags.Load()
	states := make([]LagState, 0, len(all))
	for _, container := range slices.Sorted(maps.Keys(all)) {
		states = append(states, LagState{container, *all[container]})
	}
	return states
}
