package orchestrator_test

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture/apitest"
)

const chargeFound = `{"reason":"found","resultRef":"ch_1"}`

// lostCharge makes c the claim of a task that failed with an unknown outcome in "charge", the first of two steps.
func lostCharge(c *claim.Claim) {
	c.Plan.Steps, c.Plan.Idempotent, c.Plan.NonIdempotent, c.Pending.CallStarted = []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}, false, "charge", true
	c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}
}

func failWith(t *testing.T, env *apitest.Env, changes ...func(*claim.Claim)) {
	env.Create("82f3")
	env.PutClaim("82f3", func(c *claim.Claim) {
		for _, change := range changes {
			change(c)
		}
	})
	env.DeliverFailure("82f3", message.OutcomeUnknown)
}

func wantContinued(t *testing.T, env *apitest.Env, id string) {
	t.Helper()
	e, c, task := env.Load(id).Execution, env.Claim(id), sentTasks(t, env)[id]
	if e.Status != execution.Running || e.Run != 2 || task.Run != 2 || task.Asserted {
		t.Errorf("execution %s in run %d, task %+v: want run 2 to be sent", e.Status, e.Run, task)
	}
	if len(c.Steps) != 1 || c.Steps["charge"].Ref != "ch_1" || c.Effect() != journal.EffectPartial || c.Pending.Accepted != nil || c.Replay(time.Now()) != claim.ReplaySafe {
		t.Errorf("claim %+v: want only the charge", c)
	}
}

// A resolve writes the claim (claim/C15) and then the execution. An interrupted one can be finished (orchestrator/E7).
func TestResolve_InterruptedAfterTheClaimWrite(t *testing.T) {
	for name, finish := range map[string]func(*testing.T, *apitest.Env){
		"same request": func(_ *testing.T, env *apitest.Env) {
			env.Post("/v1/executions/82f3/resolve", chargeFound, http.StatusOK, `"remainingSteps":["ship"]`)
		},
		"reconciler": func(t *testing.T, env *apitest.Env) { env.ReconcileFor(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				failWith(t, env, lostCharge)
				env.ArmExecutions(control.Rule{Name: "outage", Match: control.Match{Operation: "batch"}, Do: "answer", Status: http.StatusServiceUnavailable})
				env.Post("/v1/executions/82f3/resolve", chargeFound, http.StatusServiceUnavailable, "")
				env.Fixture.Disarm("outage")
				env.Post("/v1/executions/82f3/resolve", `{"reason":"found","resultRef":"ch_2"}`, http.StatusConflict, "already resolved")
				finish(t, env)
				wantContinued(t, env, "82f3")
				if history := env.Load("82f3").Execution.History; history[len(history)-1].Detail != "found" {
					t.Errorf("the history lacks the reason: %+v", history)
				}
			})
		})
	}
}

// A resolve writes the claim (claim/C15) and then the execution (orchestrator/E7). It succeeds even if the response
// to either write is lost.
func TestResolve_LostResponseOfEitherWrite(t *testing.T) {
	for _, operation := range []string{"replace", "batch"} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			failWith(t, env, lostCharge, func(c *claim.Claim) { c.Pending.Accepted = &journal.Operation{Step: "charge"} })
			env.ArmExecutions(control.Rule{Match: control.Match{Operation: operation}, When: "after", Do: "drop", Times: 1})
			env.Post("/v1/executions/82f3/resolve", chargeFound, http.StatusOK, `"remainingSteps":["ship"]`)
			env.RelayFor(5 * time.Minute)
			wantContinued(t, env, "82f3")
		})
	}
}

// A replay starts between a resolve's write to the claim and its write to the execution. The resolve must still
// complete the execution, and appear in its history (orchestrator/E7).
func TestResolve_AllOvertakenByAReplayIsReportedAndRecorded(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("82f3")
		env.PutClaim("82f3", func(c *claim.Claim) {
			c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}
		})
		env.DeliverFailure("82f3", message.DownstreamRejected)
		etag := string(env.Load("82f3").ETag)
		env.ArmExecutions(control.Rule{Name: "slow", Match: control.Match{Operation: "patch", Body: map[string]any{"/operations/*/path": "/result"}}, Do: "hold", Times: 1})
		var resolving sync.WaitGroup
		resolving.Go(func() {
			env.Post("/v1/executions/82f3/resolve", `{"reason":"by hand","resultRef":"r","all":true}`, http.StatusOK, `"COMPLETED"`, "If-Match", etag)
		})
		synctest.Wait()
		env.Post("/v1/executions/82f3/replay", `{"reason":"again"}`, http.StatusOK, `"RUNNING"`)
		if err := env.Fixture.Hub.Release("slow", control.Release{Action: "go"}); err != nil {
			t.Fatal(err)
		}
		resolving.Wait()
		if history := env.Load("82f3").Execution.History; history[len(history)-1].Detail != "by hand" {
			t.Errorf("the history lacks the resolve: %+v", history)
		}
	})
}

