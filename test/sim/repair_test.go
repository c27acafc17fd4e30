package sim

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// rejectCustomers fails the tasks c0 to c<n-1> without an effect, and then lets calls succeed.
func (w *world) rejectCustomers(n int) {
	w.orchestrator()
	w.worker("worker-1")
	w.Arm(control.Rule{Name: "broken", Match: control.Match{Service: "downstream", Entity: "/customers"}, Do: "answer", Status: 400})
	for i := range n {
		w.submit(fmt.Sprintf(`{"executionId":"c%d","type":"customer.create","payload":{"qty":2.0}}`, i))
	}
	time.Sleep(time.Minute)
	w.Disarm("broken")
}

// A repair replaces the payload even if it changes only how a number is written (claim/C20).
func TestRepair_OfASpellingRunsUnderANewKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rejectCustomers(1)
		w.operate("/v1/executions/c0/replay", `{"reason":"r","payload":{"qty":2}}`, `"before":{"qty":2.0},"after":{"qty":2}`)
		time.Sleep(time.Minute)
		w.wantCompleted("c0")
		if c := w.claim("c0"); c.RepairedIn() != 2 || c.KeyRun != 2 {
			t.Errorf("repaired in run %d, with the key of run %d", c.RepairedIn(), c.KeyRun)
		}
	})
}

// A slow resolve must fail if a repair has replaced the payload and completed the task meanwhile (claim/C20).
func TestRepair_ThatCompletesFirstRejectsAResolve(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rejectCustomers(1)
		slow := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read", Entity: "claims", Key: "c0", Client: "orchestrator"}, Do: "hold", When: "before", Nth: 1})
		resolve := httptest.NewRecorder()
		var resolving sync.WaitGroup
		resolving.Go(func() {
			w.api.Handler().ServeHTTP(resolve, httptest.NewRequest(http.MethodPost, "/v1/executions/c0/resolve", strings.NewReader(`{"reason":"r","resultRef":"by hand"}`)))
		})
		w.WaitReached(slow) // the resolve has read the execution as FAILED
		event := w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: "task-events"}, Do: "hold", When: "before", Nth: 1})
		w.operate("/v1/executions/c0/replay", `{"reason":"r","payload":{"qty":3}}`, `"RUNNING"`)
		w.WaitReached(event) // the claim is COMPLETED, and the execution is not
		w.Release(slow, "go")
		resolving.Wait()
		if resolve.Code != http.StatusConflict {
			t.Errorf("the resolve returns %d %.200s, want 409", resolve.Code, resolve.Body)
		}
		w.Release(event, "go")
		time.Sleep(time.Minute)
		w.wantCompleted("c0")
	})
}

// A repair requires that nothing was applied (claim/C20), and a resolve states that something was. If they race,
// at most one may succeed.
func TestRepair_AndAResolveNeverBothSucceed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const tasks = 6
		w.rejectCustomers(tasks)
		calls := 0
		for i := range tasks {
			id := fmt.Sprint("c", i)
			repair, resolve := httptest.NewRecorder(), httptest.NewRecorder()
			post := func(response http.ResponseWriter, action, body string) {
				w.api.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/v1/executions/"+id+action, strings.NewReader(body)))
			}
			var both sync.WaitGroup
			both.Go(func() { post(repair, "/replay", `{"reason":"r","payload":{"qty":3}}`) })
			both.Go(func() { post(resolve, "/resolve", `{"reason":"r","resultRef":"by hand"}`) })
			both.Wait()
			time.Sleep(time.Minute)
			repaired := repair.Code == http.StatusOK
			if repair.Code+resolve.Code != http.StatusOK+http.StatusConflict || repaired != (len(w.execution(id).Execution.Repairs) == 1) {
				t.Errorf("%s: repair %d %.200s, resolve %d %.200s", id, repair.Code, repair.Body, resolve.Code, resolve.Body)
			}
			if repaired {
				calls++
			}
			w.wantCompleted(id)
			w.wantLedger("/customers", tasks+calls, calls)
		}
	})
}
