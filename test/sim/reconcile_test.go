package sim

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// consume receives and settles messages until stop is called. It simulates an operator, another program or Service
// Bus itself settling them.
func (w *world) consume(from servicebus.Receiver, as delivery.Settlement) (stop func()) {
	from.Client, from.Slots, from.LockDuration, from.Log = w.bus, 1, lock, w.log("test")
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- from.Run(ctx, func(context.Context, delivery.Delivery) delivery.Settlement { return as })
	}()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			w.t.Error(err)
		}
	}
}

var (
	taskQueue = servicebus.Receiver{Queue: message.Tasks}
	events    = servicebus.Receiver{Topic: message.TaskEvents, Subscription: message.Orchestrator}
)

// lose removes the task's message, as a purge does.
func (w *world) lose(id string) {
	w.t.Helper()
	from := w.hub.Last()
	stop := w.consume(taskQueue, delivery.Done())
	w.after(from, "the message is lost", func(e control.Event) bool {
		return onBroker("settled", message.Tasks, id)(e) && e.Client == "test"
	})
	stop()
}

// exhaustDeliveries abandons the task's message until the broker dead-letters it.
func (w *world) exhaustDeliveries(id string) {
	w.t.Helper()
	stop := w.consume(taskQueue, delivery.Redeliver())
	dead := w.until("the broker dead-letters the message", onBroker("dead-lettered", message.Tasks, id))
	if dead.Reason != "MaxDeliveryCountExceeded" {
		w.t.Errorf("dead-lettered for %q", dead.Reason)
	}
	stop()
}

func redispatchOf(id string) func(control.Event) bool {
	return func(e control.Event) bool {
		return e.Kind == "enqueued" && e.Entity == message.Tasks && strings.HasPrefix(e.Key, id+"/copy/") && strings.HasPrefix(e.Client, "orchestrator")
	}
}

func completionEvent(e control.Event) bool { return e.Kind == "enqueued" && e.Entity == subscription }

// The worker dies and the message is lost, so only the execution remains.
// The reconciler resends the task (orchestrator/E5), and another worker takes over with a larger fence
// (claim/C3).
func TestReconciler_RedispatchesLostMessage(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.orchestratorAs("orchestrator-2", true) // two reconcilers compete for the execution
		w.worker("worker-1")
		w.Arm(control.Rule{Name: "completion", Match: completionOf("worker-1"), Do: "hold"})
		w.submit(customer)
		w.until("worker 1 records its result", reached("completion"))
		w.hub.Isolate("worker-1")
		w.lose("82f3")
		w.worker("worker-2")
		again := w.until("it is sent again", redispatchOf("82f3"))
		w.after(again.Seq, "the transition", transitionOf("82f3"))
		time.Sleep(2 * time.Hour) // give the reconcilers time to resend the task again, which they must not do
		synctest.Wait()
		w.wantCount(1, "a re-dispatch", redispatchOf("82f3"))
		w.wantLedger("/customers", 2, 1) // two calls with the same key have one effect
		w.wantCount(1, "a transition", transitionOf("82f3"))
		w.wantCompleted("82f3")
		if c := w.claim("82f3"); c.Fence != 2 || c.Status != claim.StatusCompleted {
			t.Errorf("the claim is %s, fence %d", c.Status, c.Fence)
		}
	})
}

// The task is completed, but the broker dead-letters its message before the event is published.
// The reconciler reads the claim, and completes the execution once (orchestrator/E4, execution/E1).
func TestReconciler_CompletesDeadLetterOfFinishedTask(t *testing.T) {
	t.Parallel()
	for kind, k := range kinds {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.orchestratorAs("orchestrator-2", true)
				w.worker("worker-1")
				w.Arm(control.Rule{Name: "event", Do: "hold", Match: control.Match{Service: "servicebus", Operation: "send", Entity: message.TaskEvents, Client: "worker-1"}})
				w.submit(k.request)
				w.until("worker 1 publishes", reached("event"))
				w.hub.Isolate("worker-1")
				w.exhaustDeliveries("82f3")
				deadLettered := time.Now()
				w.until("the transition", transitionOf("82f3"))
				if took := time.Since(deadLettered); took > reconcilePeriod {
					t.Errorf("it took %v, want at most the reconcile period, %v", took, reconcilePeriod)
				}
				time.Sleep(time.Hour)
				synctest.Wait()
				w.wantCount(0, "an event", completionEvent)
				w.wantCount(1, "a transition", transitionOf("82f3"))
				w.wantCount(0, "a re-dispatch", redispatchOf("82f3"))
				w.wantLedger(k.path, 1, 1)
				w.wantCompleted("82f3")
			})
		})
	}
}

