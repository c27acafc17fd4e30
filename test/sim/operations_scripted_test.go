package sim

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

// operate posts an operator action, which must return 200 with the given text.
func (w *world) operate(path, body, want string) {
	w.t.Helper()
	response, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.Header.Set("If-Match", "*")
	if w.api.Handler().ServeHTTP(response, r); response.Code != http.StatusOK || !strings.Contains(response.Body.String(), want) {
		w.t.Fatalf("POST %s: %d %.400s, want %s", path, response.Code, response.Body, want)
	}
}

// A task with runAt is sent as a scheduled message, and can be cancelled until it runs (orchestrator/O7).
func TestSchedule_OutlastsRetentionAndCanBeCancelled(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const delay = 100 * 24 * time.Hour // longer than claims and executions are retained
		stop := w.orchestratorAs("orchestrator", true)
		for _, id := range []string{"kept", "cancelled"} {
			w.submit(fmt.Sprintf(`{"executionId":%q,"type":"letter.print","runAt":%q}`, id, time.Now().Add(delay).Format(time.RFC3339)))
		}
		w.operate("/v1/executions/cancelled/cancel", "", `"effect":"none"`)
		stop()
		time.Sleep(delay - time.Hour)
		w.orchestrator()
		w.worker("worker-1")
		time.Sleep(time.Hour - time.Minute)
		w.wantLedger("/letters", 0, 0)
		time.Sleep(2 * time.Minute)
		w.wantLedger("/letters", 1, 1)
		w.wantCompleted("kept")
	})
}

// An operator works through an incident. A bulk replay runs only the tasks that are safe (deadletter/O6).
func TestIncident_PauseRepairReplayDiscard(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		pauses := func(c *workersvc.Config) { c.PausePoll = admission.DefaultPoll }
		w.orchestrator()
		stop := w.workerWith("worker-1", handlers, 4, w.pace.grace, pauses)
		w.Arm(control.Rule{Name: "broken", Match: control.Match{Service: "downstream", Entity: "/customers"}, Do: "answer", Status: 400})
		var items []string
		for i := range 60 {
			items = append(items, fmt.Sprintf(`{"executionId":"c%d","type":"customer.create"},{"executionId":"l%d","type":"letter.print","payload":{"fail":500}}`, i, i))
		}
		w.operate("/v1/batches", `{"executions":[`+strings.Join(items, ",")+`]}`, "")
		w.send(message.Tasks, message.Message{ID: "junk", Body: []byte("{")}, nil)
		time.Sleep(time.Minute)

		w.operate("/v1/types/customer.create/pause", `{"reason":"repair"}`, "")
		time.Sleep(10 * time.Second)
		w.operate("/v1/dead-letters/replay", `{"reason":"repaired","filter":{}}`, `"done":60,"skipped":61,"failed":0`)
		time.Sleep(time.Minute)
		stop()
		w.workerWith("worker-2", handlers, 4, w.pace.grace, pauses)
		time.Sleep(2 * time.Minute)
		if c := w.claim("c0"); len(c.Attempts) != 1 {
			t.Errorf("a paused task was attempted: %+v", c.Attempts)
		}
		w.Disarm("broken")
		w.operate("/v1/types/customer.create/resume", "", "")
		before := w.claim("l0")
		w.operate("/v1/dead-letters/discard", `{"reason":"sent by post","filter":{}}`, `"done":1,"skipped":60,"failed":0`)
		w.operate("/v1/dead-letters/discard", `{"reason":"sent by post","filter":{"verdict":"outcome unknown"}}`, `"done":60,"skipped":0,"failed":0`)
		time.Sleep(10 * time.Minute)

		for i := range 60 {
			if n := w.Downstream.LedgerOf(fmt.Sprint("c", i)).Effects; n != 1 {
				t.Errorf("c%d had %d effects", i, n)
			}
		}
		left, err := w.bus.DeadLetters(message.Tasks).Browse(t.Context(), 0, 10)
		if e := w.execution("l0").Execution; err != nil || len(left) > 0 || e.Status != execution.Failed || !e.Discarded() || w.claim("l0").Nonce != before.Nonce {
			t.Errorf("%d dead letters are left, %v; l0 is %+v", len(left), err, e)
		}
	})
}
