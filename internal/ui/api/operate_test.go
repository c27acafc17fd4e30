package api_test

import (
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

// A cancel requires an If-Match header that matches the execution (orchestrator/E8).
func TestCancel_RequiresIfMatch(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		etag := env.CreatePrint("82f3")
		for _, test := range []struct {
			match  []string
			status int
			kind   string
		}{
			{nil, http.StatusPreconditionRequired, "precondition-required"},
			{[]string{"If-Match", `"another"`}, http.StatusPreconditionFailed, "changed"},
			{[]string{"If-Match", "W/" + etag}, http.StatusPreconditionFailed, "changed"}, // a weak tag never matches
			{[]string{"If-Match", "another"}, http.StatusBadRequest, "invalid-request"},
			{[]string{"If-Match", ""}, http.StatusBadRequest, "invalid-request"},
		} {
			w := env.Do(http.MethodPost, "/v1/executions/82f3/cancel", "", test.match...)
			if p := problemOf(t, w); w.Code != test.status || p.Type != "urn:oneeffect:problem:"+test.kind {
				t.Errorf("%v: %d %s, want %d %s", test.match, w.Code, w.Body, test.status, test.kind)
			}
		}
		if e := env.Load("82f3"); string(e.ETag) != etag {
			t.Fatalf("a rejected cancel changed the execution: %+v", e)
		}
		w := env.Do(http.MethodPost, "/v1/executions/82f3/cancel", `{"reason":"ordered twice"}`, "If-Match", `"another", `+etag)
		cancelled := apitest.Decode[execution.Execution](t, w, http.StatusOK)
		stored := env.Load("82f3")
		last := stored.Execution.History[len(stored.Execution.History)-1]
		if cancelled.Status != execution.Cancelled || w.Header().Get("ETag") != string(stored.ETag) || last.By != "anonymous" || last.Detail != "ordered twice" {
			t.Errorf("response %+v with ETag %s, stored %+v", cancelled, w.Header().Get("ETag"), stored)
		}
		// The claim must be cancelled too, so that no worker can acquire it.
		if c := env.Claim("82f3"); c.Status != claim.StatusCancelled {
			t.Errorf("the claim is %s", c.Status)
		}
		again := env.Do(http.MethodPost, "/v1/executions/82f3/cancel", "", "If-Match", etag)
		if again.Code != http.StatusOK || env.Load("82f3").ETag != stored.ETag {
			t.Errorf("repeated cancel: %d %s", again.Code, again.Body)
		}
	})
}

// The response to the cancel's write is lost, so the retry finds the execution already cancelled. It must still
// cancel the claim (orchestrator/E8).
func TestCancel_LostResponseStillCancelsClaim(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		etag := env.CreatePrint("82f3")
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "batch"}, When: "after", Do: "drop", Times: 1})
		cancelled := apitest.Decode[execution.Execution](t, env.Do(http.MethodPost, "/v1/executions/82f3/cancel", "", "If-Match", etag), http.StatusOK)
		if c := env.Claim("82f3"); cancelled.Status != execution.Cancelled || c.Status != claim.StatusCancelled {
			t.Errorf("the execution is %s, its claim %q", cancelled.Status, c.Status)
		}
	})
}

// If a worker has started its call, a cancel only sets cancelRequested in the claim, and does not fence the worker
// (orchestrator/E8).
func TestCancel_OnlyMarksClaimWithStartedCall(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		etag := env.CreatePrint("82f3")
		env.PutPrintClaim("82f3", func(c *claim.Claim) { c.Pending.CallStarted = true })
		if w := env.Do(http.MethodPost, "/v1/executions/82f3/cancel", "", "If-Match", etag); w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		if e, c := env.Load("82f3").Execution, env.Claim("82f3"); e.Status != execution.Cancelled || c.Status != claim.StatusInProgress || c.Fence != 1 || !c.CancelRequested {
			t.Errorf("the execution is %s, its claim %+v", e.Status, c)
		}
	})
}

// A repeated replay starts no further run (orchestrator/E7).
func TestReplay_StartsOneRunIfRepeated(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		replay := func() execution.Execution {
			return apitest.Decode[execution.Execution](t, env.Do(http.MethodPost, "/v1/executions/82f3/replay", `{"reason":"paper is back"}`), http.StatusOK)
		}
		first, etag := replay(), env.Load("82f3").ETag
		if first.Status != execution.Running || first.Run != 2 || first.Failure != nil || !first.EndedAt.IsZero() {
			t.Errorf("%+v", first)
		}
		second := replay()
		if second.Run != 2 || env.Load("82f3").ETag != etag || len(env.Sent()) != 2 {
			t.Errorf("a second replay: run %d, %d tasks", second.Run, len(env.Sent()))
		}
		task, err := message.ParseTask(env.Sent()[1].Body)
		if err != nil || env.Sent()[1].ID != "82f3/run/2" || task.Run != 2 || task.ExecutionETag != string(etag) || task.Asserted {
			t.Errorf("sent %s %+v, %v; want run 2 with ETag %s", env.Sent()[1].ID, task, err, etag)
		}
		if !task.NotAfter.Equal(first.NotAfter) || len(first.History) != 3 || first.History[2].By != "anonymous" || first.History[2].Detail != "paper is back" {
			t.Errorf("%+v", first)
		}
	})
}

