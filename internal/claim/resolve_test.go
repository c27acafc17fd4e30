package claim_test

import (
	"testing"

	"oneeffect/internal/claim"
)

// A claim without a plan cannot check the step that an operator names, so the worker does.
func TestResolve_NamedStepOfAClaimWithoutAPlan(t *testing.T) { // C15 C11
	ask := asking(ofRun(2), func(a *claim.Ask) { a.Plan = claim.Plan{{Name: "charge"}, {Name: "ship"}} })
	failed := claim.Claim{
		Status: claim.Failed, Run: 1, Fence: 1, Starts: 1, Keyed: true, Fingerprint: ask.Fingerprint,
		Failure: &claim.Failure{Reason: claim.KeyWindowPassed, Outcome: claim.EffectUnknown},
	}
	for step, want := range map[string]claim.Kind{"charge": claim.Granted, "ship": claim.Over, "misspelt": claim.Over} {
		resolved, _, err := claim.Resolve(failed, claim.ResolveRequest{Run: 1, Step: step, Ref: "r", Now: ask.Now()}, "operator", terms)
		if err != nil {
			t.Fatal(err)
		}
		if _, v, _ := claim.Take(&resolved, 0, ask, "worker", terms); v.Kind != want {
			t.Errorf("after a resolve of %s: %s, want %s", step, v.Kind, want)
		}
	}
}
