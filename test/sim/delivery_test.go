package sim

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

const letter = `{"executionId":"82f3","type":"letter.print","payload":{"to":"Ada"}}`

// kinds has an idempotent and a non-idempotent task, for tests that expect one call and one effect from each.
var kinds = map[string]struct{ request, path string }{
	"idempotent":     {customer, "/customers"},
	"non-idempotent": {letter, "/letters"},
}

// redelivered matches a task delivery whose delivery count is above one.
func redelivered(e control.Event) bool {
	return e.Kind == "delivered" && e.Entity == message.Tasks && e.Delivery > 1
}

func expired(e control.Event) bool { return e.Kind == "lock-expired" && e.Entity == message.Tasks }

// The test loses either a settlement's response or the settlement itself, in which case the message is redelivered
// (servicebus/S3). The claim already has the result, so the downstream is called once and the task completes once
// (claim/C2, execution/E1).
func TestSettlement_LossIsRecoveredFromClaim(t *testing.T) {
	for kind, k := range kinds {
		for when, deliveries := range map[string]int{"after": 1, "before": 2} {
			t.Run(kind+", lost "+when+" it was applied", func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.orchestrator()
					w.worker("worker-1")
					w.Arm(control.Rule{Name: "settlement", When: when, Do: "silence", Match: control.Match{
						Service: "servicebus", Operation: "complete", Entity: message.Tasks, Client: "worker-1",
					}})
					w.submit(k.request)
					w.until("the transition", transitionOf("82f3"))
					time.Sleep(lock + time.Minute) // wait until the worker has stopped retrying the settlement
					w.Must(w.hub.Disarm("settlement"))
					time.Sleep(3 * lock)
					synctest.Wait()
					w.wantCount(deliveries, "a delivery", onBroker("delivered", message.Tasks, "82f3"))
					w.wantCount(deliveries, "a completion event", onBroker("enqueued", subscription, "82f3/completed"))
					w.wantCount(1, "a transition", transitionOf("82f3"))
					w.wantLedger(k.path, 1, 1)
					w.wantCompleted("82f3")
				})
			})
		}
	}
}

// Two handlers of one process receive the same task.
// Only one holds the claim (claim/C1), and the other waits without spending a delivery (worker/W3).
func TestDuplicate_InOneProcessRunsOnce(t *testing.T) {
	for kind, k := range kinds {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.worker("worker-1")
				w.Arm(control.Rule{Name: "slow-call", Match: control.Match{Service: "downstream"}, When: "after", Do: "delay", Delay: control.Duration(15 * time.Second)})
				w.submit(k.request)
				call := w.until("the call", func(e control.Event) bool { return e.Kind == "call" })
				copied, err := w.taskOf("82f3").Message(message.CopyMessageID("82f3", "another"), time.Now())
				w.send(message.Tasks, copied, err)
				second := w.after(call.Seq, "the second is delivered meanwhile", by("worker-1", onBroker("delivered", message.Tasks, copied.ID)))
				first := w.until("the first is settled", onBroker("settled", message.Tasks, "82f3"))
				if first.Seq < second.Seq {
					t.Error("the two deliveries did not overlap")
				}
				time.Sleep(3 * lock) // any deferred message arrives and finds the result
				synctest.Wait()
				w.wantLedger(k.path, 1, 1)
				w.wantCount(0, "a redelivery", redelivered)
				w.wantCount(1, "a transition", transitionOf("82f3"))
				if c := w.claim("82f3"); c.Fence != 1 || c.Starts != 1 {
					t.Errorf("claim: fence %d after %d starts, want 1 and 1", c.Fence, c.Starts)
				}
				w.wantCompleted("82f3")
			})
		})
	}
}

// The worker schedules a retry message before it settles the original (servicebus/S4). Here it dies in between, which
// leaves two messages for one claim. The task still completes once (claim/C2, execution/E1).
func TestDuplicate_RetryAndUnsettledOriginalHaveOneEffect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.Arm(control.Rule{Name: "away", Match: control.Match{Service: "downstream"}, Do: "answer", Status: http.StatusServiceUnavailable, Times: 1})
		w.Arm(control.Rule{Name: "settlement", Do: "hold", Match: control.Match{Service: "servicebus", Operation: "complete", Entity: message.Tasks, Client: "worker-1"}})
		w.submit(customer)
		w.until("worker 1 settles the original", reached("settlement"))
		w.hub.Isolate("worker-1")
		w.worker("worker-2")
		done := w.until("the transition", transitionOf("82f3"))
		original := w.after(done.Seq, "the original is redelivered", func(e control.Event) bool { return redelivered(e) && e.Key == "82f3" })
		w.after(original.Seq, "the original is settled", onBroker("settled", message.Tasks, "82f3"))
		synctest.Wait()
		w.wantLedger("/customers", 2, 1) // two calls, of which the first got the 503 and had no effect
		w.wantCount(1, "a transition", transitionOf("82f3"))
		w.wantCompleted("82f3")
	})
}

