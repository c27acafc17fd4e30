package tasks

import (
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
)

// Streak is a series of failed requests of a task's pending step, with no success between them.
type Streak struct {
	First, Last time.Time // when the attempts with the first and the last of them started
	Error       string    // of the last
}

// StreakOf returns the streak that a task in progress has not overcome, or the zero Streak.
func StreakOf(c *claim.Claim) (s Streak) {
	last := LastError(c)
	if last == nil || c.Status != claim.StatusInProgress {
		return s
	}
	for _, a := range slices.Backward(c.Attempts) {
		if a.Wait != "" || a.End != "" && a.End != claim.EndReleased && a.End != claim.EndExpired {
			break
		}
		for _, call := range slices.Backward(a.Calls) {
			polls := call.Status/100 == 2 && call.Effect != handler.Unknown.String() // a Go handler returns an error to be called again
			if call.Error == "" && call.Kind == claim.KindLookup {
				continue
			} else if call.Error == "" || call.Step != last.Step || polls {
				return s
			}
			if s.First = a.At; s.Error == "" {
				s.Last, s.Error = a.At, call.Error
			}
		}
	}
	return s
}
