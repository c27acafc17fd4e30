package api_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture/apitest"
)

const repairPath = "/v1/executions/82f3/replay"

func repairTo(payload string) string { return `{"reason":"typo","payload":` + payload + `}` }

// After a repair, the execution has both the submitted payload and the new one (claim/C20).
func TestRepair_KeepsBothPayloads(t *testing.T) {
	large := `{"to":"` + strings.Repeat("x", 20<<10) + `","fee":1.50,"id":12345678901234567890}`
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.MaxMessage = 256 << 10
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		env.DeadLetterPrint(1, `{"to":"Ada"}`, message.DownstreamRejected)
		if !env.View("82f3").Replay.RepairAllowed {
			t.Error("no repair is offered")
		}
		env.ResetSent()
		env.Post(repairPath, repairTo(large), http.StatusOK, `"before":{"to":"Ada"}`)
		env.Post(repairPath, repairTo(large), http.StatusOK, `"run":2`)
		env.Post(repairPath, repairTo(`{"to":"Bob"}`), http.StatusConflict, "with another payload")

		v := env.View("82f3")
		if r := v.Repairs; string(v.Payload) != large || len(r) != 1 || string(r[0].Before) != `{"to":"Ada"}` || string(r[0].After) != large || r[0].Reason != "typo" || r[0].By == "" {
			t.Errorf("payload %.50s, repairs %.200s", v.Payload, r[0].Before)
		}
		task, err := message.ParseTask(env.Sent()[0].Body)
		if err != nil || len(env.Sent()) != 1 || string(task.Payload) != large || task.RepairedIn != 2 || task.Run != 2 {
			t.Errorf("%d tasks, run %d, %.50s, %v", len(env.Sent()), task.Run, task.Payload, err)
		}
		if first := env.Load("82f3").Execution.Task(1, ""); string(first.Payload) != `{"to":"Ada"}` || first.RepairedIn != 0 {
			t.Errorf("a leftover outbox entry of run 1 sends %.50s", first.Payload)
		}
		for payload, status := range map[string]int{`{"to":"Ada"}`: http.StatusOK, large: http.StatusOK, `{"to":"Bob"}`: http.StatusUnprocessableEntity} {
			env.Post("/v1/executions", `{"executionId":"82f3","type":"letter.print","payload":`+payload+`}`, status, "")
		}
		if w := env.Do(http.MethodGet, "/v1/dead-letters", ""); !strings.Contains(w.Body.String(), string(deadletter.Inert)) {
			t.Errorf("the dead letter of run 1: %s", w.Body)
		}
	})
}

// A replay with a corrected payload (a repair) needs a valid payload, and a claim that proves that no call was
// applied (claim/C20).
func TestRepair_IsRejectedWithoutProofOrAValidPayload(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.DeliverFailure("82f3", message.DownstreamRejected)
		env.Post(repairPath, repairTo(`{}`), http.StatusConflict, "no worker has a record")
		env.PutPrintClaim("82f3", apitest.Failed)
		env.Post(repairPath, `{"reason":"r","payload":{},"assertNothingApplied":true}`, http.StatusConflict, "assertion")
		env.Post(repairPath, repairTo(strings.Repeat("[", 101)+strings.Repeat("]", 101)), http.StatusUnprocessableEntity, "nested")
		env.Post(repairPath+"/dry-run", repairTo(strings.Repeat("[", 101)+strings.Repeat("]", 101)), http.StatusUnprocessableEntity, "nested")
		env.Post(repairPath+"/dry-run", `{"dryRun":true}`, http.StatusBadRequest, "unknown field")
		env.Post("/v1/executions/none/replay/dry-run", `{}`, http.StatusNotFound, "")
		env.Post(repairPath, repairTo(`"`+strings.Repeat("x", env.MaxMessage)+`"`), http.StatusRequestEntityTooLarge, "")
		if v := env.View("82f3"); v.Run != 1 || v.Repairs != nil {
			t.Errorf("run %d, repairs %v", v.Run, v.Repairs)
		}
	})
}

// An operator replaces the payload (a repair). Before any worker has stored the repair in the claim, a resolve marks a
// step as applied, which rules out a repair. The new run fails, and the operator must be able to restore the original
// payload.
func TestRepair_ThatNoWorkerStoredCanBeUndone(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		env.Post(repairPath, repairTo(`{"to":"Bob"}`), http.StatusOK, "")
		record := env.Claims.Store.Record("82f3")
		stored, err := record.Read(t.Context())
		env.Fixture.Must(err)
		stored.Claim.Run, stored.Claim.Failure = 2, &journal.Failure{Reason: message.StepResolved, Outcome: journal.EffectPartial}
		_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
		env.Fixture.Must(err)
		env.Deliver(message.Event{Failed: &message.Failed{ExecutionID: "82f3", Run: 2, Fence: 2, Reason: message.StepResolved, Outcome: journal.EffectPartial}}, 1)

		env.Post(repairPath, repairTo(`{"to":"Eve"}`), http.StatusConflict, "was applied")
		env.Post(repairPath, repairTo(`{"to":"Ada"}`), http.StatusOK, `"before":{"to":"Bob"}`)
	})
}

