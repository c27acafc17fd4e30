package api_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

const approval = "/v1/executions/82f3/signals/approval"

func wantSignals(env *apitest.Env, signals, wakeUps int) {
	env.T.Helper()
	if stored, sent, left := len(env.Claim("82f3").Signals), len(env.Sent()), len(env.Outbox()); stored != signals || sent != wakeUps || left > 0 {
		env.T.Fatalf("%d signals, %d wake-ups and %d outbox entries, want %d, %d and 0", stored, sent, left, signals, wakeUps)
	}
}

// A signal that is repeated under its idempotency key is stored once (orchestrator/E10).
func TestSignal_RepeatedKeySignalsOnce(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		etag := string(env.CreateRunning("82f3", 1).ETag)
		repeat := func() {
			t.Helper()
			env.Post(approval, `{"b":2, "a":1}`, http.StatusOK, `"repeated":true`, "Idempotency-Key", `"evt_1"`)
			env.Post(approval, `{"a":2}`, http.StatusUnprocessableEntity, "another value", "Idempotency-Key", "evt_1")
		}
		env.Fixture.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "create"}, Do: "answer", Status: http.StatusForbidden})
		for range 2 {
			env.Post(approval, `{"a":1,"b":2}`, http.StatusServiceUnavailable, "may still take effect", "Idempotency-Key", "evt_1")
		}
		if len(env.Outbox()) != 1 {
			t.Fatal("the signal is not in the outbox")
		}
		env.Fixture.Disarm("outage")
		repeat()
		wantSignals(env, 1, 0) // the repeated request has stored the signal, before the relay has run
		env.RelayFor(2 * time.Minute)
		repeat()
		env.Deliver(apitest.Completion("82f3", etag, "sha256:one"), 1)
		repeat()
		env.Post(approval, `{"a":1,"b":2}`, http.StatusConflict, "COMPLETED", "Idempotency-Key", "evt_2")
		wantSignals(env, 1, 0)
	})
}

func TestSignal_RejectionNamesTheCause(t *testing.T) {
	for name, test := range map[string]struct {
		claim      func(*claim.Claim)
		path, body string
		status     int
		text       string
	}{
		"unknown execution": {nil, "/v1/executions/none/signals/approval", "", http.StatusNotFound, "no execution"},
		"name":              {nil, "/v1/executions/82f3/signals/a%20b", "", http.StatusBadRequest, "name contains ' '"},
		"not JSON":          {nil, approval, "yes", http.StatusBadRequest, "JSON value"},
		"two values":        {nil, approval, "1 2", http.StatusBadRequest, "JSON value"},
		"repeated field":    {nil, approval, `{"a":1,"a":2}`, http.StatusBadRequest, "JSON value"},
		"too large":         {nil, approval, `"` + strings.Repeat("x", journal.MaxValue) + `"`, http.StatusRequestEntityTooLarge, "send a reference"},
		"completed claim":   {apitest.Completed, approval, "", http.StatusConflict, "COMPLETED"},
		"not a workflow":    {func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{}} }, approval, "", http.StatusConflict, "HandleWorkflow"},
		"too many": {func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Signals = make([]journal.Signal, journal.MaxSignals)
		}, approval, "", http.StatusConflict, "200 signals"},
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.CreateRunning("82f3", 1)
				env.PutClaim("82f3", test.claim)
				before := len(env.Claim("82f3").Signals)
				env.Post(test.path, test.body, test.status, test.text)
				wantSignals(env, before, 0)
			})
		})
	}
}

func TestSignal_RejectsAnUnexpectedValueOnlyOnRequest(t *testing.T) {
	apitest.Run(t, func(_ *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Workflow.Wait.Expects.JSON = `{"approved":false}`
		})
		env.Post(approval, `{"approve":true}`, http.StatusUnprocessableEntity, "unexpected-value", "Check-Value", "fields")
		env.Post(approval, `{}`, http.StatusUnprocessableEntity, "empty", "Check-Value", "strict")
		env.Post(approval, `{"approved":true}`, http.StatusBadRequest, "fields or strict", "Check-Value", "yes")
		wantSignals(env, 0, 0)
		env.Post(approval, `{"approve":true}`, http.StatusAccepted, "expected fields")
	})
}

func TestSignal_RequiresARunningTask(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		children := env.CreateFanOut(2)
		env.Post(approval, "", http.StatusConflict, children[0])
		env.Post("/v1/executions/"+children[0]+"/signals/approval", "", http.StatusAccepted, "")
		env.DeliverFailure(children[1], message.AttemptsExhausted)
		env.Post("/v1/executions/"+children[1]+"/signals/approval", "", http.StatusConflict, "replay or resolve")
	})
}

