package sim

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
)

// ordersWorker starts a worker with its own handlers on the queue "orders".
func (w *world) ordersWorker(id, yaml string) (stop func()) {
	w.t.Helper()
	args, env, deps := w.commandLine(id)
	cfg, err := workersvc.Parse(append(args, "-probes=", "-pause-poll=1m", "-format=json", "-key=.body.for", "-queue=orders"), env, io.Discard)
	if err != nil {
		w.t.Fatal(err)
	}
	cfg.HandlersYAML = []byte(yaml)
	return w.run(workersvc.New(cfg, deps))
}

// resolveOrder resolves a dead letter of "orders", and sends the message that runs the remaining steps. It does
// not remove the dead letter.
func (w *world) resolveOrder(l deadletter.Message, r claim.ResolveRequest) {
	w.t.Helper()
	r.By, r.Now = "operator", w.hub.Now()
	m, err := l.Resolve(w.t.Context(), w.db.Claims(), time.Minute, r)
	if err != nil || m == nil {
		w.t.Fatalf("resolve: message %v, %v", m, err)
	}
	sender, err := w.bus.Sender("orders")
	if err == nil {
		err = sender.Resubmit(w.t.Context(), *m)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.drain(ordersQueue)
}

// letterThenCustomer declares a handler whose second step needs the result of its non-idempotent first step.
const letterThenCustomer = `
- type: welcome
  steps:
    - name: letter
      request: { url: "http://print.example/letters" }
      idempotency: { honoured: false }
    - name: customer
      request: { url: "http://crm.example/customers", json: "{letter: .steps.letter.value.id}" }
      idempotency: { honoured: true }
`

// A resolve stores the failed step's result once, and the later steps still run (claim/C15).
func TestStandaloneResolve_RunsTheRemainingSteps(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		// Turn off the emulator's token checks, because its clock will jump and the clients' clock will not.
		for _, name := range []string{"servicebus.auth", "servicebus.token-expiry"} {
			if err := w.hub.Switch(name, true); err != nil {
				t.Fatal(err)
			}
		}
		stop := w.ordersWorker("worker-1", letterThenCustomer)
		w.Arm(control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, When: "after", Do: "drop", Times: 1})
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "welcome", "7"))
		w.drain(ordersQueue)
		stop()
		w.hub.Jump(decoder.MaxAge + time.Hour)
		// The new worker's handler changes the request of the step "letter". That does not block the task, because the
		// operator resolves that step, so it is not called again.
		w.ordersWorker("worker-2", strings.Replace(letterThenCustomer, `/letters"`, `/letters", json: "{to: .payload.for}"`, 1))

		found := claim.ResolveRequest{Ref: "tray/7"}
		first := w.wantDead("orders", deadletter.HorizonExpired)[0]
		w.resolveOrder(first, found)
		w.resolveOrder(first, found) // an operator repeats an interrupted command
		letters := w.inspectDead("orders")
		w.wantLedger("/customers", 0, 0) // The next step makes no call: it needs the value of the step "letter", which the resolve did not supply.
		for _, l := range letters {
			if _, err := l.PlanResolve(found); err == nil || !strings.Contains(err.Error(), "already resolved") {
				t.Errorf("repeated resolve: %v", err)
			}
		}
		if _, err := letters[0].PlanResolve(claim.ResolveRequest{Ref: "tray/8"}); err == nil {
			t.Error("the dead letter of the first step resolves the second")
		}
		w.resolveOrder(letters[1], claim.ResolveRequest{Step: "letter", Ref: "tray/7", Value: []byte(`{"id":7}`)})
		w.wantLedger("/letters", 1, 1)
		w.wantLedger("/customers", 1, 1)
		if l := w.inspectDead("orders")[0]; l.Verdict != deadletter.AlreadyDone {
			t.Errorf("verdict %q: %s", l.Verdict, l.Why)
		}
	})
}

func customerHandler(field string, attempts int) string {
	return fmt.Sprintf(`
- type: create
  request: { url: "http://crm.example/customers", json: "{%s: .payload.for}" }
  idempotency: { honoured: true }
  retry: { attempts: %d, backoff: 1m..1m }
`, field, attempts)
}

// If a step may have been applied, a worker whose handler has changed that step does not replay it (claim/C11). The
// replay runs after a rollback of the handler, or with an assertion.
func TestStandalone_ReplayMeetsAChangedHandler(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			stop := w.ordersWorker("worker-1", customerHandler("title", 1))
			w.failCalls(http.StatusInternalServerError, 1)
			w.produce(ordersQueue, foreign(decoder.FormatJSON, "create", "7"))
			w.drain(ordersQueue)
			stop()
			stop = w.ordersWorker("worker-2", customerHandler("name", 1))
			start := time.Now()
			w.resubmit(ordersQueue, w.wantDead("orders", deadletter.Safe)[0], deadletter.ReplayOptions{})
			w.drain(ordersQueue)
			l := w.wantDead("orders", deadletter.HandlerChanged, deadletter.HandlerChanged)[1]
			if took := time.Since(start); took > 5*time.Second || l.Reason != message.HandlerChanged || l.Claim.Effect() != journal.EffectUnknown {
				t.Errorf("%s with effect %s after %v", l.Reason, l.Claim.Effect(), took)
			}
			if rollback {
				stop()
				w.ordersWorker("worker-3", customerHandler("title", 1))
			}
			w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Asserted: !rollback})
			w.drain(ordersQueue)
			w.wantLedger("/customers", 2, 1)
		})
	}
}

