package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

const erasePath, erasedName = "/v1/executions/82f3/data", "lovelace"

func eraseAndSearch(t *testing.T, env *apitest.Env) tasks.Task {
	t.Helper()
	v := apitest.Decode[tasks.Task](t, env.Do(http.MethodDelete, erasePath, `{"reason":"request 311"}`), http.StatusOK)
	if found := env.Fixture.Search(erasedName); found != nil {
		t.Errorf("the data remains in %q", found)
	}
	return v
}

func TestErase_RequiresAReasonAndAFinishedExecution(t *testing.T) {
	if role := api.Needs(httptest.NewRequest(http.MethodDelete, erasePath, nil)); role != api.Operate {
		t.Errorf("an erase needs the role %q", role)
	}
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		want := func(status int, method, path, text string) {
			t.Helper()
			if w := env.Do(method, path, ""); w.Code != status || !strings.Contains(w.Body.String(), text) {
				t.Errorf("%s %s: %d %s, want %d and %q", method, path, w.Code, w.Body, status, text)
			}
		}
		want(http.StatusNotFound, http.MethodDelete, erasePath+"?reason=x", "")
		env.CreatePrint("82f3")
		want(http.StatusConflict, http.MethodDelete, erasePath+"?reason=x", "cancel")
		env.FailPrint("82f3", message.DownstreamRejected)
		want(http.StatusBadRequest, http.MethodDelete, erasePath, "reason")
		want(http.StatusMethodNotAllowed, http.MethodGet, erasePath, "DELETE")
		want(http.StatusOK, http.MethodDelete, erasePath+"?reason=first", `"status":"CANCELLED"`)
		want(http.StatusOK, http.MethodDelete, erasePath+"?reason=second", `"erasure":{"by":"anonymous","reason":"first"`)
		want(http.StatusOK, http.MethodGet, "/v1/executions/82f3/timeline", "erased")
		env.Post("/v1/executions/82f3/replay", `{"reason":"x"}`, http.StatusConflict, "CANCELLED")
	})
}

// The event of a call that has outlasted a cancel restores no data (claim/C35).
func TestErase_IgnoresALateCompletion(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		etag := env.CreatePrint("82f3")
		env.PutPrintClaim("82f3", apitest.Held)
		env.Post("/v1/executions/82f3/cancel", `{}`, http.StatusOK, "", "If-Match", "*")
		if w := env.Do(http.MethodDelete, erasePath, `{"reason":"x"}`); w.Code != http.StatusConflict {
			t.Errorf("while a worker holds the claim: %d %s", w.Code, w.Body)
		}
		record := env.Claims.Store.Record("82f3")
		held, err := record.Read(t.Context())
		env.Fixture.Must(err)
		held.Claim.Complete(claim.Result{Ref: erasedName, Digest: "sha256:1"})
		_, err = record.Replace(t.Context(), held.Claim, held.ETag)
		env.Fixture.Must(err)
		eraseAndSearch(t, env)
		late := apitest.Completion("82f3", etag, "sha256:1")
		late.Completed.ResultRef, late.Completed.Fence = erasedName, 9
		if s := env.Deliver(late, 1); s.Action != delivery.Complete {
			t.Errorf("the event is settled as %+v", s)
		}
		if v := eraseAndSearch(t, env); v.Effect != journal.EffectApplied || !v.CompletedAfterCancel() {
			t.Errorf("got %+v", v)
		}
	})
}

func TestErase_CoversRepairsAndTheOutbox(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		var topic apitest.Recorder
		env.Notify(topic.RecordSend)
		env.CreatePrint("82f3")
		env.DeliverFailure("82f3", message.DownstreamRejected)
		env.PutPrintClaim("82f3", func(c *claim.Claim) {
			c.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone})
		})
		env.Post("/v1/executions/82f3/replay", `{"reason":"lovelace","payload":{"to":"lovelace"}}`, http.StatusOK, "")
		_, err := env.Store.Signal(t.Context(), execution.SignalEntry("82f3", 2, journal.Signal{ID: "1", Value: erasedName}), execution.Note{What: "signalled", Detail: erasedName})
		env.Fixture.Must(err)
		env.Deliver(message.Event{Failed: &message.Failed{ExecutionID: "82f3", Run: 2, Fence: 2, Reason: message.DownstreamRejected, Description: erasedName, Outcome: journal.EffectNone}}, 1)
		if found := env.Fixture.Search(erasedName); len(found) != 4 {
			t.Fatalf("want the execution, the repair, the signal and the notification, got %q", found)
		}
		eraseAndSearch(t, env)
		env.Post("/v1/executions", `{"executionId":"82f3","type":"`+env.View("82f3").Type+`","payload":{"to":"lovelace"}}`, http.StatusOK, "erasure")
		if env.RelayFor(2 * time.Minute); len(topic.Sent()) != 3 || len(env.Outbox()) > 0 {
			t.Errorf("%d notifications, want two failures and a cancel; the outbox has %+v", len(topic.Sent()), env.Outbox())
		}
	})
}

// A half-done execution is erased only after a cancel that names its failed version (claim/C35, execution/E8).
func TestErase_RejectsAHalfDoneExecution(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const reason = `{"reason":"x"}`
		erase := func(id string, status int) {
			t.Helper()
			if w := env.Do(http.MethodDelete, "/v1/executions/"+id+"/data", reason); w.Code != status || !strings.Contains(strings.ToLower(w.Body.String()), "cancel") {
				t.Errorf("erase %s: %d %s, want %d", id, w.Code, w.Body, status)
			}
		}
		cancel := func(id string, status int) {
			t.Helper()
			etag := env.Do(http.MethodGet, "/v1/executions/"+id, "").Header().Get("ETag")
			env.Post("/v1/executions/"+id+"/cancel", reason, status, "", "If-Match", etag)
		}
		env.CreatePrint("letter")
		env.FailPrint("letter", message.OutcomeUnknown)
		erase("letter", http.StatusConflict)
		env.Post("/v1/executions/letter/cancel", reason, http.StatusConflict, "FAILED", "If-Match", "*")
		if v := env.View("letter"); v.Status != execution.Failed || v.Erasure != nil || env.Claim("letter").CancelRequested {
			t.Fatalf("got %+v", v)
		}
		cancel("letter", http.StatusOK)
		cancel("letter", http.StatusOK)
		erase("letter", http.StatusOK)
		if v := env.View("letter"); v.Effect != journal.EffectUnknown || v.Erasure == nil {
			t.Errorf("got %+v", v)
		}

		env.CreatePrint("harmless")
		env.FailPrint("harmless", message.DownstreamRejected)
		cancel("harmless", http.StatusConflict)
		erase("harmless", http.StatusOK)

		children := env.CreateFanOut(2)
		for _, id := range children {
			env.Deliver(message.Event{Failed: &message.Failed{ExecutionID: id, Run: 1, Fence: 1, Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}}, 1)
		}
		parent := env.Load(children[0]).Execution.ParentID
		erase(children[0], http.StatusConflict)
		erase(parent, http.StatusConflict)
		cancel(parent, http.StatusOK)
		erase(parent, http.StatusOK)
	})
}
