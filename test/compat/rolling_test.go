package compat

import (
	"fmt"
	"strings"
	"testing"
)

// mixedSystem begins a test of a rolling upgrade. It starts an orchestrator of the last release and a current one, on a
// database that the release has used.
func mixedSystem(t *testing.T) (s *system, oldAPI, newAPI string) {
	begin(t, last)
	s = newSystem(t)
	s.startEmulator(current)
	s.taskctl(last, "setup")
	oldAPI = s.start(last, "orchestrator").HTTP
	s.submit(oldAPI, submission("first", "pay"))
	return s, oldAPI, s.start(current, "orchestrator").HTTP
}

func TestRollingUpgrade_BothVersionsShareTheWork(t *testing.T) {
	s, oldAPI, newAPI := mixedSystem(t)
	s.start(last, "worker")
	s.start(current, "worker")
	apis := []string{oldAPI, newAPI}
	var ids, effects []string
	for i := range 20 {
		order, letter, fan := fmt.Sprint("order", i), fmt.Sprint("letter", i), fmt.Sprint("fan", i)
		for _, body := range []string{submission(order, "order"), submission(letter, "print"), fanOut(fan)} {
			s.submit(apis[i%2], body)
			s.want(200, apis[1-i%2], "POST /v1/executions", body)
		}
		ids = append(ids, order, letter, fan)
		effects = append(effects, "reserve/"+order, "pay/"+order, "print/"+letter, "pay/"+fan+"-a", "pay/"+fan+"-b")
	}
	for _, api := range apis {
		s.await(api, "COMPLETED", ids...)
		s.awaitListed(api, "GET /v1/executions?type=order", "order19")
	}
	s.wantOneEffect(effects...)

	projectors := []string{s.start(last, "projector").HTTP, s.start(current, "projector").HTTP}
	for i := range 4 {
		s.webhook(projectors[i%2], fmt.Sprint("change", i), i+1, "applied")
		s.webhook(projectors[1-i%2], fmt.Sprint("change", i), i+1, "duplicate")
	}
}

func TestRollingUpgrade_ReleaseFinishesWhatCurrentStarted(t *testing.T) {
	s, oldAPI, newAPI := mixedSystem(t)
	worker := s.start(current, "worker")
	s.fail(map[string]int{"pay/steps": 503, "pay/large": 400, "pay/cancelled": 503})
	large := strings.Replace(submission("large", "pay"), "é", strings.Repeat("x", 200_000), 1)
	s.submit(newAPI, submission("steps", "order"), large, submission("cancelled", "pay"))
	s.await(oldAPI, "FAILED", "large")
	s.awaitCalls("pay/steps", "pay/cancelled")
	s.stop(worker)
	s.want(200, newAPI, "POST /v1/executions/cancelled/cancel", `{"reason":"ordered twice"}`, "If-Match", "*")
	calls := s.called("pay/cancelled")

	s.fail(nil)
	s.expireLocks()
	s.want(200, oldAPI, "POST /v1/executions/large/replay", `{"reason":"repaired"}`)
	worker = s.start(last, "worker")
	s.await(oldAPI, "COMPLETED", "steps", "large")
	s.stop(worker)
	s.wantOneEffect("reserve/steps", "pay/steps", "pay/large")
	if got := s.called("pay/cancelled"); got != calls {
		t.Errorf("%d calls after the cancellation", got-calls)
	}
}