// Either the replay's write to Cosmos DB or its response is lost. In both cases the new run's task is sent once
// (orchestrator/E6, E7).
func TestReplay_LostResponseSendsRunOnce(t *testing.T) {
	for _, when := range []string{"before", "after"} {
		t.Run(when, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.CreatePrint("82f3")
				env.FailPrint("82f3", message.DownstreamRejected)
				env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, When: when, Do: "drop", Times: 1})
				e := apitest.Decode[execution.Execution](t, env.Do(http.MethodPost, "/v1/executions/82f3/replay", `{"reason":"paper is back"}`), http.StatusOK)
				if e.Run != 2 || e.Status != execution.Running {
					t.Errorf("%+v", e)
				}
				env.RelayFor(2 * time.Minute)
				if len(env.Sent()) != 2 || env.Sent()[1].ID != "82f3/run/2" {
					t.Errorf("sent %v, want run 2 once", env.Sent())
				}
			})
		})
	}
}

// After an unknown outcome, a replay needs the operator's assertion that nothing was applied. It must also
// wait until the last call can no longer take effect (orchestrator/E7).
func TestReplay_UnknownOutcomeNeedsDelayAndAssertion(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.OutcomeUnknown)
		replay := func(body string) (int, string) {
			w := env.Do(http.MethodPost, "/v1/executions/82f3/replay", body)
			return w.Code, w.Body.String()
		}
		const asserted = `{"reason":"the printer's tray is empty","assertNothingApplied":true}`
		for body, want := range map[string]string{
			`{"reason":"again"}`: "may have succeeded", asserted: "may still take effect",
		} {
			if status, text := replay(body); status != http.StatusConflict || !strings.Contains(text, want) {
				t.Errorf("%s: %d %s, want 409 about %q", body, status, text, want)
			}
		}
		if p := problemOf(t, env.Do(http.MethodPost, "/v1/executions/82f3/replay", `{"reason":"again"}`)); p.Fix.Set != "assertNothingApplied" || strings.Contains(p.Detail, p.Fix.Set) {
			t.Errorf("got %+v, want the field in the fix and not in the detail", p)
		}
		for body, want := range map[string]int{
			`{}`: 400, `{"reason":""}`: 400, `{"reason":"x","assert":true}`: 400, `{"reason":"` + strings.Repeat("x", 501) + `"}`: 400, ``: 400, `[]`: 400,
		} {
			if status, text := replay(body); status != want {
				t.Errorf("%.40s: %d %s, want %d", body, status, text, want)
			}
		}
		time.Sleep(env.ReplaySettle + time.Second) // one more second, because the Cosmos DB clock has whole seconds
		if status, text := replay(asserted); status != http.StatusOK {
			t.Fatalf("%d %s", status, text)
		}
		task, err := message.ParseTask(env.Sent()[1].Body)
		if err != nil || !task.Asserted {
			t.Errorf("%+v, %v: want the assertion in the task", task, err)
		}
	})
}

