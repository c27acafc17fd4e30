package compat

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/measure"
)

const branching = `
- type: branching
  retry: { backoff: 1s..2s }
  steps:
    - name: pay
      request: { url: "${API}/pay", timeout: 10s }
      idempotency: { honoured: true }
      result: /id
      compensate:
        request: { url: "${API}/refund", timeout: 10s, json: '{name: .payload.name, payment: .steps.pay.ref}' }
        idempotency: { honoured: true }
    - { name: gift, when: .payload.gift, request: { url: "${API}/gift", timeout: 10s }, idempotency: { honoured: false } }
    - name: reserve
      when: '.steps.pay.value.id != null'
      request: { url: "${API}/reserve", timeout: 10s }
      idempotency: { honoured: false }
      compensate: { request: { url: "${API}/release", timeout: 10s }, idempotency: { honoured: false } }
    - { name: ship, request: { url: "${API}/ship", timeout: 10s }, idempotency: { honoured: true } }
`

// workflowSystem returns a system whose database has the format of the release.
func workflowSystem(t *testing.T, release version) *system {
	// Build first, because a build in the middle of a test could outlast a call's timeout.
	workflows(t, release)
	workflows(t, current)
	s := newSystem(t)
	s.handlers = branching
	s.startEmulator(current)
	s.taskctl(release, "setup")
	s.stop(s.start(release, "worker"))
	return s
}

// workflows returns the binary of testdata/workflows, built against v.
func workflows(t *testing.T, v version) string {
	t.Helper()
	return testProgram(t, v, "workflows")
}

func testProgram(t *testing.T, v version, name string) string {
	t.Helper()
	main := overlay(t, map[string]string{v.path("cmd/" + name + "/main.go"): current.path("test/compat/testdata/" + name + "/main.go")})
	return v.build(t, name, "build", main, "./cmd/"+name) + "/" + name
}

// startWorkflows starts the workflows of version v, with the YAML handlers.
func (s *system) startWorkflows(v version, env string, args ...string) *measure.Server {
	s.t.Helper()
	return s.startProgram(workflows(s.t, v), env, args...)
}

func (s *system) startProgram(binary, env string, args ...string) *measure.Server {
	s.t.Helper()
	args = append(args, "-probes=", "-handlers="+tempFile(s.t, "handlers.yaml", s.handlers), "-cosmos-endpoint=http://"+s.emulator.Cosmos)
	return s.launch(append(s.environment("worker"), env), binary, args...)
}

// order returns a submission whose payload has the given fields set to true.
func order(id, taskType string, fields ...string) string {
	payload := fmt.Sprintf(`"name":%q`, id)
	for _, field := range fields {
		payload += fmt.Sprintf(`,%q:true`, field)
	}
	return fmt.Sprintf(`{"executionId":%q,"type":%q,"payload":{%s}}`, id, taskType, payload)
}

func (s *system) approve(api, id string) int {
	status, _ := s.request(api, "POST /v1/executions/"+id+"/signals/approval", `"-approved"`, "Idempotency-Key", "first")
	return status
}

// awaitScheduled waits until each task's worker has scheduled its next message.
func (s *system) awaitScheduled(ids ...string) {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		messages := s.peek("tasks", false)
		missing := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
			return slices.ContainsFunc(messages, func(m *azservicebus.ReceivedMessage) bool {
				return m.State == azservicebus.MessageStateScheduled && strings.Contains(string(m.Body), strconv.Quote(id))
			})
		})
		return len(missing) == 0, fmt.Sprint("no scheduled message for ", missing)
	})
}

// duringRule runs f while a fault rule is active in the emulator. The test fails if no request matches the rule.
func (s *system) duringRule(fields string, f func()) {
	s.t.Helper()
	s.want(201, s.emulator.Control, "POST /control/rules", `{"name":"rule",`+fields+`}`)
	f()
	s.want(200, s.emulator.Control, "GET /control/rules/rule?for=reached&wait=10s", "")
	s.want(204, s.emulator.Control, "DELETE /control/rules/rule", "")
}

// fleet has the versions of the orchestrator and of the worker.
type fleet struct{ orchestrator, worker version }

func TestInProgress_WorkflowsAndSignals(t *testing.T) {
	bothWays(t, third, func(t *testing.T, release, from, to version) {
		testWorkflows(t, release, fleet{from, from}, fleet{to, to})
	})
	for name, from := range map[string]fleet{"workers first": {last, current}, "orchestrator first": {current, last}} {
		t.Run(name, func(t *testing.T) {
			begin(t, last)
			testWorkflows(t, last, from, fleet{from.worker, from.orchestrator})
		})
	}
}