func TestRepair_ThatNoWorkerRanIsResolvedOnlyAsAWhole(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		env.Post(repairPath, repairTo(`{"to":"Bob"}`), http.StatusOK, "")
		record := env.Claims.Store.Record("82f3")
		stored, err := record.Read(t.Context())
		env.Fixture.Must(err)
		stored.Claim.Run, stored.Claim.ProvenRun = 2, 2
		_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
		env.Fixture.Must(err)
		env.Deliver(message.Event{Failed: &message.Failed{ExecutionID: "82f3", Run: 2, Fence: 2, Reason: message.DownstreamRejected, Outcome: journal.EffectNone}}, 1)

		const resolvePath = "/v1/executions/82f3/resolve"
		env.Post(resolvePath, `{"reason":"r","resultRef":"tray/7"}`, http.StatusConflict, `"set":"all"`)
		env.Post(resolvePath, `{"reason":"r","resultRef":"tray/7","all":true}`, http.StatusOK, `"status":"COMPLETED"`)
	})
}

func TestRepair_NullOrOtherSpacingIsAPlainReplay(t *testing.T) {
	for _, payload := range []string{"null", `{ "to": "Ada" }`} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			env.CreatePrint("82f3")
			env.FailPrint("82f3", message.DownstreamRejected)
			env.Post(repairPath, repairTo(payload), http.StatusOK, `"payload":{"to":"Ada"}`)
			if v := env.View("82f3"); v.Run != 2 || v.Repairs != nil {
				t.Errorf("%s: run %d, repairs %v", payload, v.Run, v.Repairs)
			}
		})
	}
}

func TestRepair_IsRejectedOnceAResolveHasStarted(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		env.Fixture.Arm(control.Rule{Name: "down", Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"}, Do: "answer", Status: 503})
		const resolvePath, resolve = "/v1/executions/82f3/resolve", `{"reason":"r","resultRef":"tray/7"}`
		env.Post(resolvePath, resolve, http.StatusServiceUnavailable, "")
		env.Fixture.Disarm("down")
		env.Post(repairPath, repairTo(`{"to":"Bob"}`), http.StatusConflict, "repeat that resolve")
		env.Post(resolvePath, resolve, http.StatusOK, `"COMPLETED"`)
	})
}

func TestRepair_WarnsOfARowThatItsValuesIdentify(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		key := "line-" + strings.Repeat("a", 64)
		w := env.Post("/v1/executions", `{"type":"letter.print","payload":{"to":"Ada"}}`, http.StatusCreated, "", "Idempotency-Key", key)
		id := apitest.Decode[tasks.Task](t, w, http.StatusCreated).ExecutionID
		env.FailPrint(id, message.DownstreamRejected)
		if v := env.View(id); len(v.Warnings) != 1 {
			t.Errorf("before the repair: %q", v.Warnings)
		}
		env.Post("/v1/executions/"+id+"/replay", repairTo(`{"to":"Bob"}`), http.StatusOK, "a second task")
	})
}

// A repair forgets the signals only on request (deadletter/O13).
func TestRepair_SaysHowToSendAnEarlierSignalAgain(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const signalPath = "/v1/executions/82f3/signals/ok"
		env.CreatePrint("82f3")
		env.Post(signalPath, "true", http.StatusAccepted, "", "Idempotency-Key", "first")
		env.Post(signalPath, "true", http.StatusAccepted, "", "Idempotency-Key", "unconsumed")
		record := env.Claims.Store.Record("82f3")
		stored, err := record.Read(t.Context())
		env.Fixture.Must(err)
		c := stored.Claim
		c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}
		c.Workflow = &journal.Workflow{Entries: []journal.Entry{{Name: "ok", Kind: journal.KindSignal}}}
		_, err = record.Replace(t.Context(), c, stored.ETag)
		env.Fixture.Must(err)
		env.DeliverFailure("82f3", message.DownstreamRejected)

		for _, path := range []string{repairPath + "/dry-run", repairPath} {
			env.Post(path, repairTo(`{"to":"Bob"}`), http.StatusConflict, `"fix":{"set":"forgetSignals"}`)
		}
		if v := env.View("82f3"); v.Run != 1 || !v.Replay.Signalled {
			t.Errorf("after the rejected repair: %+v", v)
		}
		env.Post(repairPath, repairTo(`{"to":"Bob"},"forgetSignals":true`), http.StatusOK, "another key")
		env.Post(signalPath, "true", http.StatusConflict, "another key", "Idempotency-Key", "first")
		env.Post(signalPath, "true", http.StatusConflict, "another key", "Idempotency-Key", "unconsumed")
		stale := execution.SignalEntry("82f3", 1, journal.Signal{ID: "stale", Name: "ok", Value: "true", Run: 1})
		if _, err := env.Store.Signal(t.Context(), stale, execution.Note{}); !errors.Is(err, message.ErrConflict) {
			t.Errorf("a signal that read the execution before its repair: %v", err)
		}
		env.Post(signalPath, "true", http.StatusAccepted, "", "Idempotency-Key", "second")
		if v := env.View("82f3"); len(v.Warnings) > 0 {
			t.Errorf("after the new signal: %q", v.Warnings)
		}
	})
}
