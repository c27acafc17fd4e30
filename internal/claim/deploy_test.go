package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
)

func TestAcquire_WaitsForTheRecordedPlan(t *testing.T) { // C11
	c := held(released, func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{Name: "charge"}} })
	for step, want := range map[string]claim.Kind{"charge": claim.Acquired, "payment": claim.Busy} {
		req := request(func(a *claim.Request) { a.Plan.Steps, a.Deadline = []journal.PlannedStep{{Name: step}}, a.NotAfter })
		if _, v, _ := claim.Acquire(c, 0, req, ours, policy); v.Kind != want {
			t.Errorf("step %s: %s, want %s", step, v.Kind, want)
		}
	}
}

func TestAcquire_LateSafeReplayGetsANewKeyWindow(t *testing.T) { // C14
	c := held(failed, firstCall(requested.Add(-48*time.Hour)))
	next, v, _ := claim.Acquire(c, 0, request(ofRun(2)), ours, policy)
	if c.Replay(requested) != claim.ReplaySafe || v.Kind != claim.Acquired || !next.Pending.FirstCallAt.Equal(requested) || next.Key(next.ID, "") != c.ID {
		t.Errorf("eligibility %d, %s, firstCallAt %v, key %s", c.Replay(requested), v.Kind, next.Pending.FirstCallAt, next.Key(next.ID, ""))
	}
}
