package deadletter

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func TestVerdict_AtLeastOnceIsSafeAndNamesTheRepeat(t *testing.T) {
	now := time.Now()
	for _, reason := range []string{message.AttemptsExhausted, message.DeadlinePassed, message.DownstreamRejected} {
		for atLeastOnce, want := range map[bool]Verdict{true: Safe, false: OutcomeUnknown} {
			c := &claim.Claim{Status: claim.StatusFailed, Journal: journal.Journal{
				Plan:    journal.PlanOf([]handler.Step{{Idempotent: true, AtLeastOnce: atLeastOnce}}),
				Pending: journal.Pending{FirstCallAt: now.Add(-72 * time.Hour)},
				Failure: &journal.Failure{Reason: reason, Outcome: journal.EffectUnknown},
			}}
			if got, why := judgeClaim(c, now, "", ""); got != want || strings.Contains(why, "at least once") != atLeastOnce {
				t.Errorf("%s, at least once %t: got %s (%s), want %s", reason, atLeastOnce, got, why, want)
			}
		}
	}
}
