package orchestrator_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/emulator/control"
	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// storeFanOut makes an orchestration as the API does, up to its batch: the relay
// has to begin its parts.
func storeFanOut(t *testing.T, env *apitest.Env, id string, n int) {
	t.Helper()
	parts := make([]execution.Child, n)
	for i := range parts {
		parts[i] = execution.Child{Type: "letter.print", Payload: []byte(fmt.Sprintf(`{"page":%d}`, i))}
	}
	e, entries, err := execution.NewParent(id, parts, "sha256:00", time.Now().UTC())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := env.Store.Create(t.Context(), e, entries...); err != nil {
		t.Fatal(err)
	}
}

// sentTasks are the tasks that were sent, by execution.
func sentTasks(t *testing.T, env *apitest.Env) map[string]message.Task {
	t.Helper()
	all := map[string]message.Task{}
	for _, m := range env.Sent() {
		task, err := message.ParseTask(m.Body)
		if err != nil {
			t.Fatal(err)
		}
		all[task.ExecutionID] = task
	}
	return all
}

// cancelExecution has an operator cancel an execution.
func cancelExecution(t *testing.T, env *apitest.Env, id string) {
	t.Helper()
	if w := env.Do(http.MethodPost, "/v1/executions/"+id+"/cancel", `{"reason":"no more"}`, "If-Match", "*"); w.Code != http.StatusOK {
		t.Fatalf("cancel %s: %d %s", id, w.Code, w.Body)
	}
}

func TestTheRelayBeginsThePartsOfAnOrchestration(t *testing.T) { // E6
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		storeFanOut(t, env, "82f3", 3)
		env.RelayFor(2 * time.Minute)
		tasks := sentTasks(t, env)
		for i := range 3 {
			id := fmt.Sprintf("82f3:%d", i)
			task := tasks[id]
			if task.Orchestration != "82f3" || string(task.Payload) != fmt.Sprintf(`{"page":%d}`, i) || task.ExecutionETag != string(env.Load(id).ETag) {
				t.Errorf("%s: sent %+v", id, task)
			}
		}
		if left := env.Outbox(); len(left) > 0 || len(tasks) != 3 {
			t.Errorf("%d entries left, %d tasks", len(left), len(tasks))
		}
	})
}

func TestARequestMayAskForSeveralTasks(t *testing.T) { // O1 O2 E6
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const body = `{"executionId":"82f3","tasks":[{"type":"customer.create","payload":{"name":"Ada"}},{"type":"letter.print"}]}`
		for _, want := range []int{http.StatusCreated, http.StatusOK} {
			if w := env.Do(http.MethodPost, "/v1/executions", body); w.Code != want {
				t.Fatalf("%d: %s", w.Code, w.Body)
			}
		}
		tasks := sentTasks(t, env)
		if len(tasks) != 2 || len(env.Sent()) != 2 || tasks["82f3:0"].Type != "customer.create" || tasks["82f3:1"].Orchestration != "82f3" || len(env.Outbox()) > 0 {
			t.Errorf("sent %+v, %d entries left", tasks, len(env.Outbox()))
		}
		for says, wrong := range map[string]string{
			"another request":   `{"executionId":"82f3","tasks":[{"type":"letter.print"}]}`,
			"both":              `{"type":"letter.print","tasks":[{"type":"letter.print"}]}`,
			"none":              `{"tasks":[]}`,
			"a task of no type": `{"tasks":[{"payload":{}}]}`,
		} {
			if w := env.Do(http.MethodPost, "/v1/executions", wrong); w.Code != http.StatusUnprocessableEntity {
				t.Errorf("%s: %d %s", says, w.Code, w.Body)
			}
		}
		stands := env.Load("82f3")
		if w := env.Do(http.MethodPost, "/v1/executions/82f3/cancel", `{"reason":"no more"}`, "If-Match", string(stands.ETag), "Content-Type", "application/json"); w.Code != http.StatusOK {
			t.Errorf("cancel: %d %s", w.Code, w.Body)
		}
		for _, id := range []string{"82f3", "82f3:0", "82f3:1"} {
			if s := env.Load(id).Execution.Status; s != execution.Cancelled {
				t.Errorf("%s is %s", id, s)
			}
		}
	})
}

