package claim_test

import (
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// If a claim does not list its handler's steps, Resolve cannot check the step that an operator names. The worker
// checks it in the next run (claim/C15, C11).
func TestResolve_NamedStepOfAClaimWithoutAPlan(t *testing.T) {
	req := request(ofRun(2), func(a *claim.Request) { a.Plan.Steps = []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}} })
	failed := claim.Claim{
		Status: claim.StatusFailed, Run: 1, Fence: 1, Starts: 1, Fingerprint: req.Fingerprint,
		Journal: journal.Journal{
			Plan:    journal.Plan{Idempotent: true},
			Pending: journal.Pending{Unrecorded: 1},
			Failure: &journal.Failure{Reason: message.KeyWindowPassed, Outcome: journal.EffectUnknown},
		},
	}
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

// An operator who wants to correct the value of the resolved step "charge" may name the failed step "ship" by
// mistake. That must not resolve "ship" if it had no effect (claim/C15).
func TestResolve_EarlierReferenceDoesNotResolveAStepWithoutAnEffect(t *testing.T) {
	failed := claim.Claim{
		Status: claim.StatusFailed, Run: 2, Fence: 2, Starts: 1,
		Journal: journal.Journal{
			Plan:        journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}},
			Pending:     journal.Pending{Unrecorded: 2},
			Steps:       journal.Steps{"charge": {Ref: "ch_1"}},
			Resolutions: []journal.Resolution{{Run: 1, Step: "charge"}},
		},
	}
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