// The outbox relay sends a task again after the duplicate detection window, because it cannot know whether its
// first message arrived. The second message arrives while the first is waiting, or after it is done.
// In both cases the task runs and completes once (claim/C1, claim/C2, execution/E1).
func TestDuplicate_RelayResendAfterDetectionWindowRunsOnce(t *testing.T) {
	const window = 5 * time.Minute
	for kind, k := range kinds {
		t.Run(kind+", while the first waits", func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.submit(k.request)
				same := w.taskOf("82f3")
				time.Sleep(window + time.Second)
				w.resend(same)
				w.worker("worker-1")
				w.worker("worker-2")
				w.until("the transition", transitionOf("82f3"))
				time.Sleep(3 * lock)
				synctest.Wait()
				w.wantCount(2, "a message", onBroker("enqueued", message.Tasks, "82f3"))
				w.wantLedger(k.path, 1, 1)
				w.wantCount(0, "a redelivery", redelivered)
				w.wantCount(1, "a transition", transitionOf("82f3"))
				w.wantCompleted("82f3")
			})
		})
		t.Run(kind+", when the first is done", func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.submit(k.request)
				same := w.taskOf("82f3") // the task as an outbox relay would read it now, to send it again later
				w.worker("worker-1")
				w.until("the transition", transitionOf("82f3"))
				time.Sleep(window + time.Second)
				from := w.hub.Last()
				w.resend(same)
				w.after(from, "the second is settled", onBroker("settled", message.Tasks, "82f3"))
				published := w.after(from, "the result is published again", onBroker("enqueued", subscription, "82f3/completed"))
				w.after(published.Seq, "the duplicate event is settled", onBroker("settled", subscription, "82f3/completed"))
				w.wantLedger(k.path, 1, 1)
				w.wantCount(1, "a transition", transitionOf("82f3"))
				w.wantCompleted("82f3")
			})
		})
	}
}

// resend sends the same message again, as the relay does.
func (w *world) resend(t message.Task) {
	w.t.Helper()
	m, err := t.Message(message.TaskMessageID(t.ExecutionID, t.Run), time.Now())
	w.send(message.Tasks, m, err)
}

// One worker after another is disconnected during its call, as if the task had crashed it. The claim counts these
// interruptions, and at the limit the task fails and is dead-lettered (claim/C8, worker/D1).
func TestCrashLoop_EndsAtMaxAttempts(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.submit(customer)
		const attempts = 8 // the workers' MaxAttempts
		for n := range attempts {
			id := string(rune('a' + n))
			w.Arm(control.Rule{Name: "call-of-" + id, Match: control.Match{Service: "downstream", Client: id}, Do: "hold"})
			w.worker(id)
			w.until("the call of "+id, reached("call-of-"+id))
			w.hub.Isolate(id)
		}
		w.worker("survivor")
		dead := w.until("the dead letter", func(e control.Event) bool {
			return e.Kind == "dead-lettered" && e.Entity == message.Tasks && e.CorrelationID == "82f3"
		})
		published := w.until("TaskFailed", func(e control.Event) bool { return e.Kind == "enqueued" && e.Subject == message.TypeFailed })
		failed := w.until("FAILED", func(e control.Event) bool {
			return request("survivor", "claims", "replace", http.StatusOK)(e) && e.BodyStatus == "FAILED"
		})
		if dead.Reason != message.AttemptsExhausted || failed.Seq > published.Seq || published.Seq > dead.Seq {
			t.Errorf("%s; FAILED, TaskFailed and the dead letter are events %d, %d and %d", dead.Reason, failed.Seq, published.Seq, dead.Seq)
		}
		w.wantCount(attempts, "a call", func(e control.Event) bool { return e.Kind == "call" })
	})
}
