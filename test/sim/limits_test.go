package sim

import (
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

// A message that cannot be parsed is never retried (message/M1).
func TestWorker_DeadLettersInvalidBodyAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.worker("worker-1")
		w.send(message.Tasks, message.Message{ID: "junk", CorrelationID: "junk", Body: []byte(`{"specversion":"1.0"`)}, nil)
		dead := w.until("the dead letter", onBroker("dead-lettered", message.Tasks, "junk"))
		if dead.Reason != "InvalidMessage" {
			t.Errorf("reason %q", dead.Reason)
		}
		w.wantCount(1, "a delivery", onBroker("delivered", message.Tasks, "junk"))
		w.wantCount(0, "a claim", by("worker-1", func(e control.Event) bool {
			return e.Entity == "claims" && e.Key != "startup.check" && e.Key != "~format" && e.Key != "~workers"
		}))
	})
}

// During a rolling deployment, another worker may have a handler for the type.
// So the task waits, without raising its delivery count (worker/W3).
func TestWorker_DefersUnknownTaskType(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.submit(`{"executionId":"82f5","type":"invoice.send","payload":{}}`)
		first := w.until("it is deferred", func(e control.Event) bool { return e.Kind == "scheduled" && e.CorrelationID == "82f5" })
		if wait := first.Until.Sub(first.At); wait < 40*time.Second || wait > 80*time.Second {
			t.Errorf("deferred by %v, want about a minute", wait)
		}
		w.after(first.Seq, "it is deferred again", func(e control.Event) bool { return e.Kind == "scheduled" && e.CorrelationID == "82f5" })
		w.wantCount(0, "a dead letter", func(e control.Event) bool { return e.Kind == "dead-lettered" })
		w.wantCount(0, "a redelivery", func(e control.Event) bool { return e.Kind == "delivered" && e.Delivery > 1 })
	})
}

// A second payload under the same id is rejected (claim/C7), and only its message is dead-lettered (worker/D1).
func TestWorker_RejectsReusedIDWithoutFailingTheExecution(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.submit(customer)
		w.until("the transition", transitionOf("82f3"))
		other := w.taskOf("82f3")
		other.Payload = []byte(`{"name":"Bob"}`)
		m, err := other.Message(message.CopyMessageID("82f3", "other"), time.Now())
		w.send(message.Tasks, m, err)
		dead := w.until("the dead letter", onBroker("dead-lettered", message.Tasks, m.ID))
		if dead.Reason != message.IdempotencyKeyReused {
			t.Errorf("reason %q, want %s", dead.Reason, message.IdempotencyKeyReused)
		}
		w.wantCount(0, "a failure event", func(e control.Event) bool { return e.Kind == "enqueued" && e.Subject == message.TypeFailed })
		w.wantLedger("/customers", 1, 1)
		w.wantCompleted("82f3")
	})
}

func TestWorker_DeadLettersTaskPastNotAfter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.submit(customer)
		task := w.taskOf("82f3")
		task.ExecutionID, task.NotAfter = "late", time.Now().Add(time.Minute)
		m, err := task.Message("late", time.Now())
		w.send(message.Tasks, m, err)
		time.Sleep(2 * time.Minute)
		w.worker("worker-1")
		dead := w.until("the dead letter", onBroker("dead-lettered", message.Tasks, "late"))
		if dead.Reason != message.TooOld {
			t.Errorf("reason %q, want %s", dead.Reason, message.TooOld)
		}
		w.wantCount(0, "a claim of it", func(e control.Event) bool {
			return e.Entity == "claims" && e.Key == "late" && e.Operation != "read"
		})
		w.wantCount(0, "a call for it", func(e control.Event) bool { return e.Kind == "call" && e.Key == "late" })
	})
}

// The downstream is unavailable for an hour. The task is neither dead-lettered nor redelivered. Waiting spends no
// deliveries (worker/W3), and does not count towards the limit of interruptions (claim/C8).
func TestOutage_IdempotentTaskWaits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "downstream"}, Do: "answer", Status: http.StatusServiceUnavailable})
		w.submit(customer)
		time.Sleep(time.Hour)
		w.Disarm("outage")
		w.until("the transition", transitionOf("82f3"))
		w.wantCompleted("82f3")
		w.wantCount(0, "a dead letter", func(e control.Event) bool { return e.Kind == "dead-lettered" })
		w.wantCount(0, "a redelivery", func(e control.Event) bool { return e.Kind == "delivered" && e.Delivery > 1 })
		if c := w.claim("82f3"); c.Pending.Failures != 0 || c.Starts != 1 {
			t.Errorf("claim: %d responses counted and %d starts, want 0 and 1", c.Pending.Failures, c.Starts)
		}
	})
}

// A non-idempotent call is never repeated (worker/W1), so its first failure is final.
// The failure is published before the message is dead-lettered (worker/D1).
func TestOutage_NonIdempotentTaskFailsAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.Arm(control.Rule{Match: control.Match{Service: "downstream"}, Do: "answer", Status: http.StatusServiceUnavailable})
		w.submit(`{"executionId":"82f4","type":"letter.print","payload":{}}`)
		dead := w.until("the dead letter", onBroker("dead-lettered", message.Tasks, "82f4"))
		if dead.Reason != message.OutcomeUnknown {
			t.Errorf("reason %q", dead.Reason)
		}
		published := w.until("the failure is published", func(e control.Event) bool { return e.Kind == "enqueued" && e.Subject == message.TypeFailed })
		if published.Seq > dead.Seq {
			t.Error("dead-lettered before the failure was published")
		}
		w.wantLedger("/letters", 1, 0)
	})
}

// The worker is idle for longer than a Service Bus access token is valid (two hours). It must renew its
// tokens, and keep or replace its AMQP links.
func TestWorker_IsReadyAfterIdleHours(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		time.Sleep(150 * time.Minute)
		start := time.Now()
		w.submit(customer)
		w.until("the transition", transitionOf("82f3"))
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}
