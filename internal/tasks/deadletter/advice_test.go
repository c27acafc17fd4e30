package deadletter

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// If the downstream has rejected a call but the task's effect is unknown, the replay advice must set NotBefore, the
// earliest time for a replay with an assertion. Without NotBefore, the dashboard and taskctl do not let the operator
// assert that nothing was applied.
func TestAdvice_OffersAnAssertionForARejectionInDoubt(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 400e6, time.UTC)
	roundedUp := time.Date(2026, 3, 1, 12, 1, 1, 0, time.UTC)
	for effect, want := range map[string]time.Time{journal.EffectUnknown: roundedUp, journal.EffectNone: {}} {
		c := claim.Claim{Status: claim.StatusFailed, Run: 1, Fence: 2, Journal: journal.Journal{
			Plan: journal.Plan{Steps: []journal.PlannedStep{{}}, Idempotent: true}, Pending: journal.Pending{FirstCallAt: now},
			Failure: &journal.Failure{Reason: message.DownstreamRejected, Outcome: effect},
		}}
		e := execution.Execution{Status: execution.Failed, Run: 1, EndedAt: now, NotAfter: now.Add(time.Hour), Failure: &execution.Failure{Reason: c.Failure.Reason, Outcome: effect}}
		if a := (Record{Execution: &e, Claim: &c, Effect: effect, Delay: time.Minute, Now: now}).Advice(); a.Verdict != Safe || !a.NotBefore.Equal(want) {
			t.Errorf("effect %s: %+v, want safe and notBefore %v", effect, a, want)
		}
	}
}