// A crash between the begin of a part and its task leaves the orchestration's entry,
// and with it the relay sends.
func TestAPartThatWasBegunAndNotSentIsSentByTheRelay(t *testing.T) { // E6
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		ids := env.CreateFanOut(2)
		env.FailSends(nil)
		env.RelayFor(2 * time.Minute)
		for _, id := range ids {
			if task, sent := sentTasks(t, env)[id]; !sent || task.ExecutionETag != string(env.Load(id).ETag) || task.Orchestration != "82f3" {
				t.Errorf("%s: %t %+v", id, sent, task)
			}
		}
		if len(env.Sent()) != 2 || len(env.Outbox()) > 0 {
			t.Errorf("%d tasks, %d entries left", len(env.Sent()), len(env.Outbox()))
		}
	})
}

// Whoever had the id before keeps it, and how that ends is no end of the part.
func TestAPartWhoseIDIsTakenHasFailed(t *testing.T) { // C7
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		ticket := env.Create("82f3:1")
		ids := env.CreateFanOut(2)
		env.Deliver(apitest.Completion(ids[1], ticket, "sha256:another"), 1)
		env.Deliver(ending(sentTasks(t, env)[ids[0]], ""), 1)
		e := env.Load("82f3").Execution
		if e.Status != execution.Failed || e.Children[1].Reason != message.IdempotencyKeyReused {
			t.Errorf("the whole is %s, its parts %+v", e.Status, e.Children)
		}
	})
}

// Nobody can take the tasks of an orchestration that was cancelled.
func TestCancellingTheWholeCancelsItsPartsAndTheirClaims(t *testing.T) { // E8
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		ids := env.CreateFanOut(2)
		env.ArmExecutions(control.Rule{Name: "cut-off", Match: control.Match{Operation: "patch", Key: ids[1]}, Do: "answer", Status: 403})
		env.Post("/v1/executions/82f3/cancel", "", http.StatusServiceUnavailable, "repeat the cancel", "If-Match", "*")
		if s := env.Load(ids[1]).Execution.Status; s != execution.Running {
			t.Fatalf("%s is %s", ids[1], s)
		}
		env.Fixture.Disarm("cut-off")
		cancelExecution(t, env, "82f3") // once more goes on
		for i, id := range ids {
			p := env.Load("82f3").Execution.Children[i]
			if s, c := env.Load(id).Execution.Status, env.Claim(id).Status; s != execution.Cancelled || p.Status != execution.Cancelled || c != claim.StatusCancelled {
				t.Errorf("%s is %s, in the whole %s, its claim %q", id, s, p.Status, c)
			}
		}
	})
}

// Somebody cancels an orchestration while its parts are being begun. One create
// decides for each of them, and none runs.
func TestACancelThatMeetsTheFanOutCancelsEveryPart(t *testing.T) { // E8 E6
	for _, when := range []string{"before", "after"} {
		t.Run("the second part is begun, "+when, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.ArmExecutions(control.Rule{Name: "slow", Match: control.Match{Operation: "batch", Key: "82f3:1"}, When: when, Do: "hold", Times: 1})
				created := make(chan int, 1)
				go func() {
					created <- env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","tasks":[{"type":"t"},{"type":"t"},{"type":"t"}]}`).Code
				}()
				synctest.Wait()
				cancelExecution(t, env, "82f3")
				if err := env.Fixture.Hub.Release("slow", control.Release{Action: "go"}); err != nil {
					t.Fatal(err)
				}
				if code := <-created; code != http.StatusCreated {
					t.Errorf("answered %d", code)
				}
				env.RelayFor(2 * time.Minute)
				for i, p := range env.Load("82f3").Execution.Children {
					if s := env.Load(p.ExecutionID).Execution.Status; s != execution.Cancelled || p.Status != execution.Cancelled {
						t.Errorf("part %d is %s, in the whole %s", i, s, p.Status)
					}
					if task, sent := sentTasks(t, env)[p.ExecutionID]; sent && env.Claim(p.ExecutionID).Status != claim.StatusCancelled {
						t.Errorf("somebody may run %+v", task)
					}
				}
				if left := env.Outbox(); len(left) > 0 {
					t.Errorf("%d entries are left", len(left))
				}
			})
		})
	}
}

