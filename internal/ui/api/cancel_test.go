package api_test

import (
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

func TestCancelAll_ReachesEveryPageWithinItsTimes(t *testing.T) {
	const selected = 230
	apitest.RunCluster(t, 2, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		c.Seed(env, "early-", 1)
		time.Sleep(100 * time.Millisecond)
		since := time.Now()
		c.Seed(env, "task-", selected)
		env.CreatePrint("other-type")
		time.Sleep(100 * time.Millisecond)

		run := func(dryRun bool) (done int) {
			for next := (&wire.Cancellation{Type: "t", Since: since, DryRun: dryRun, Reason: "wrong file"}); next != nil; {
				body, err := json.Marshal(next)
				c.Must(err)
				page := apitest.Decode[wire.CancellationPage](t, env.Do(http.MethodPost, "/v1/cancellations", string(body)), http.StatusOK)
				for _, r := range page.Results {
					if r.Result == "done" {
						done++
					}
				}
				if next = page.Next; !dryRun && next != nil {
					c.Seed(env, fmt.Sprint("late-", done, "-"), 1)
				}
			}
			return done
		}
		if planned, done := run(true), run(false); planned != selected || done != selected {
			t.Errorf("the dry run selected %d and the cancel %d, want %d", planned, done, selected)
		}
		for id, want := range map[string]execution.Status{"early-0": execution.Running, "other-type": execution.Running, "task-0": execution.Cancelled, "task-229": execution.Cancelled} {
			if e := env.Load(id).Execution; e.Status != want || want == execution.Cancelled && e.CancelledBy().Reason != "wrong file" {
				t.Errorf("%s is %s (%+v), want %s", id, e.Status, e.CancelledBy(), want)
			}
		}
	})
}

func TestCancelAll_RejectsAnIncompleteSelection(t *testing.T) {
	apitest.Run(t, func(_ *testing.T, env *apitest.Env) {
		for body, want := range map[string]string{
			`{"reason":"r"}`:                        "type",
			`{"type":"t"}`:                          "reason is required",
			`{"type":"t","dryRun":true,"since":""}`: "/since",
			`{"type":"t","dryRun":true,"since":"2999-01-01T00:00:00Z"}`: "before until",
			`{"type":"t","dryRun":true,"after":"x"}`:                    "start again",
		} {
			env.Post("/v1/cancellations", body, http.StatusBadRequest, want)
		}
	})
}

// cancelType runs a bulk cancel through all of its pages, and counts the results by outcome.
func cancelType(env *apitest.Env, req wire.Cancellation) map[string]int {
	env.T.Helper()
	counts := map[string]int{}
	for next := &req; next != nil; {
		body, err := json.Marshal(next)
		env.Fixture.Must(err)
		page := apitest.Decode[wire.CancellationPage](env.T, env.Do(http.MethodPost, "/v1/cancellations", string(body)), http.StatusOK)
		for _, r := range page.Results {
			counts[r.Result]++
		}
		next = page.Next
	}
	return counts
}

// A bulk cancel covers a fan-out's children that are still in the outbox (orchestrator/E8).
func TestCancelAll_CoversChildrenThatDoNotExistYet(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.ArmExecutions(control.Rule{Name: "outage", Match: control.Match{Operation: "create"}, Do: "answer", Status: http.StatusForbidden})
		for _, id := range []string{"a", "b"} {
			tasks := strings.Repeat(`{"type":"t"},`, 70) + `{"type":"other"}`
			env.Post("/v1/executions", `{"executionId":"`+id+`","tasks":[`+tasks+`]}`, http.StatusCreated, "")
		}
		env.Fixture.Disarm("outage")
		time.Sleep(time.Second)
		req := wire.Cancellation{Type: "t", Reason: "wrong mailing", Until: time.Now(), DryRun: true}
		time.Sleep(time.Second)
		planned := cancelType(env, req)
		req.DryRun = false
		if done := cancelType(env, req); planned["done"] != 140 || !maps.Equal(done, planned) {
			t.Errorf("planned %v, done %v, want 140", planned, done)
		}
		env.RelayFor(5 * time.Minute)
		if sent := env.Sent(); len(sent) != 2 || len(env.Outbox()) > 0 {
			t.Errorf("%d tasks were sent and %d entries are left, want only the 2 tasks of the other type", len(sent), len(env.Outbox()))
		}
	})
}

// A fan-out is submitted before the end of a bulk cancel's period, but its child is stored only afterwards. The
// cancel must still cover the child (orchestrator/E8).
func TestCancelAll_CoversAChildThatWasStoredAfterItsEnd(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "create"}, Do: "answer", Status: http.StatusForbidden, Times: 1})
		env.Post("/v1/executions", `{"executionId":"a","tasks":[{"type":"t"}]}`, http.StatusCreated, "")
		req := wire.Cancellation{Type: "t", Reason: "wrong mailing", Until: time.Now().Add(time.Second)}
		env.RelayFor(2 * time.Minute)
		if done := cancelType(env, req); len(env.Sent()) != 1 || done["done"] != 1 {
			t.Errorf("%d tasks were sent, and the results are %v", len(env.Sent()), done)
		}
	})
}

// Repeating a bulk cancel finishes a cancel that was interrupted (orchestrator/E8).
func TestCancelAll_RepeatFinishesAnInterruptedCancel(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		time.Sleep(time.Second)
		req := wire.Cancellation{Type: "t", Reason: "wrong mailing"}
		outage := env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "create"}, Do: "answer", Status: http.StatusForbidden})
		for range 2 {
			if done := cancelType(env, req); done["failed"] != 1 {
				t.Errorf("while the claim cannot be written: %v", done)
			}
		}
		env.Fixture.Disarm(outage)
		if done, again := cancelType(env, req), cancelType(env, req); done["done"] != 1 || len(again) > 0 || env.Claim("82f3").Status != claim.StatusCancelled {
			t.Errorf("afterwards: %v, then %v", done, again)
		}
	})
}

// A bulk cancel covers executions that a lagging Cosmos DB replica does not show yet (orchestrator/E8).
func TestCancelAll_CoversWhatAReplicaDoesNotShowYet(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		accepting, cancelling := c.Replica(), c.Replica()
		c.Must(c.Hub.SetLag("executions", control.Lag{Duration: control.Duration(time.Minute)}))
		c.Seed(accepting, "task-", 20)
		time.Sleep(time.Second)
		if done := cancelType(cancelling, wire.Cancellation{Type: "t", Reason: "wrong file"}); done["done"] != 20 {
			t.Errorf("results: %v, want 20 done", done)
		}
	})
}

// A cancel or signal just after a replay succeeds, although a lagging replica still shows the execution as FAILED
// (orchestrator/E8).
func TestCommands_AreNotRejectedByALaggingReplica(t *testing.T) {
	for path, status := range map[string]int{"cancel": http.StatusOK, "signals/approval": http.StatusAccepted} {
		apitest.RunCluster(t, 1, func(_ *testing.T, c *apitest.Cluster) {
			replaying, other := c.Replica(), c.Replica()
			replaying.CreateRunning("82f3", 1)
			replaying.DeliverFailure("82f3", message.DownstreamRejected)
			time.Sleep(2 * time.Minute)
			c.Must(c.Hub.SetLag("executions", control.Lag{Duration: control.Duration(time.Minute)}))
			replaying.Post("/v1/executions/82f3/replay", `{"reason":"r"}`, http.StatusOK, "")
			other.Post("/v1/executions/82f3/"+path, "{}", status, "", "If-Match", "*")
		})
	}
}