// An operator can correct the value with which a step was resolved (claim/C15).
func TestResolve_WrongValueIsNamedAndCanBeCorrected(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("82f3")
		env.PutClaim("82f3", func(c *claim.Claim) {
			c.Plan.Steps, c.Plan.Idempotent = []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}, true
			c.Steps = journal.Steps{"charge": {Ref: "ch_1", Value: []byte(`"wrong"`)}}
			c.Resolutions = []journal.Resolution{{Step: "charge"}}
			c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.InvalidPayload, Outcome: journal.EffectPartial}
		})
		env.DeliverFailure("82f3", message.InvalidPayload)
		if body := env.Do(http.MethodGet, "/v1/executions/82f3", "").Body.String(); !strings.Contains(body, `"correction":{"step":"charge"`) {
			t.Errorf("the execution does not name the fix: %s", body)
		}
		env.Post("/v1/executions/82f3/resolve", `{"reason":"r","resultRef":"ch_1","step":"charge"}`, http.StatusConflict, "another result")
		env.Post("/v1/executions/82f3/resolve", `{"reason":"r","resultRef":"ch_1","step":"charge","value":{"id":1}}`, http.StatusOK, `"remainingSteps":["ship"]`)
		wantContinued(t, env, "82f3")
		if value := env.Claim("82f3").Steps["charge"].Value; string(value) != `{"id":1}` {
			t.Errorf("the stored value is %s", value)
		}
	})
}

// A resolve also works on an older claim that does not list its handler's steps (claim/C15).
func TestResolve_ClaimWithoutAPlan(t *testing.T) {
	for name, test := range map[string]struct {
		claim func(*claim.Claim)
		known bool
	}{
		"non-idempotent step was started": {func(*claim.Claim) {}, true},
		"idempotent":                      {func(c *claim.Claim) { c.Plan.Idempotent, c.Plan.NonIdempotent, c.Pending.CallStarted = true, "", false }, false},
		"no worker had it":                {func(c *claim.Claim) { c.Plan.NonIdempotent, c.Pending.CallStarted, c.Starts = "", false, 0 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				failWith(t, env, lostCharge, func(c *claim.Claim) { c.Plan.Steps = nil }, test.claim)
				body := chargeFound
				if !test.known {
					env.Post("/v1/executions/82f3/resolve", body, http.StatusConflict, "handler's steps")
					body = `{"reason":"found","resultRef":"ch_1","step":"charge"}`
				}
				env.Post("/v1/executions/82f3/resolve", body, http.StatusOK, "")
				wantContinued(t, env, "82f3")
			})
		})
	}
}

// A resolve records the step as applied (orchestrator/E7) even if the remaining steps can no longer run, for example
// because the task's parent was cancelled (E8).
func TestResolve_RecordsTheStepIfNoRunCanStart(t *testing.T) {
	for why, prepare := range map[string]func(*testing.T, *apitest.Env) string{
		"past its notAfter": func(t *testing.T, env *apitest.Env) string {
			failWith(t, env, lostCharge)
			time.Sleep(execution.TaskLifetime + time.Hour)
			return "82f3"
		},
		"its parent was cancelled": func(t *testing.T, env *apitest.Env) string {
			id := env.CreateFanOut(2)[0]
			env.PutClaim(id, lostCharge)
			env.Deliver(eventFor(sentTasks(t, env)[id], message.OutcomeUnknown), 1)
			cancelExecution(t, env, "82f3")
			return id
		},
	} {
		t.Run(why, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				id := prepare(t, env)
				path := "/v1/executions/" + id + "/resolve"
				for range 2 {
					v := apitest.Decode[tasks.Task](t, env.Post(path, chargeFound, http.StatusOK, why), http.StatusOK)
					if v.Status != execution.Failed || v.Effect != journal.EffectPartial || !slices.Equal(v.RemainingSteps, []string{"ship"}) {
						t.Errorf("%s, effect %s, remaining %q", v.Status, v.Effect, v.RemainingSteps)
					}
					env.ReconcileFor(time.Minute)
				}
				if e := env.Load(id).Execution; e.Run != 1 || len(e.History) != 3 {
					t.Errorf("run %d, history %+v: want no new run, and one entry for the resolve", e.Run, e.History)
				}
				env.Post(path, `{"reason":"shipped by hand","resultRef":"ch_1","all":true}`, http.StatusOK, `"status":"COMPLETED"`)
			})
		})
	}
}

// If Service Bus dead-letters a task whose non-idempotent call has started, the verdict is OutcomeUnknown, both
// before and after the reconciler fails the execution (deadletter/O4).
func TestVerdict_BrokerDeadLetterOfAStartedCall(t *testing.T) {
	for _, reason := range []string{"MaxDeliveryCountExceeded", "TTLExpiredException"} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			env.CreateRunning("82f3", 1)
			env.PutClaim("82f3", called)
			env.DeadLetter("82f3", 1, reason)
			for _, status := range []execution.Status{execution.Running, execution.Failed} {
				page := apitest.Decode[wire.DeadLetterPage](t, env.Do(http.MethodGet, "/v1/dead-letters", ""), http.StatusOK)
				if l := page.DeadLetters[0]; l.Status != string(status) || l.Verdict != deadletter.OutcomeUnknown {
					t.Errorf("%s: %s with verdict %q, want %s and an unknown outcome", reason, l.Status, l.Verdict, status)
				}
				time.Sleep(2 * apitest.Lease)
				env.ReconcileFor(time.Minute)
			}
		})
	}
}

// A task that failed because its handler changed (claim/C11) has the verdict HandlerChanged (deadletter/O4), and
// the API accepts its replay.
func TestVerdict_HandlerChanged(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("82f3")
		env.PutClaim("82f3", func(c *claim.Claim) {
			c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.HandlerChanged, Outcome: journal.EffectUnknown}
		})
		env.DeliverFailure("82f3", message.HandlerChanged)
		if r := env.View("82f3").Replay; r.Verdict != deadletter.HandlerChanged || r.NotBefore.IsZero() {
			t.Errorf("got %+v", r)
		}
		env.Post("/v1/executions/82f3/replay", `{"reason":"rolled back"}`, http.StatusOK, `"run":2`)
	})
}
