package claim

import (
	"slices"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

// Operators are shown each step's idempotency key. If no call was recorded, the key must be derived. It is then shown
// only if its format, such as bare or quoted, was stored before the call (claim/C25).
func TestSent_WithoutARecordedCall(t *testing.T) {
	route := handler.Route{Sent: handler.Sent{KeyIn: "Key", Downstream: "api"}, Form: handler.Bare}
	sent := func(step, key string, unconfirmed bool) wire.StepSent {
		return wire.StepSent{Step: step, Sent: wire.Sent{Key: key, KeyIn: "Key", Downstream: "api"}, Unconfirmed: unconfirmed}
	}
	called := func(s wire.StepSent, effect handler.Kind) []Attempt {
		return []Attempt{{Calls: []CallRecord{{Step: s.Step, Effect: effect.String(), Sent: handler.Sent(s.Sent)}}}, {}}
	}
	finishPay := func(c *Claim) { c.Steps, c.Pending.Unrecorded = journal.Steps{"pay": {}}, 0 }
	for name, test := range map[string]struct {
		change func(*Claim)
		want   []wire.StepSent
	}{
		"its worker died":      {func(*Claim) {}, []wire.StepSent{sent("pay", "t/pay", true)}},
		"no call was possible": {func(c *Claim) { c.Pending.Unrecorded = 0 }, nil},
		"an operation is polled": {
			func(c *Claim) { c.Pending.Accepted = &journal.Operation{} }, []wire.StepSent{sent("pay", "t/pay", false)},
		},
		"a released worker wrote the plan": {func(c *Claim) { c.Plan.Steps = []journal.PlannedStep{{Name: "pay"}} }, nil},
		"there is no plan":                 {func(c *Claim) { c.Plan.Steps = nil }, nil},
		"a new key has not been used": {
			func(c *Claim) {
				c.KeyRun, c.Pending.Unrecorded, c.Attempts = 2, 0, called(sent("pay", "t/pay", false), handler.NotApplied)
			}, nil,
		},
		"its worker died under a new key": {
			func(c *Claim) { c.KeyRun, c.Attempts = 2, called(sent("pay", "t/pay", false), handler.NotApplied) },
			[]wire.StepSent{sent("pay", "t/pay/key/2", true)},
		},
		"its worker died after the form had changed": {
			func(c *Claim) { c.Attempts = called(sent("pay", `"t/pay"`, false), handler.Unknown) }, []wire.StepSent{sent("pay", "t/pay", true)},
		},
		"a released worker finished the step": {
			func(c *Claim) { finishPay(c); c.Attempts = called(wire.StepSent{Step: "pay"}, handler.Applied) }, nil,
		},
		"the history has dropped the call": {
			func(c *Claim) { finishPay(c); c.Attempts = make([]Attempt, MaxAttempts) }, []wire.StepSent{sent("pay", "t/pay", false)},
		},
		"the history has dropped the call, and the keys have changed": {
			func(c *Claim) { finishPay(c); c.KeyRun, c.Attempts = 2, make([]Attempt, MaxAttempts) }, nil,
		},
	} {
		c := Claim{ID: "t", Status: StatusInProgress, Journal: journal.Journal{
			Plan:    journal.Plan{Idempotent: true, Steps: []journal.PlannedStep{{Name: "pay", Route: route}, {Name: "ship", Route: route}}},
			Pending: journal.Pending{Unrecorded: 1},
		}}
		if test.change(&c); !slices.Equal(c.Sent(), test.want) {
			t.Errorf("%s: got %+v, want %+v", name, c.Sent(), test.want)
		}
	}
}
