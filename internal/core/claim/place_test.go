package claim

import (
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// Release 0.8.0 preserves the record while the task moves on. It then describes no call (worker/W30).
func TestPlacesInDoubt_EndWithTheirDoubt(t *testing.T) {
	planOf := func(name string) journal.Plan { return journal.NextStep(handler.Step{Name: name, Idempotent: true}, 0) }
	for name, change := range map[string]func(*Claim){
		"unchanged":         nil,
		"another step":      func(c *Claim) { c.Plan = planOf("ship") },
		"another round":     func(c *Claim) { c.Rounds.Ended++ },
		"a new key":         func(c *Claim) { c.KeyRun = 2 },
		"an assertion":      func(c *Claim) { c.Pending.FirstCallAt = c.Pending.FirstCallAt.Add(time.Hour) },
		"the doubt cleared": (*Claim).RuleOutEarlierCalls,
		"too many places":   func(c *Claim) { c.Places.Hashes = make([]string, handler.MaxPlaces+1) },
	} {
		c := Claim{ID: "task", Fence: 4, Journal: journal.Journal{Plan: planOf("charge"), Pending: journal.Pending{Unrecorded: 2, FirstCallAt: time.Unix(1e9, 0)}}}
		c.Places = &Places{Call: c.pendingCall(), Fence: 3, Hashes: []string{"here"}}
		if change != nil {
			change(&c)
		}
		if got := c.PlacesInDoubt(); (got != nil) != (change == nil) {
			t.Errorf("%s: got the places %q", name, got)
		}
	}
}

// A claim that release 0.8.0 has written has only the host of its call in doubt (worker/W30).
func TestAdopt_KeepsThePlaceOfACallInDoubt(t *testing.T) {
	step := func(place, url string) handler.Step {
		return handler.Step{Idempotent: true, Place: place, Route: handler.Route{Sent: handler.Sent{Downstream: "POST " + url}}}
	}
	for name, c := range map[string]struct {
		was        handler.Step
		unrecorded int
		moved      bool
	}{
		"same place":          {step("b", "https://new/charges"), 1, false},
		"another path":        {step("a", "https://new/charges"), 1, true},
		"not in doubt":        {step("a", "https://old/charges"), 0, false},
		"0.8.0, same host":    {step("", "https://NEW:443/charges"), 1, false},
		"0.8.0, another host": {step("", "https://old/charges"), 1, true},
		"0.3.0":               {handler.Step{Idempotent: true}, 1, false},
	} {
		is := step("b", "https://new/charges")
		j := journal.Journal{Plan: journal.PlanOf([]handler.Step{c.was}), Pending: journal.Pending{Unrecorded: c.unrecorded}}
		if j.Adopt(journal.PlanOf([]handler.Step{is})); j.Moved(is) != c.moved {
			t.Errorf("%s: got moved %t", name, !c.moved)
		}
		j.AllowAnyPlace()
		if j.Adopt(journal.PlanOf([]handler.Step{is})); j.Moved(is) || j.PlaceOutdated(is) {
			t.Errorf("%s: after a replay at the same downstream, the plan is %+v", name, j.Plan)
		}
	}
}
