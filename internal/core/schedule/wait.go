package schedule

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// MaxOverlapWait is how long a time waits for the previous task.
const MaxOverlapWait = 24 * time.Hour

// Wait is what delays a time that has passed (T3).
type Wait struct {
	Paused  bool      // the time waits until its type is resumed
	Running bool      // the previous task has not ended
	Until   time.Time // when the time may start, unless the type is paused or that task ends sooner
}

// Wait returns what delays the time due. previous is the claim of i.Last, or nil if there is none.
func (i Item) Wait(due time.Time, pause typestate.Pause, previous *claim.Claim) Wait {
	w := Wait{Paused: pause.Paused, Until: message.Latest(message.Latest(due, i.Last.NamedAt), pause.ResumedAt)}
	if previous != nil && previous.Status == claim.StatusInProgress && !previous.Discarded() {
		w.Running, w.Until = true, w.Until.Add(MaxOverlapWait)
	}
	return w
}

// Over reports whether the time may start.
func (w Wait) Over(now time.Time) bool { return !w.Paused && (!w.Running || !now.Before(w.Until)) }
