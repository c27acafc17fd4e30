package oneeffecttest

import (
	"slices"
	"strings"
	"testing"

	"oneeffect"
)

func orderedScenario() crashTest {
	register := func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "keyed", idempotent, post, oneeffect.WithOrdered(func(string) string { return "account" }))
	}
	return scenarioOf(register, func(s *Scenario, _ *FakeAPI) {
		s.Type, s.Config, s.Messages = "", onQueue, messagesOf("keyed keyed keyed")
	})
}

func TestOrdered_CrashTestRaisesNoFalseAlarm(t *testing.T) {
	t.Parallel()
	if report := firstReport(t, orderedScenario(), "^[1-3]_.*/(crash_after|lost_response|duplicate)$"); report != "" {
		t.Error(report)
	}
}

func TestOrdered_CrashTestChecksTheOrder(t *testing.T) {
	t.Parallel()
	c := orderedScenario()
	c.report = fail
	clean, _ := c.trial(t, fault{}, nil)
	if slices.ContainsFunc(faults(clean), func(f fault) bool { return f.reorder != nil }) {
		t.Error("a fault reorders the messages of one ordered key")
	}
	slices.Reverse(clean.events) // as if they had been sent in the opposite order
	if found := clean.judge(nil); found == nil || !strings.Contains(found.problem, "ordered key") {
		t.Errorf("got %+v", found)
	}
}
