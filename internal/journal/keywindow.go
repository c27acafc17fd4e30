package journal

import "time"

// KeyWindow is the time for which the downstream retains an idempotency key. After it, a
// repeated call could be applied a second time.
type KeyWindow struct {
	Length time.Duration // 0 if no step is idempotent
	Margin time.Duration // no call starts this close to the end
}

// Usable returns how long after the first call another call may start.
func (w KeyWindow) Usable() time.Duration { return w.Length - w.Margin }

// Passed reports whether a key first used at firstCall may expire during a call that starts now.
func (w KeyWindow) Passed(firstCall, now time.Time) bool {
	return !now.Before(firstCall.Add(w.Usable()))
}
