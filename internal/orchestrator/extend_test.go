package orchestrator_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

const longSleep = 200 * 24 * time.Hour

// sleeps is an option for PutClaim: it makes the claim that of a workflow in a long sleep.
func sleeps(c *claim.Claim) { sleepsFor(longSleep)(c) }

// An execution, its payload and its parent are retained for as long as its workflow lasts (orchestrator/E11).
func TestReconcile_RetainsEveryDocumentOfASleepingWorkflow(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.MaxMessage = 64 << 10
		large := `"` + strings.Repeat("x", 9<<10) + `"`
		env.Post("/v1/executions", `{"executionId":"p","tasks":[`+strings.Repeat(`{"type":"t"},`, 11)+`{"type":"t","payload":`+large+`}]}`, http.StatusCreated, "")
		for i := range 11 {
			done := apitest.Completion(fmt.Sprint("p:", i), "", "sha256:one")
			done.Completed.Orchestration = "p"
			env.Deliver(done, 1)
		}
		env.PutClaim("p:11", sleeps)
		env.ResetSent()
		env.ReconcileFor(time.Hour)
		time.Sleep(longSleep - 2*time.Hour)
		env.ReconcileFor(apitest.OneSweep)
		parent, child := env.Load("p").Execution, env.Load("p:11").Execution
		if child.Status != execution.Running || len(env.Sent()) > 0 {
			t.Errorf("the child is %s, and %d tasks were resent", child.Status, len(env.Sent()))
		}
		if string(child.Payload) != large || string(parent.Children[11].Payload) != large || parent.Children[10].Status != execution.Completed {
			t.Errorf("a payload or a child's result has expired: %.200s", fmt.Sprint(parent.Children[10:]))
		}
	})
}

// The reconciler does not resend a workflow while it waits (orchestrator/E11).
func TestReconcile_ResendsAWorkflowOnlyWhenItsTimerIsOverdue(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", sleeps)
		env.ReconcileFor(30 * time.Minute)
		time.Sleep(longSleep - 30*time.Minute)
		env.ReconcileFor(env.ReconcileAge - time.Minute)
		if len(env.Sent()) > 0 {
			t.Fatal("it was resent while its timer may be in the queue")
		}
		env.ReconcileFor(10 * time.Minute)
		if len(env.Sent()) != 1 {
			t.Fatalf("it was resent %d times, want 1", len(env.Sent()))
		}
		task, err := message.ParseTask(env.Sent()[0].Body)
		if c := env.Claim("82f3"); err != nil || !task.NotAfter.Equal(c.NotAfter) || !task.Deadline.Equal(env.Load("82f3").Execution.Deadline) {
			t.Errorf("task %+v, %v", task, err)
		}
	})
}

// The reconciler does not read a workflow during a long wait, until a signal arrives (orchestrator/E11).
func TestReconcile_SkipsAWaitingWorkflowUntilItIsSignalled(t *testing.T) {
	apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		sweep := func() int {
			env.ReconcileFor(apitest.OneSweep) // refresh the SDK's caches first, so that those requests are not counted
			_, requests := c.Cost(func() { env.ReconcileFor(apitest.OneSweep) })
			return requests
		}
		empty := sweep()
		for _, id := range append(env.CreateFanOut(12), "alone") {
			if id == "alone" {
				env.CreateRunning(id, 1)
			}
			env.PutClaim(id, apitest.AwaitsApproval)
		}
		env.ReconcileFor(time.Hour)
		if requests := sweep(); requests != empty {
			t.Errorf("a sweep makes %d requests, and %d without any execution", requests, empty)
		}
		env.Post("/v1/executions/alone/signals/approval", "", http.StatusAccepted, "")
		env.ResetSent() // simulates the loss of the message that wakes the workflow
		env.ReconcileFor(25 * time.Minute)
		if len(env.Sent()) != 1 {
			t.Errorf("%d tasks were resent, want the signalled one", len(env.Sent()))
		}
	})
}

// After the relay has delivered a signal late (orchestrator/E10), the reconciler checks the workflow again (E11).
func TestReconcile_FindsTheLostWakeUpOfALateSignal(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.Fixture.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"}, Do: "answer", Status: http.StatusForbidden})
		env.Post(approval, "true", http.StatusServiceUnavailable, "")
		env.ReconcileFor(time.Hour)
		if env.Load("82f3").IdleUntil.IsZero() {
			t.Fatal("the execution is not idle")
		}
		env.Fixture.Disarm("outage")
		env.RelayFor(2 * time.Minute)
		wantSignals(env, 1, 1)
		env.ResetSent() // simulates the loss of the message that wakes the workflow
		env.ReconcileFor(25 * time.Minute)
		if len(env.Sent()) != 1 {
			t.Errorf("%d tasks were resent, want 1", len(env.Sent()))
		}
	})
}

// The relay delivers a signal twice. The first delivery wakes the workflow. By the second, which deletes the
// outbox entry, the workflow has reached its next wait. The scheduled message that would end this wait is lost,
// and the reconciler must still notice that (orchestrator/E10, E11).
func TestReconcile_FindsALostTimerAfterALateSignal(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.Fixture.Arm(control.Rule{Name: "claims", Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"}, Do: "answer", Status: http.StatusForbidden})
		env.Post(approval, "true", http.StatusServiceUnavailable, "")
		env.ReconcileFor(time.Hour)
		env.Fixture.Disarm("claims")
		env.Fixture.Arm(control.Rule{Name: "executions", Match: control.Match{Service: "cosmos", Entity: "executions", Operation: "patch"}, Do: "answer", Status: http.StatusForbidden})
		env.RelayFor(2 * time.Minute)
		record := env.Claims.Store.Record("82f3")
		woken, err := record.Read(t.Context())
		env.Fixture.Must(err)
		if len(woken.Claim.Signals) != 1 || len(env.Outbox()) != 1 || env.Load("82f3").IdleUntil.IsZero() {
			t.Fatalf("%d signals and %d entries, want one of each and an idle execution", len(woken.Claim.Signals), len(env.Outbox()))
		}
		sleepsFor(time.Hour)(&woken.Claim)
		_, err = record.Replace(t.Context(), woken.Claim, woken.ETag)
		env.Fixture.Must(err)
		env.Fixture.Disarm("executions")
		env.RelayFor(10 * time.Minute)
		env.ResetSent()
		env.ReconcileFor(90 * time.Minute)
		if len(env.Sent()) == 0 {
			t.Errorf("the task was not resent; it is idle until %v", env.Load("82f3").IdleUntil)
		}
	})
}

// If an API request could not write its signal to the claim, the outbox relay writes it later (orchestrator/E10).
func TestRelay_DeliversLateSignalsInOneRound(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.Fixture.Arm(control.Rule{Name: "claims", Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"}, Do: "answer", Status: http.StatusForbidden})
		for range 8 {
			env.Post(approval, "true", http.StatusServiceUnavailable, "")
		}
		env.ReconcileFor(time.Hour)
		env.Fixture.Disarm("claims")
		env.RelayFor(2 * env.RelayPeriod)
		if left := len(env.Outbox()); left > 0 || len(env.Claim("82f3").Signals) != 8 || !env.Load("82f3").IdleUntil.IsZero() {
			t.Errorf("%d entries are left, the claim has %d signals, and it is idle until %v", left, len(env.Claim("82f3").Signals), env.Load("82f3").IdleUntil)
		}
	})
}
