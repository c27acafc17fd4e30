package claim

import (
	"time"
)

// Clock measures elapsed time in this process (C5). Its readings are compared only with
// each other, never with another process or a server (C6).
type Clock func() Reading

// Reading is both of a machine's clocks at one moment. The monotonic clock stops while the
// machine sleeps, and the wall clock can be set, so the larger difference counts.
type Reading struct {
	Monotonic time.Time // only for differences
	Wall      time.Time // without a monotonic reading
}

func (r Reading) since(earlier Reading) time.Duration {
	return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))
}

func (m *Manager) now() Reading {
	if m.Clock != nil {
		return m.Clock()
	}
	now := time.Now()
	return Reading{Monotonic: now, Wall: now.Round(0)}
}