// A resolve completes the claim and the execution without a call to the downstream (orchestrator/E7).
func TestResolve_CompletesClaimAndExecutionWithoutCall(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.OutcomeUnknown)
		resolve := func() execution.Execution {
			return apitest.Decode[execution.Execution](t, env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"it lies in the tray","resultRef":"tray/7"}`), http.StatusOK)
		}
		e, c := resolve(), env.Claim("82f3")
		if e.Status != execution.Completed || e.Result == nil || e.Result.Ref != "tray/7" || c.Status != claim.StatusCompleted || c.Fence != 2 || e.Result.Fence != 2 || e.Result.Digest != c.Result.Digest {
			t.Errorf("execution %+v, claim %+v", e, c)
		}
		etag := env.Load("82f3").ETag
		if again := resolve(); again.Status != execution.Completed || env.Load("82f3").ETag != etag || len(env.Sent()) != 1 {
			t.Errorf("again: %+v, %d tasks", again, len(env.Sent()))
		}
		other := env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"or there","resultRef":"tray/8"}`)
		if p := problemOf(t, other); other.Code != http.StatusConflict || !strings.Contains(p.Detail, "COMPLETED") {
			t.Errorf("another result: %d %s", other.Code, other.Body)
		}
		if w := env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"it lies there"}`); w.Code != http.StatusBadRequest {
			t.Errorf("without a resultRef: %d %s", w.Code, w.Body)
		}
	})
}

// A resolve writes the claim and then the execution. It must finish even if either write, or its response, is lost
// (orchestrator/E7, E4).
func TestResolve_ContinuesAfterDroppedWrite(t *testing.T) {
	for _, at := range []string{"replace", "patch"} {
		for _, when := range []string{"before", "after"} {
			t.Run(at+" "+when, func(t *testing.T) {
				apitest.Run(t, func(t *testing.T, env *apitest.Env) {
					env.CreatePrint("82f3")
					env.FailPrint("82f3", message.OutcomeUnknown)
					env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: at}, When: when, Do: "drop", Times: 1})
					e := apitest.Decode[execution.Execution](t, env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"it lies in the tray","resultRef":"tray/7"}`), http.StatusOK)
					if c := env.Claim("82f3"); e.Status != execution.Completed || c.Status != claim.StatusCompleted || c.Fence != 2 || c.Result.Digest != e.Result.Digest {
						t.Errorf("execution %+v, claim %+v", e, c)
					}
				})
			})
		}
	}
}

// A resolve is rejected with 409 if the execution is RUNNING, or if its claim is already in a later run
// (orchestrator/E7).
func TestResolve_RejectsUnlessFailed(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		w := env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"x","resultRef":"tray/7"}`)
		if p := problemOf(t, w); w.Code != http.StatusConflict || !strings.Contains(p.Detail, "RUNNING") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		env.FailPrint("82f3", message.DownstreamRejected)
		stored, err := env.Claims.Store.Record("82f3").Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		stored.Claim.Run = 2
		if _, err := env.Claims.Store.Record("82f3").Replace(t.Context(), stored.Claim, stored.ETag); err != nil {
			t.Fatal(err)
		}
		w = env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"x","resultRef":"tray/7"}`)
		if p := problemOf(t, w); w.Code != http.StatusConflict || !strings.Contains(p.Detail, "FAILED in run 1") {
			t.Errorf("a claim of another run: %d %s", w.Code, w.Body)
		}
	})
}

func TestOperate_UnknownExecutionIs404(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for path, body := range map[string]string{"cancel": "", "replay": `{"reason":"x"}`, "resolve": `{"reason":"x","resultRef":"y"}`} {
			if w := env.Do(http.MethodPost, "/v1/executions/none/"+path, body, "If-Match", "*"); w.Code != http.StatusNotFound {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
		if w := env.Do(http.MethodGet, "/v1/executions/none/timeline", ""); w.Code != http.StatusNotFound {
			t.Errorf("timeline: %d %s", w.Code, w.Body)
		}
	})
}

// The response to an operator action is built in memory, without reading the execution back. It must still equal
// the stored execution.
func TestOperate_ResponseEqualsStoredExecution(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		for _, action := range []string{`replay {"reason":"x"}`, `cancel {"reason":"y"}`} {
			path, body, _ := strings.Cut(action, " ")
			response := env.Do(http.MethodPost, "/v1/executions/82f3/"+path, body, "If-Match", "*")
			fetched := env.Do(http.MethodGet, "/v1/executions/82f3", "")
			if response.Code != http.StatusOK || canonicalJSON(t, response.Body.Bytes()) != canonicalJSON(t, fetched.Body.Bytes()) || response.Header().Get("ETag") != fetched.Header().Get("ETag") {
				t.Errorf("%s returned %s\nGET returned %s", path, response.Body, fetched.Body)
			}
		}
	})
}

func canonicalJSON(t *testing.T, text []byte) string {
	t.Helper()
	form, err := message.Canonical(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(form)
}

func TestOperate_RecordsFractionsButDecidesByTheStoreClock(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		time.Sleep(700 * time.Millisecond)
		env.CreateRunning("a", 1)
		env.DeliverFailure("a", message.OutcomeUnknown)
		failedAt := time.Now()
		time.Sleep(100 * time.Millisecond)
		env.Post("/v1/executions/a/discard", `{"reason":"x"}`, 200, "")
		if v := env.View("a"); !v.History[2].At.Equal(time.Now()) || !v.EndedAt.Equal(failedAt) {
			t.Errorf("ended at %v, history %+v", v.EndedAt, v.History)
		}
		// After this sleep, the wait before a replay is over by the local clock. The replay is still rejected, because
		// the clock of Cosmos DB decides, and it has only whole seconds.
		time.Sleep(env.ReplaySettle)
		env.Post("/v1/executions/a/replay", `{"reason":"x","assertNothingApplied":true}`, 409, "may still take effect")
	})
}
