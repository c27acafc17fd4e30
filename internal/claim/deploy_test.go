package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
)

func TestTake_WaitsForTheRecordedPlan(t *testing.T) { // C11
	c := held(released, func(c *claim.Claim) { c.Plan = claim.Plan{{Name: "charge"}} })
	for step, want := range map[string]claim.Kind{"charge": claim.Acquired, "payment": claim.Busy} {
		ask := asking(func(a *claim.Request) { a.Plan, a.Deadline = claim.Plan{{Name: step}}, a.NotAfter })
		if _, v, _ := claim.Acquire(c, 0, ask, ours, terms); v.Kind != want {
			t.Errorf("step %s: %s, want %s", step, v.Kind, want)
		}
	}
}

func TestTake_LateSafeReplayGetsANewKeyWindow(t *testing.T) { // C14
	c := held(failed, firstCall(asked.Add(-48*time.Hour)))
	next, v, _ := claim.Acquire(c, 0, asking(ofRun(2)), ours, terms)
	if c.Replay(asked) != claim.ReplaySafe || v.Kind != claim.Acquired || !next.FirstCallAt.Equal(asked) || next.Key("") != c.ID {
		t.Errorf("eligibility %d, %s, firstCallAt %v, key %s", c.Replay(asked), v.Kind, next.FirstCallAt, next.Key(""))
	}
}