// The worker dies during a non-idempotent call, so the outcome is unknown.
// The execution fails (orchestrator/E4, orchestrator/E5), and the call is not repeated (worker/W1).
func TestReconciler_FailsInterruptedNonIdempotentCall(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	t.Parallel()
	for _, lost := range []string{"dead-lettered by the broker", "lost"} {
		t.Run(lost, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.orchestratorAs("orchestrator-2", true)
				w.worker("worker-1")
				w.Arm(control.Rule{Name: "call", Do: "hold", When: "after", Match: control.Match{Service: "downstream", Client: "worker-1"}})
				w.submit(letter)
				w.until("the call", reached("call"))
				w.hub.Isolate("worker-1")
				if lost == "lost" {
					w.lose("82f3")
				} else {
					w.exhaustDeliveries("82f3")
				}
				w.worker("worker-2")
				w.until("the transition", transitionOf("82f3"))
				time.Sleep(2 * time.Hour)
				synctest.Wait()
				s := w.execution("82f3").Execution
				if s.Status != execution.Failed || s.Failure.Reason != message.OutcomeUnknown || s.Failure.Outcome != journal.EffectUnknown || len(s.History) != 2 {
					t.Errorf("the execution is %s, %+v, %+v", s.Status, s.Failure, s.History)
				}
				if c := w.claim("82f3"); c.Status != claim.StatusFailed || c.Fence != 2 {
					t.Errorf("the claim is %s, fence %d", c.Status, c.Fence)
				}
				w.wantCount(1, "a transition", transitionOf("82f3"))
				w.wantCount(0, "a re-dispatch", redispatchOf("82f3"))
				w.wantLedger("/letters", 1, 1)
			})
		})
	}
}

// No worker runs until the reconciler has sent the task again, so both messages are in the queue.
// The task still runs and completes once (orchestrator/E5, claim/C1, execution/E1).
func TestReconciler_RedispatchAndOriginalRunOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	t.Parallel()
	for kind, k := range kinds {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.orchestratorAs("orchestrator-2", true)
				w.submit(k.request)
				w.until("it is sent again", redispatchOf("82f3"))
				w.Arm(control.Rule{Name: "slow-call", Match: control.Match{Service: "downstream"}, When: "after", Do: "delay", Delay: control.Duration(15 * time.Second)})
				w.worker("worker-1")
				w.worker("worker-2")
				w.until("the transition", transitionOf("82f3"))
				time.Sleep(3 * time.Hour)
				synctest.Wait()
				w.wantCount(1, "a re-dispatch", redispatchOf("82f3"))
				w.wantLedger(k.path, 1, 1)
				w.wantCount(1, "a transition", transitionOf("82f3"))
				w.wantCompleted("82f3")
			})
		})
	}
}

// An operator replays the execution while a message of the previous run is still in the queue.
// The replay starts one run, and the old message causes no second effect (execution/E7, execution/E3,
// claim/C10).
func TestReplay_WithMessageOfPreviousRunHasOneEffect(t *testing.T) {
	t.Parallel()
	for kind, k := range kinds {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.orchestrator()
				w.submit(k.request)
				old := w.taskOf("82f3")
				w.exhaustDeliveries("82f3")
				w.until("the failure", transitionOf("82f3"))
				s := w.execution("82f3")
				if s.Execution.Status != execution.Failed || s.Execution.Failure.Reason != "MaxDeliveryCountExceeded" {
					t.Fatalf("the execution is %s, %+v", s.Execution.Status, s.Execution.Failure)
				}
				late, err := old.Message(message.CopyMessageID("82f3", "late"), time.Now())
				w.send(message.Tasks, late, err)
				change, _, err := execution.Replay(s.Execution, execution.Operator{Name: "ada", Reason: "the workers are back"}, false, 0, time.Now())
				if err != nil {
					t.Fatal(err)
				}
				entry := execution.OutboxEntry("82f3", message.TaskMessageID("82f3", 2), 2)
				if _, err := w.db.Executions().Reopen(t.Context(), "82f3", change, entry, s.ETag); err != nil {
					t.Fatal(err)
				}
				w.worker("worker-1")
				w.worker("worker-2")
				w.until("the late one is settled", onBroker("settled", message.Tasks, late.ID))
				w.until("the second run is completed", onBroker("enqueued", subscription, "82f3/completed"))
				time.Sleep(2 * time.Hour)
				synctest.Wait()
				w.wantLedger(k.path, 1, 1)
				w.wantCompleted("82f3")
				if e := w.execution("82f3").Execution; e.Run != 2 || e.Result == nil {
					t.Errorf("run %d, %+v", e.Run, e.Result)
				}
				if c := w.claim("82f3"); c.Run != 2 || c.Status != claim.StatusCompleted {
					t.Errorf("the claim is %s of run %d", c.Status, c.Run)
				}
			})
		})
	}
}

// The completion event is dead-lettered before any orchestrator receives it.
// The reconciler completes the execution from the claim (orchestrator/E4, orchestrator/E5).
func TestReconciler_RecoversDeadLetteredEventFromClaim(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestratorAs("orchestrator", false)
		w.orchestratorAs("orchestrator-2", false)
		w.worker("worker-1")
		w.submit(customer)
		stop := w.consume(events, delivery.Reject("Broken", "by a version that was wrong"))
		w.until("the event is dead-lettered", onBroker("dead-lettered", subscription, "82f3/completed"))
		stop()
		w.until("the transition", transitionOf("82f3"))
		time.Sleep(time.Hour)
		synctest.Wait()
		w.wantCount(1, "a transition", transitionOf("82f3"))
		w.wantCount(0, "a re-dispatch", redispatchOf("82f3"))
		w.wantLedger("/customers", 1, 1)
		w.wantCompleted("82f3")
	})
}