// If a started task's handler changes, the task waits for a worker that has the old handler (claim/C11).
// After claim.HandlerWait, it is dead-lettered.
func TestStandalone_WaitForAChangedHandlerEnds(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		stop := w.ordersWorker("worker-1", customerHandler("title", 8))
		w.failCalls(http.StatusInternalServerError, 1)
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "create", "7"))
		time.Sleep(10 * time.Second)
		stop()
		w.ordersWorker("worker-2", customerHandler("name", 8))
		time.Sleep(2 * time.Minute)
		w.wantDead("orders")
		w.hub.Jump(claim.HandlerWait)
		w.drain(ordersQueue)
		w.wantDead("orders", deadletter.HandlerChanged)
		w.wantLedger("/customers", 1, 0)
	})
}

// afterCrashInCall makes Service Bus dead-letter two messages, and then runs the test. The first message's worker
// died during its first call. No worker has received the second message. The test gets a function that returns both
// dead letters.
func afterCrashInCall(t *testing.T, queue engine.QueueConfig, test func(w *world, inspect func(consumer string) []deadletter.Message)) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		w := newWorldAt(t, fastPace, fixture.Options{}, func(c *brokeremulator.Config) {
			queue.Name, queue.TimeToLive, queue.DeadLetterExpired = "orders", 5*time.Minute, true
			c.Namespace.Queues = append(c.Namespace.Queues, queue)
		})
		stop := w.ordersWorker("worker-1", letterThenCustomer)
		w.Arm(control.Rule{Name: "lost", Match: control.Match{Service: "downstream", Operation: "call"}, Do: "hold", Times: 1})
		started := foreign(decoder.FormatJSON, "welcome", "7")
		w.produce(ordersQueue, started)
		time.Sleep(5 * time.Second)
		w.hub.Isolate("worker-1")
		stop()
		other := foreign(decoder.FormatJSON, "welcome", "8")
		other.MessageID = started.MessageID
		w.produce(ordersQueue, other)
		time.Sleep(10 * time.Minute)
		w.ordersWorker("worker-2", letterThenCustomer)
		time.Sleep(time.Minute)
		test(w, func(consumer string) (letters []deadletter.Message) {
			in := queues.Inspector{Claims: w.db.Claims(), Consumer: consumer}
			dead, err := w.bus.DeadLetters("orders").Browse(t.Context(), 0, 10)
			err = cmp.Or(err, in.Search(t.Context(), w.db.Claims(), dead))
			for _, d := range dead {
				l, inspectErr := in.Inspect(t.Context(), d, w.hub.Now())
				letters, err = append(letters, l), cmp.Or(err, inspectErr)
			}
			if err != nil || len(letters) != 2 || consumer != "orders" && len(in.OtherConsumers) != 1 {
				t.Fatalf("%d dead letters, other consumers %q, %v", len(letters), in.OtherConsumers, err)
			}
			return letters
		})
	})
}

func TestStandalone_BrokerDeadLetterOfAStartedCall(t *testing.T) {
	for reason, queue := range map[string]engine.QueueConfig{"MaxDeliveryCountExceeded": {MaxDelivery: 1}, "TTLExpiredException": {}} {
		for _, action := range []string{"resolve", "assert"} {
			t.Run(reason+"/"+action, func(t *testing.T) {
				afterCrashInCall(t, queue, func(w *world, inspect func(string) []deadletter.Message) {
					t, letters := w.t, inspect("orders")
					l := letters[0]
					if l.Reason != reason || l.Verdict != deadletter.OutcomeUnknown || letters[1].Claim != nil {
						t.Fatalf("%s is %q, and the message without a call has the claim %q", l.Reason, l.Verdict, letters[1].ClaimID)
					}
					if foreign := inspect("billing")[0]; foreign.Claim != nil || foreign.Verdict != deadletter.OutcomeUnknown {
						t.Errorf("under another consumer: claim %q, verdict %q", foreign.ClaimID, foreign.Verdict)
					}
					if unsearched := w.inspectDead("orders")[0]; unsearched.Verdict != deadletter.OutcomeUnknown {
						t.Errorf("without a search: %q", unsearched.Verdict)
					}
					if action == "resolve" {
						w.resolveOrder(l, claim.ResolveRequest{Ref: "tray/7", Value: []byte(`{"id":7}`)})
					} else {
						if err := l.FailAbandoned(t.Context(), w.db.Claims(), time.Minute, "operator"); err != nil {
							t.Fatal(err)
						}
						w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Asserted: true})
						w.drain(ordersQueue)
						w.wantLedger("/letters", 2, 1)
					}
					w.wantLedger("/customers", 1, 1)
					if v := inspect("orders")[0].Verdict; v != deadletter.AlreadyDone {
						t.Errorf("afterwards: %q", v)
					}
				})
			})
		}
	}
}
