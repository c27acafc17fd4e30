package api_test

import (
	"net/http"
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// For each state of an execution, its dead letter has the expected verdict, and a dry run of the replay returns
// the same status as the replay itself (orchestrator/E7, deadletter/O4).
func TestVerdict_PredictsTheReplay(t *testing.T) {
	const same = `{"to":"Ada"}`
	for name, test := range map[string]struct {
		arrange func(env *apitest.Env)
		run     int
		payload string
		verdict string
		replay  int // the HTTP status of a replay without an assertion
	}{
		"failed without an effect":  {func(env *apitest.Env) { env.FailPrint("82f3", message.DownstreamRejected) }, 1, same, "safe", 200},
		"a call may have succeeded": {func(env *apitest.Env) { env.FailPrint("82f3", message.OutcomeUnknown) }, 1, same, "outcome unknown", 409},
		"a call was started": {func(env *apitest.Env) {
			env.PutPrintClaim("82f3", func(c *claim.Claim) { c.Pending.CallStarted = true })
		}, 1, same, "outcome unknown", 409},
		"still running":   {func(env *apitest.Env) {}, 1, same, "inert", 409},
		"another payload": {func(env *apitest.Env) { env.FailPrint("82f3", message.DownstreamRejected) }, 1, `{"to":"Bob"}`, "payload conflict", 200},
		"past notAfter": {func(env *apitest.Env) {
			env.FailPrint("82f3", message.OutcomeUnknown)
			time.Sleep(execution.TaskLifetime + time.Minute)
		}, 1, same, "horizon expired", 409},
		"completed": {func(env *apitest.Env) { env.Deliver(apitest.Completion("82f3", "", "sha256:1"), 1) }, 1, same, "already done", 409},
		"its claim is completed": {func(env *apitest.Env) {
			env.PutPrintClaim("82f3", func(c *claim.Claim) {
				c.Status, c.Result = claim.StatusCompleted, &claim.Result{Ref: "x", Digest: "sha256:1"}
			})
		}, 1, same, "already done", 409},
		"cancelled": {func(env *apitest.Env) {
			env.Do(http.MethodPost, "/v1/executions/82f3/cancel", "", "If-Match", "*")
		}, 1, same, "inert", 409},
		"replayed since": {func(env *apitest.Env) {
			env.FailPrint("82f3", message.DownstreamRejected)
			env.Do(http.MethodPost, "/v1/executions/82f3/replay", `{"reason":"x"}`)
		}, 1, same, "inert", 200},
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.CreatePrint("82f3")
				test.arrange(env)
				env.DeadLetterPrint(test.run, test.payload, "MaxDeliveryCountExceeded")
				before := env.Load("82f3").ETag
				page := apitest.Decode[deadLetterPage](t, env.Do(http.MethodGet, "/v1/dead-letters", ""), http.StatusOK)
				if len(page.DeadLetters) != 1 || page.DeadLetters[0].Verdict != test.verdict || page.DeadLetters[0].Why == "" {
					t.Errorf("%+v, want %s", page, test.verdict)
				}
				env.Post("/v1/executions/82f3/replay/dry-run", `{}`, test.replay, "")
				if env.Load("82f3").ETag != before {
					t.Error("the list or the dry run has changed the execution")
				}
				if w := env.Do(http.MethodPost, "/v1/executions/82f3/replay", `{"reason":"x"}`); w.Code != test.replay {
					t.Errorf("replay: %d %s, want %d", w.Code, w.Body, test.replay)
				}
			})
		})
	}
}

type deadLetterPage struct {
	DeadLetters []struct {
		Verdict, Why string
	} `json:"deadLetters"`
	Next string `json:"next"`
}

func TestDeadLetters_PageBySequenceNumber(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for range 5 {
			env.DeadLetterPrint(1, `{}`, "TTLExpiredException")
		}
		env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: 9, Body: []byte("\xff not a message")})
		seen := 0
		for next := "/v1/dead-letters?limit=2"; next != ""; {
			p := apitest.Decode[deadLetterPage](t, env.Do(http.MethodGet, next, ""), http.StatusOK)
			for _, d := range p.DeadLetters {
				seen++
				if d.Verdict != "inert" { // these dead letters have no execution, or are unreadable
					t.Errorf("%+v, want inert", d)
				}
			}
			next = p.Next
		}
		if seen != 6 {
			t.Errorf("%d of 6 seen", seen)
		}
		for _, query := range []string{"from=-1", "from=x", "limit=0", "limit=101", "state=dead"} {
			if w := env.Do(http.MethodGet, "/v1/dead-letters?"+query, ""); w.Code != http.StatusBadRequest {
				t.Errorf("%s: %d %s", query, w.Code, w.Body)
			}
		}
	})
}
