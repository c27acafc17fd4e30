package deadletter

import (
	"errors"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A signal that an earlier round has read and removed counts too (deadletter/O13).
func TestReplayIn_SkipsATaskWhoseEarlierRoundHadASignal(t *testing.T) {
	for removed := range 2 {
		m, c := Message{Run: 1}, claim.Claim{Run: 1, Status: claim.StatusFailed, Exclusion: claim.Exclusion{Key: "k", Stale: true}}
		m.OriginalEnqueuedAt, c.Failure = time.Now(), &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}
		c.Rounds = journal.Rounds{Ended: 1, Removed: removed}
		m.Judge(&claim.Stored{Claim: c}, time.Now())
		for _, forget := range []bool{false, true} {
			o, signalled := ReplayOptions{NewKey: true, ForgetSignals: forget}, removed > 0
			if _, err := m.ReplayIn(Scope{}, o, 0); errors.As(err, new(ExcludedError)) != signalled || !signalled && err != nil {
				t.Errorf("%d signals, in a selection with %+v: got %v", removed, o, err)
			}
			if _, err := m.ReplayIn(Scope{Named: true}, o, 0); errors.Is(err, ErrForgetsSignals) != (signalled && !forget) || forget && err != nil {
				t.Errorf("%d signals, by itself with %+v: got %v", removed, o, err)
			}
		}
	}
}