// Whoever cancelled it died before its parts: the relay meets their entries.
func TestTheRelayCancelsThePartsOfWhatWasCancelled(t *testing.T) { // E8 E6
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		storeFanOut(t, env, "82f3", 2)
		stands := env.Load("82f3")
		change, _, err := execution.Cancel(stands.Execution, execution.Operator{Name: "ada", Reason: "no more"}, time.Now().UTC())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := env.Store.Change(t.Context(), "82f3", change, stands.ETag); err != nil {
			t.Fatal(err)
		}
		env.RelayFor(2 * time.Minute)
		for _, id := range []string{"82f3:0", "82f3:1"} {
			e := env.Load(id).Execution
			if last := e.History[len(e.History)-1]; e.Status != execution.Cancelled || last.By != "ada" || last.Detail != "no more" {
				t.Errorf("%s is %s, %+v", id, e.Status, last)
			}
		}
		if len(sentTasks(t, env)) > 0 || len(env.Outbox()) > 0 {
			t.Errorf("sent %v, %d entries left", sentTasks(t, env), len(env.Outbox()))
		}
	})
}

// Whoever cancelled it died, and no entry is left that the relay could meet: a part
// that is old is cancelled with its whole, and not sent again.
func TestTheReconcilerCancelsThePartsOfWhatWasCancelled(t *testing.T) { // E8 E5
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		ids := env.CreateFanOut(4)
		env.PutClaim(ids[1], apitest.Completed)
		env.PutClaim(ids[2], waits)
		sent := len(sentTasks(t, env))
		stands := env.Load("82f3")
		change, _, err := execution.Cancel(stands.Execution, execution.Operator{Name: "ada", Reason: "no more"}, time.Now().UTC())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := env.Store.Change(t.Context(), "82f3", change, stands.ETag); err != nil {
			t.Fatal(err)
		}
		time.Sleep(env.ReconcileAge)
		env.ReconcileFor(apitest.OneSweep)
		for i, id := range ids {
			want := execution.Cancelled
			if i == 1 {
				want = execution.Completed // it had its effect before
			}
			e := env.Load(id).Execution
			if e.Status != want {
				t.Errorf("%s is %s, want %s", id, e.Status, want)
			}
			if last := e.History[len(e.History)-1]; want == execution.Cancelled && (last.By != "ada" || last.Detail != "no more") {
				t.Errorf("%s: %+v", id, last)
			}
		}
		if c := env.Claim(ids[0]); c.Status != claim.StatusCancelled {
			t.Errorf("the claim of %s is %s: somebody may run it", ids[0], c.Status)
		}
		if again := len(env.Sent()) - sent; again > 0 {
			t.Errorf("%d tasks were sent again", again)
		}
	})
}

// An execution that had the id of a part before is somebody else's.
func TestCancellingTheWholeLeavesWhoeverHadAPartsIDBefore(t *testing.T) { // E8 C7
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("82f3:1")
		env.CreateFanOut(2)
		cancelExecution(t, env, "82f3")
		if s := env.Load("82f3:1").Execution.Status; s != execution.Running {
			t.Errorf("the other's execution is %s", s)
		}
		if s := env.Load("82f3:0").Execution.Status; s != execution.Cancelled {
			t.Errorf("the part is %s", s)
		}
	})
}