func testWorkflows(t *testing.T, release version, from, to fleet) {
	s := workflowSystem(t, release)
	orchestrator, worker := s.start(from.orchestrator, "orchestrator"), s.startWorkflows(from.worker, "PATCH=")
	api := orchestrator.HTTP
	s.fail(map[string]int{"ship/undoing": 400, "refund/undoing": 503, "ship/yaml-undoing": 400, "refund/yaml-undoing": 503, "ship/yaml": 503})
	s.submit(api, order("sleeping", "flow", "sleep"), order("waiting", "flow", "wait"), order("patched", "flow", "patch", "wait"),
		order("outbox", "flow", "wait"), order("early", "flow", "sleep", "wait"), order("approved", "flow", "wait"), order("undoing", "flow"),
		order("yaml", "branching", "gift"), order("yaml-undoing", "branching"))
	s.awaitCalls("refund/undoing", "refund/yaml-undoing", "ship/yaml")
	s.awaitScheduled("sleeping", "waiting", "patched", "outbox", "early", "approved")
	wantApproved := func(ids ...string) {
		for _, id := range ids {
			if status := s.approve(api, id); status != http.StatusAccepted {
				t.Fatalf("signal for %s: status %d, want 202", id, status)
			}
		}
	}
	wantApproved("early", "approved")
	s.await(api, "COMPLETED", "approved")
	s.stop(worker)
	var status int
	s.duringRule(`"match":{"service":"cosmos","operation":"replace","entity":"claims"},"do":"answer","status":500`, func() {
		status = s.approve(api, "outbox")
		s.stop(orchestrator)
	})
	if status != http.StatusAccepted && (from.orchestrator == third || status != http.StatusServiceUnavailable) {
		t.Fatalf("a signal that cannot be written to the claim got status %d", status)
	}

	s.fail(map[string]int{"ship/undoing": 400, "ship/yaml-undoing": 400})
	s.wantUpgrade(release)
	s.expireLocks() // advances the clock, which also ends the sleeps
	api = s.start(to.orchestrator, "orchestrator").HTTP
	s.startWorkflows(to.worker, "PATCH=1")
	s.submit(api, order("later", "flow"))
	wantApproved("waiting", "patched")
	completed := []string{"sleeping", "waiting", "patched", "outbox", "early", "approved", "later", "yaml"}
	s.await(api, "COMPLETED", completed...)
	for _, id := range completed {
		s.wantCalls(1, "pay/"+id, "reserve/"+id)
		s.wantOneEffect("ship/" + id)
		s.wantCalls(0, "refund/"+id, "release/"+id)
	}
	for _, id := range []string{"waiting", "patched", "outbox", "early"} {
		s.wantSent("ship/"+id, "pay-approved")
	}
	s.wantCalls(1, "gift/patched", "gift/later", "gift/yaml")
	s.wantCalls(0, "gift/sleeping", "gift/waiting", "gift/outbox", "gift/early", "gift/undoing", "gift/yaml-undoing")
	for _, id := range []string{"undoing", "yaml-undoing"} {
		s.await(api, "FAILED", id)
		s.wantCalls(1, "pay/"+id, "reserve/"+id, "ship/"+id, "release/"+id)
		s.wantOneEffect("refund/" + id)
		if text := s.want(200, api, "GET /v1/executions/"+id, ""); !strings.Contains(text, `"effect":"compensated"`) {
			t.Errorf("%s is not compensated: %s", id, text)
		}
	}
	for _, id := range append(completed, "undoing", "yaml-undoing") {
		if keys := s.wantReceivedKeys(api, id); id == "later" && to == (fleet{current, current}) && keys != 2 {
			t.Errorf("%s shows %d keys, want those of pay and ship", id, keys)
		}
	}
}

// A released worker must keep its claim during a call that outlasts its lease, even though signals keep
// rewriting the claim and a current worker tries to take over.
func TestRollingUpgrade_SignalsDoNotEndAReleasedHoldersLease(t *testing.T) {
	begin(t, last)
	const lease, margin = 6 * time.Second, time.Second
	timing := []string{"-lease=" + lease.String(), "-challenger-margin=" + margin.String()}
	s := workflowSystem(t, last)
	api := s.start(current, "orchestrator").HTTP
	// With one slot, the worker that holds the lease is busy, and receives no other message for the same task.
	s.startWorkflows(last, "PATCH=", append(timing, "-id=holder", "-slots=1")...)
	s.fail(map[string]int{"pay/long": slow})
	s.submit(api, order("long", "flow", "wait"))
	s.awaitCalls("pay/long")
	s.startWorkflows(current, "PATCH=", append(timing, "-id=challenger")...)

	duplicate := s.peek("tasks", false)[0].Message()
	s.duringRule(`"match":{"service":"cosmos","operation":"read","entity":"claims","client":"challenger"},"do":"delay","delay":"1ms"`, func() {
		for i, end := 0, time.Now().Add(lease+margin+3*time.Second); time.Now().Before(end); i++ {
			if i%12 == 0 {
				duplicate.MessageID = new(rand.Text())
				s.withBus(func(client *azservicebus.Client) {
					sender, err := client.NewSender("tasks", nil)
					must(t, err)
					must(t, sender.SendMessage(t.Context(), duplicate, nil))
				})
			}
			s.want(202, api, "POST /v1/executions/long/signals/approval", `"-approved"`)
			time.Sleep(250 * time.Millisecond)
		}
	})
	s.fail(nil)
	s.await(api, "COMPLETED", "long")
	s.wantCalls(1, "pay/long", "reserve/long", "ship/long")
}
