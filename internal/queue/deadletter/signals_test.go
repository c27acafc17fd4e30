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
		o, signalled := ReplayOptions{NewKey: true}, removed > 0
		_, err := m.ReplayIn(Scope{}, o, 0)
		if errors.As(err, new(ExcludedError)) != signalled || !signalled && err != nil || (m.SignalWarning(o) != "") != signalled {
			t.Errorf("%d signals: got %v and the warning %q", removed, err, m.SignalWarning(o))
		}
	}
}