func TestSignal_AdvisesAReplayOnlyIfOneCouldHelp(t *testing.T) {
	timedOut := func(reason string) func(*claim.Claim) {
		return func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Append(journal.Entry{Name: "approval", Kind: journal.KindTimeout})
			c.Fail(journal.Failure{Reason: reason, Outcome: journal.EffectNone})
		}
	}
	undoing := func(c *claim.Claim) { apitest.AwaitsApproval(c); c.Edit().Undoing = "declined" }
	for name, test := range map[string]struct {
		claim  func(*claim.Claim)
		failed bool
		after  time.Duration
		advice string // a regular expression
	}{
		"failed":                  {apitest.AwaitsApproval, true, 0, "replay or resolve"},
		"timed out":               {timedOut(message.WorkflowFailed), true, 0, "timed out.*new execution"},
		"timed out, then stopped": {timedOut(message.WorkflowStopped), true, 0, "timed out.*not undo"},
		"compensating":            {undoing, false, 0, "compensations"},
		"failed, and undone":      {undoing, true, 0, "compensations"},
		"not a workflow":          {func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{}} }, true, 0, "HandleWorkflow"},
		"parent cancelled":        {func(c *claim.Claim) { c.CancelRequested = true }, true, 0, "cancelled"},
		"too old":                 {apitest.Released, true, message.TaskLifetime + time.Hour, "notAfter"},
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.CreateRunning("82f3", 1)
				if test.failed {
					env.DeliverFailure("82f3", message.DownstreamRejected)
				}
				env.PutClaim("82f3", test.claim)
				time.Sleep(test.after)
				if w := env.Post(approval, "", http.StatusConflict, ""); !regexp.MustCompile(test.advice).MatchString(w.Body.String()) {
					t.Errorf("want %q in %s", test.advice, w.Body)
				}
			})
		})
	}
}

func TestSignal_RequiresSubmitOrOperate(t *testing.T) {
	for path, want := range map[string][]bool{
		approval:                                {false, true, true},
		"/v1/executions/a%2Fsignals/cancel":     {false, false, true},
		"/v1/executions/signals/cancel":         {false, false, true},
		"/v1/types/signals/executions/x/resume": {false, false, true},
	} {
		for i, role := range []api.Role{api.Read, api.Submit, api.Operate} {
			if got := (api.Principal{Roles: []api.Role{role}}).MaySend(httptest.NewRequest(http.MethodPost, path, nil)); got != want[i] {
				t.Errorf("%s with the role %s: permitted = %v", path, role, got)
			}
		}
	}
}

// The API accepts a signal only after it is stored in the claim. If the task completes first, the API rejects the
// signal (orchestrator/E10).
func TestSignal_IsRejectedIfTheTaskCompletesFirst(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.ArmExecutions(control.Rule{Name: "slow", Match: control.Match{Operation: "batch"}, Do: "delay", Delay: control.Duration(2 * time.Second)})
		time.AfterFunc(time.Second, func() { env.PutClaim("82f3", apitest.Completed) })
		env.Post(approval, "", http.StatusConflict, "COMPLETED")
		wantSignals(env, 0, 0)
	})
}

func TestSignal_ThatIsNeverConsumedLeavesAWarning(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.Post("/v1/executions/82f3/signals/approve", "", http.StatusAccepted, "")
		if warnings := env.View("82f3").Warnings; len(warnings) > 0 {
			t.Errorf("while a wait may still consume it: %q", warnings)
		}
		env.Post("/v1/executions/82f3/cancel", "{}", http.StatusOK, "", "If-Match", "*")
		if warnings := env.View("82f3").Warnings; len(warnings) != 1 || !regexp.MustCompile(`"approve".*not consumed`).MatchString(warnings[0]) {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func TestSignal_ThatTheWorkflowCannotReadLeavesAWarning(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Signals = []journal.Signal{{ID: "1", Name: "approval", Value: `"yes"`}}
			c.Append(journal.Entry{Name: "approval", Kind: journal.KindIgnored})
		})
		env.Post("/v1/executions/82f3/cancel", "{}", http.StatusOK, "", "If-Match", "*")
		if warnings := env.View("82f3").Warnings; len(warnings) != 1 || !regexp.MustCompile(`"approval".*decode`).MatchString(warnings[0]) {
			t.Errorf("warnings: %q", warnings)
		}
	})
}
