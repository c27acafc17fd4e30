package api_test

import (
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

// Without the role Read, a caller gets the data of no execution but its own (api/O14).
func TestWithoutRead_GetsOnlyIDsAndStatuses(t *testing.T) {
	const execution, reason = "/v1/executions/82f3", `{"reason":"r"}`
	const submission = `{"executionId":"82f3","type":"letter.print","payload":{"to":"secret"}}`
	waits := func(env *apitest.Env) {
		env.PutPrintClaim("82f3", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Fingerprint = env.Load("82f3").Execution.Request
			c.Workflow.Wait.Name = "secret"
		})
	}
	fails := func(env *apitest.Env) {
		failure := journal.Failure{Reason: message.DownstreamRejected, Description: "secret", Outcome: journal.EffectNone}
		env.PutPrintClaim("82f3", func(c *claim.Claim) {
			c.Fingerprint = env.Load("82f3").Execution.Request
			c.Fail(failure)
		})
		env.DeliverFailure("82f3", failure.Reason)
		env.DeadLetterPrint(1, `{"to":"secret"}`, failure.Reason)
	}
	for name, test := range map[string]struct {
		prepare            func(*apitest.Env)
		method, path, body string
		data               string // what only a reader and the submitter get
	}{
		"submit":       {fails, http.MethodPost, "/v1/executions", submission, "secret"},
		"cancel":       {waits, http.MethodPost, execution + "/cancel", reason, "secret"},
		"signal":       {waits, http.MethodPost, execution + "/signals/other", "true", "secret"},
		"replay":       {fails, http.MethodPost, execution + "/replay", reason, "secret"},
		"resolve":      {fails, http.MethodPost, execution + "/resolve", `{"reason":"r","resultRef":"1"}`, "secret"},
		"discard":      {fails, http.MethodPost, execution + "/discard", reason, "secret"},
		"erase":        {fails, http.MethodDelete, execution + "/data", reason, "history"},
		"bulk cancel":  {waits, http.MethodPost, "/v1/cancellations", `{"type":"letter.print","until":"2100-01-01T00:00:00Z","dryRun":true}`, "secret"},
		"bulk replay":  {fails, http.MethodPost, "/v1/dead-letters/replay", `{"filter":{},"dryRun":true}`, "secret"},
		"bulk discard": {fails, http.MethodPost, "/v1/dead-letters/discard", `{"filter":{},"reason":"r"}`, "secret"},
	} {
		for _, caller := range []string{"submitter", "reader", "other"} {
			t.Run(name+"/"+caller, func(t *testing.T) {
				apitest.Run(t, func(t *testing.T, env *apitest.Env) {
					env.Ctx = api.WithPrincipal(t.Context(), api.Principal{Name: "submitter", Roles: []api.Role{api.Submit}})
					env.Post("/v1/executions", submission, http.StatusCreated, "secret", "Idempotency-Key", "secret")
					test.prepare(env)
					roles := []api.Role{api.Submit, api.Operate}
					if caller == "reader" {
						roles = append(roles, api.Read)
					}
					env.Ctx = api.WithPrincipal(t.Context(), api.Principal{Name: caller, Roles: roles})
					w := env.Do(test.method, test.path, test.body, "If-Match", "*")
					if got := w.Body.String(); w.Code/100 != 2 || !strings.Contains(got, `"executionId":"82f3"`) || strings.Contains(got, test.data) == (caller == "other") {
						t.Errorf("got %d %s", w.Code, got)
					}
				})
			})
		}
	}
}
