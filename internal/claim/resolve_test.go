package claim_test

import (
	"testing"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// A claim without a plan cannot check the step that an operator names, so the worker does.
func TestResolve_NamedStepOfAClaimWithoutAPlan(t *testing.T) { // C15 C11
	req := request(ofRun(2), func(a *claim.Request) { a.Plan.Steps = []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}} })
	failed := claim.Document{
		Status: claim.StatusFailed, Run: 1, Fence: 1, Starts: 1, Keyed: true, Fingerprint: req.Fingerprint,
		Failure: &journal.Failure{Reason: message.KeyWindowPassed, Outcome: journal.EffectUnknown},
	}.Claim()
	for step, want := range map[string]claim.Kind{"charge": claim.Acquired, "ship": claim.Failed, "misspelt": claim.Failed} {
		resolved, _, err := claim.Resolve(failed, claim.ResolveRequest{Run: 1, Step: step, Ref: "r", Now: req.Now()}, "operator", policy)
		if err != nil {
			t.Fatal(err)
		}
		if _, v, _ := claim.Acquire(&resolved, 0, req, "worker", policy); v.Kind != want {
			t.Errorf("after a resolve of %s: %s, want %s", step, v.Kind, want)
		}
	}
}

// An operator who corrects a value may leave the failed step's name in a form or command.
func TestResolve_EarlierReferenceDoesNotResolveAStepWithoutAnEffect(t *testing.T) { // C15
	failed := claim.Document{
		Status: claim.StatusFailed, Run: 2, Fence: 2, Starts: 1, Plan: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}},
		Steps:       journal.Steps{"charge": {Ref: "ch_1"}},
		Resolutions: []journal.Resolution{{Run: 1, Step: "charge"}},
	}.Claim()
	for _, test := range []struct {
		effect, step, ref string
		want              claim.Status // empty: rejected
	}{
		{journal.EffectPartial, "ship", "ch_1", ""},
		{journal.EffectPartial, "charge", "ch_1", claim.StatusFailed},
		{journal.EffectPartial, "ship", "parcel_1", claim.StatusCompleted},
		{journal.EffectUnknown, "ship", "ch_1", claim.StatusCompleted},
	} {
		failed.Failure = &journal.Failure{Reason: message.InvalidPayload, Outcome: test.effect}
		next, write, err := claim.Resolve(failed, claim.ResolveRequest{Run: 2, Step: test.step, Ref: test.ref, Value: []byte(`{"id":1}`)}, "operator", policy)
		if rejected := test.want == ""; write == rejected || (err != nil) != rejected || !rejected && next.Status != test.want {
			t.Errorf("%+v: %s, written %t, %v", test, next.Status, write, err)
		}
	}
}
