package deadletter

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The effect, and not the verdict, decides whether a discard needs a confirmation (deadletter/O11).
func TestNeedsConfirmation_FollowsTheEffectOfTheClaim(t *testing.T) {
	for effect, want := range map[string]bool{journal.EffectNone: false, journal.EffectCompensated: false, journal.EffectPartial: true, journal.EffectUnknown: true} {
		m, c := Message{Run: 1}, claim.Claim{Run: 1, Status: claim.StatusFailed}
		m.OriginalEnqueuedAt, c.Failure = time.Now(), &journal.Failure{Reason: message.DownstreamRejected, Outcome: effect}
		if m.Judge(&claim.Stored{Claim: c}, time.Now()); NeedsConfirmation(m.Effect()) != want {
			t.Errorf("%s, with the verdict %q: want %v", effect, m.Verdict, want)
		}
	}
}
