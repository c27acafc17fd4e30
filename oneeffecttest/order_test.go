package oneeffecttest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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

func TestOrdered_YAMLHandlerKeepsTheOrderThroughAnOutage(t *testing.T) {
	config := oneeffect.Config{Format: "json", Key: ".messageId", Type: "t", HandlersYAML: []byte(
		`[{type: t, idempotency: {honoured: true}, request: {url: "http://api", json: .payload.n}, limits: {exclusive: .payload.seller, ordered: true}}]`)}
	var down atomic.Bool
	api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	Run(t, Options{Config: config, Downstream: api}, func(t *testing.T, s *System) {
		for n := range 6 {
			down.Store(n < 5)
			s.Send(Message{Body: fmt.Sprintf(`{"seller":"a","n":%d}`, n)})
			time.Sleep(7 * time.Second)
		}
		s.Drain()
		var applied string
		for _, c := range s.Calls() {
			if c.Status == http.StatusOK {
				applied += strings.TrimSpace(c.Body)
			}
		}
		if applied != "012345" {
			t.Errorf("got the changes %s", applied)
		}
	})
}
