package sim

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

// slowHandlers is a handlers file whose timeouts are long enough for a lease to be renewed during a call.
const slowHandlers = `
- type: customer.create
  request: { method: POST, url: "http://crm.example/customers", timeout: 200s }
  idempotency: { honoured: true, window: 24h }
  result: /id
- type: letter.print
  request: { method: POST, url: "http://print.example/letters", timeout: 200s }
  idempotency: { honoured: false }
`

// slowWorker starts a worker with slowHandlers. The returned function acts like SIGTERM, and waits for the worker to
// exit.
func (w *world) slowWorker(id string, grace time.Duration) (stop func()) {
	w.t.Helper()
	return w.workerWith(id, slowHandlers, 1, grace)
}

// slow delays the downstream's responses to a worker by d.
func (w *world) slow(client string, d time.Duration) {
	w.Arm(control.Rule{Name: "slow", Match: control.Match{Service: "downstream", Client: client}, When: "after", Do: "delay", Delay: control.Duration(d)})
}

// A lease renewal is in flight at SIGTERM. The worker keeps its lease (claim/C5, claim/C9), and the task finishes
// within the grace period (servicebus/S5).
func TestShutdown_WithRenewalInFlight(t *testing.T) {
	for kind, k := range kinds {
		for _, action := range []string{"go", "drop"} {
			t.Run(kind+", "+action, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.orchestrator()
					stop := w.slowWorker("worker-1", 80*time.Second)
					w.slow("worker-1", 130*time.Second)
					w.submit(k.request)
					w.until("the call", func(e control.Event) bool { return e.Kind == "call" })
					w.Arm(control.Rule{Name: "renewal", Do: "hold", Times: 1, Match: control.Match{
						Service: "cosmos", Operation: "replace", Entity: "claims", Client: "worker-1", Body: map[string]any{"/status": "IN_PROGRESS"},
					}})
					w.until("the renewal", reached("renewal"))
					ended := make(chan struct{})
					go func() { defer close(ended); stop() }()
					time.Sleep(5 * time.Second)
					w.Release("renewal", action)
					<-ended
					w.until("the transition", transitionOf("82f3"))
					w.worker("worker-2")
					time.Sleep(3 * lock)
					synctest.Wait()
					w.wantCount(0, "a redelivery", redelivered)
					w.wantCount(1, "a delivery", onBroker("delivered", message.Tasks, "82f3"))
					w.wantLedger(k.path, 1, 1)
					if c := w.claim("82f3"); c.Fence != 1 {
						t.Errorf("claim: fence %d, want 1", c.Fence)
					}
					w.wantCompleted("82f3")
				})
			})
		}
	}
}

// After the grace period the worker cancels the call (servicebus/S5). Once the handler has returned, it releases
// the claim (claim/C4), schedules a retry and exits. The next worker waits for neither a lock nor a lease.
func TestShutdown_ReleasesIdempotentCallAfterGrace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const grace = 30 * time.Second
		w.orchestrator()
		stop := w.slowWorker("worker-1", grace)
		w.slow("worker-1", 150*time.Second)
		w.submit(customer)
		call := w.until("the call", func(e control.Event) bool { return e.Kind == "call" })
		signalled := time.Now()
		stop()
		if took := time.Since(signalled); took < grace || took > grace+10*time.Second {
			t.Errorf("worker 1 exited after %v, want just over the grace period of %v", took, grace)
		}
		released := w.after(call.Seq, "the claim is released", request("worker-1", "claims", "replace", http.StatusOK))
		copied := w.after(released.Seq, "then a retry is scheduled", func(e control.Event) bool { return e.Kind == "scheduled" && e.CorrelationID == "82f3" })
		w.after(copied.Seq, "then the message is settled", onBroker("settled", message.Tasks, "82f3"))
		w.worker("worker-2")
		w.until("the transition", transitionOf("82f3"))
		if took := time.Since(signalled); took > grace+lock/4 {
			t.Errorf("worker 2 was done %v after SIGTERM: it waited for a lock or a lease", took)
		}
		w.wantCount(0, "an expired lock", expired)
		w.wantCount(0, "a redelivery", redelivered)
		w.wantLedger("/customers", 2, 1)
		if c := w.claim("82f3"); c.Fence != 2 || !strings.HasPrefix(c.Owner, "worker-2/") {
			t.Errorf("claim: fence %d, owner %s", c.Fence, c.Owner)
		}
		w.wantCompleted("82f3")
	})
}

// The worker cancels the call after the grace period (servicebus/S5). The outcome is unknown, so no worker repeats
// the call (worker/W1), and the task is dead-lettered (worker/D1).
func TestShutdown_DeadLettersNonIdempotentCallAfterGrace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		stop := w.slowWorker("worker-1", 30*time.Second)
		w.slow("worker-1", 150*time.Second)
		w.submit(letter)
		w.until("the call", func(e control.Event) bool { return e.Kind == "call" })
		stop()
		w.worker("worker-2")
		if dead := w.until("the dead letter", onBroker("dead-lettered", message.Tasks, "82f3")); dead.Reason != message.OutcomeUnknown || dead.Client != "worker-1" {
			t.Errorf("dead-lettered as %s by %s", dead.Reason, dead.Client)
		}
		time.Sleep(3 * lock)
		w.wantCount(1, "a call", func(e control.Event) bool { return e.Kind == "call" })
	})
}

// A stopping worker receives no new task. A task that arrives after SIGTERM goes to another worker at once, with its
// delivery count unchanged (servicebus/S1, servicebus/S5).
func TestShutdown_LeavesUnstartedTaskToNextWorker(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		stop := w.slowWorker("worker-1", 80*time.Second)
		w.slow("worker-1", 60*time.Second)
		w.submit(customer)
		call := w.until("the call", func(e control.Event) bool { return e.Kind == "call" })
		ended := make(chan struct{})
		go func() { defer close(ended); stop() }()
		time.Sleep(time.Second)
		w.submit(`{"executionId":"next","type":"customer.create","payload":{}}`)
		w.worker("worker-2")
		next := w.after(call.Seq, "the transition of the next", transitionOf("next"))
		if took := next.At.Sub(call.At); took > 10*time.Second {
			t.Errorf("the next was done after %v", took)
		}
		<-ended
		w.until("the transition of the first", transitionOf("82f3"))
		w.wantCount(0, "an expired lock", expired)
		w.wantCount(0, "a redelivery", redelivered)
		w.wantLedger("/customers", 2, 2)
	})
}
