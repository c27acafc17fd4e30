package oneeffect_test

// The package documentation quotes this file and example_test.go. TestTutorial_QuotesTheExamples
// compares them.

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
)

func registerCharge(w *oneeffect.Worker) {
	oneeffect.Handle(w, "order.charge", oneeffect.Idempotent(24*time.Hour), chargeOrder,
		oneeffect.WithAttempts(200), oneeffect.WithBackoff(time.Second, time.Minute))
}

// The payment API applies the first call, but its response is lost. The worker calls again with
// the same key, so there is one charge.
func Example_handler() {
	payments := &oneeffecttest.FakeAPI{}
	var calls atomic.Int32
	losesFirstResponse := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusGatewayTimeout)
			w = httptest.NewRecorder()
		}
		payments.ServeHTTP(w, r)
	})
	// startLocal is a helper of these examples. It runs the services on embedded emulators.
	local := startLocal(oneeffect.Config{}, losesFirstResponse, registerCharge)
	defer local.stop()
	ctx, api := local.ctx, local.api

	const charges = client.Typed[Order, Charge]("order.charge")
	charge, err := charges.SubmitAndWait(ctx, api, "charge-A-17", Order{Number: "A-17", Cents: 4200})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("charge id:", charge.ID)
	fmt.Println("calls:", calls.Load())
	fmt.Println("charges:", payments.Effects())
	// Output:
	// charge id: 1
	// calls: 2
	// charges: 1
}

type Letter struct {
	ID string `json:"id"`
}

func sendLetter(ctx context.Context, t oneeffect.Task[Order]) (Letter, error) {
	return oneeffect.PostJSON[Letter](ctx, t, "https://print.example/letters", t.Payload)
}

func registerLetter(w *oneeffect.Worker) {
	oneeffect.Handle(w, "order.letter", oneeffect.AtMostOnce(), sendLetter)
}

// The print shop has no idempotency keys. It prints the letter, but its response is lost. The worker
// does not call again: it fails the task, and an operator records what happened.
func Example_nonIdempotentCall() {
	var printed atomic.Int32
	printShop := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		printed.Add(1)
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	// startLocal is a helper of these examples. It runs the services on embedded emulators.
	local := startLocal(oneeffect.Config{}, printShop, registerLetter)
	defer local.stop()
	ctx, api := local.ctx, local.api

	const letters = client.Typed[Order, Letter]("order.letter")
	id, err := letters.Submit(ctx, api, "letter-A-17", Order{Number: "A-17"})
	if err != nil {
		log.Fatal(err)
	}
	failed, err := api.Wait(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(failed.Status, failed.Failure.Reason)

	// The operator finds the letter in the print shop's records.
	resolved, err := api.Resolve(ctx, id, "letter-881", "listed as printed")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(resolved.Status, resolved.Result.Ref)
	fmt.Println("letters:", printed.Load())
	// Output:
	// FAILED OutcomeUnknown
	// COMPLETED letter-881
	// letters: 1
}

type Approval struct {
	Approved bool `json:"approved"`
}

func placeOrder(wf *oneeffect.Workflow[Order]) (Letter, error) {
	idempotent := oneeffect.Idempotent(24 * time.Hour)
	charge, err := oneeffect.RunStep(wf, "charge", idempotent, chargeOrder)
	if err != nil {
		return Letter{}, err
	}
	wf.Compensate("refund", idempotent, func(ctx context.Context, t oneeffect.Task[Order]) error {
		_, err := oneeffect.PostJSON[struct{}](ctx, t, "https://pay.example/refunds", charge)
		return err
	})

	approval, err := oneeffect.WaitForSignal[Approval](wf, "approval", 72*time.Hour)
	if err != nil {
		return Letter{}, err
	}
	if !approval.Approved {
		return Letter{}, fmt.Errorf("order %s was declined", wf.Payload.Number)
	}
	return oneeffect.RunStep(wf, "letter", oneeffect.AtMostOnce(), sendLetter)
}

func registerPlaceOrder(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "order.place", placeOrder)
}

// Two orders are charged. The approved one gets its letter, and the declined one is refunded.
func Example_workflow() {
	vendors := &oneeffecttest.FakeAPI{}
	// startLocal is a helper of these examples. It runs the services on embedded emulators.
	local := startLocal(oneeffect.Config{}, vendors, registerPlaceOrder)
	defer local.stop()
	ctx, api := local.ctx, local.api

	const orders = client.Typed[Order, Letter]("order.place")
	for _, number := range []string{"A-17", "A-18"} {
		id, err := orders.Submit(ctx, api, number, Order{Number: number, Cents: 4200})
		if err != nil {
			log.Fatal(err)
		}
		approved := number == "A-17"
		signal := client.Signal{Name: "approval", Value: Approval{Approved: approved}, IdempotencyKey: number}
		if _, err := api.Signal(ctx, id, signal); err != nil {
			log.Fatal(err)
		}
		finished, err := api.Wait(ctx, id)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(number, finished.Status, finished.Effect)
	}
	fmt.Println(vendors.EffectsByEndpoint())
	// Output:
	// A-17 COMPLETED applied
	// A-18 FAILED compensated
	// map[/charges:2 /letters:1 /refunds:1]
}

// A producer sends order A-17 twice, with different MessageIDs. The key is the order number, so
// the second message makes no call.
func Example_existingQueue() {
	var cfg oneeffect.Config
	cfg.Queue = "orders"
	cfg.Format = oneeffect.FormatJSON // the body is the payload
	cfg.Key = ".body.number"          // messages with the same key are one task
	cfg.Type = "order.charge"         // the handler of every message
	cfg.TypeFrom = "none"             // the Subject does not distinguish tasks

	payments := &oneeffecttest.FakeAPI{IgnoreKeys: true} // counts every call
	// startLocal is a helper of these examples. It runs the services on embedded emulators.
	local := startLocal(cfg, payments, registerCharge)
	defer local.stop()

	local.send("message-1", `{"number":"A-17"}`)
	local.send("message-2", `{"number":"A-17"}`)
	local.send("message-3", `{"number":"A-18"}`)
	local.waitUntilEmpty()
	fmt.Println("charges:", payments.Effects())
	// Output: charges: 2
}

func TestPlaceOrder_RefundsWithoutApproval(t *testing.T) {
	options := oneeffecttest.Options{Register: registerPlaceOrder, Downstream: &oneeffecttest.FakeAPI{}}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		result := sys.Wait(sys.Submit("order.place", Order{Number: "A-17", Cents: 4200}))
		if result.Effect != oneeffecttest.Compensated {
			t.Errorf("effect = %s after the steps %v", result.Effect, result.Steps)
		}
	})
}

// An example has no *testing.T, so this one is only compiled. examples/quickstart runs such a test.
func Example_crashTest() {
	_ = func(t *testing.T) { // the body of a test
		oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
			payments := &oneeffecttest.FakeAPI{}
			return oneeffecttest.Scenario{
				Register: registerCharge, Type: "order.charge", Payload: Order{Number: "A-17", Cents: 4200},
				Downstream: payments, Effects: payments.Effects,
			}
		})
	}
}
