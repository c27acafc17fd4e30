package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
)

func TestTake_WaitsForTheRecordedPlan(t *testing.T) { // C11
	c := held(released, func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{Name: "charge"}} })
	for step, want := range map[string]claim.Kind{"charge": claim.Acquired, "payment": claim.Busy} {
		ask := asking(func(a *claim.Request) { a.Plan.Steps, a.Deadline = []journal.PlannedStep{{Name: step}}, a.NotAfter })
		if _, v, _ := claim.Acquire(c, 0, ask, ours, terms); v.Kind != want {
			t.Errorf("step %s: %s, want %s", step, v.Kind, want)
		}
	}
}

func TestTake_LateSafeReplayGetsANewKeyWindow(t *testing.T) { // C14
	c := held(failed, firstCall(asked.Add(-48*time.Hour)))
	next, v, _ := claim.Acquire(c, 0, asking(ofRun(2)), ours, terms)
	if c.Replay(asked) != claim.ReplaySafe || v.Kind != claim.Acquired || !next.Pending.FirstCallAt.Equal(asked) || next.Key(next.ID, "") != c.ID {
		t.Errorf("eligibility %d, %s, firstCallAt %v, key %s", c.Replay(asked), v.Kind, next.Pending.FirstCallAt, next.Key(next.ID, ""))
	}
}
