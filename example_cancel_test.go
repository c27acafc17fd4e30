package oneeffect_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"oneeffect"
)

func ExampleWorker_Get() {
	local := startLocal(ordersQueue("ship"), nil, func(w *oneeffect.Worker) { // a worker on emulators
		oneeffect.Handle(w, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[Order]) (string, error) {
			return "parcel-7", nil
		})
	})
	defer local.stop()

	order := oneeffect.Ref{Key: "1042"}
	if _, err := local.worker.Get(local.ctx, order); errors.Is(err, oneeffect.ErrTaskNotFound) {
		fmt.Println("no worker has received it")
	}
	local.send("m-1", `{"number":"1042"}`)
	local.waitUntilEmpty()
	if info, err := local.worker.Get(local.ctx, order); err == nil && info.Status == oneeffect.StatusCompleted {
		fmt.Println("shipped as", string(info.Result))
	}
	if err := local.worker.Cancel(local.ctx, order); errors.Is(err, oneeffect.ErrTaskCompleted) {
		fmt.Println("too late to cancel")
	}
	// Output:
	// no worker has received it
	// shipped as "parcel-7"
	// too late to cancel
}

// A cancel undoes nothing, so read what stays applied before you respond to the customer.
func ExampleWorker_Cancel() {
	local := startLocal(ordersQueue("order"), nil, func(w *oneeffect.Worker) { // a worker on emulators
		steps := oneeffect.HandleSteps[Order](w, "order")
		oneeffect.AddStep(steps, "charge", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[Order]) (string, error) {
			return "charge-1", nil
		})
		oneeffect.AddStep(steps, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[Order]) (string, error) {
			return "", errors.New("the carrier did not respond")
		})
	})
	defer local.stop()
	local.send("m-1", `{"number":"1042"}`)
	local.waitUntilEmpty()

	order := oneeffect.Ref{Key: "1042"}
	fmt.Println("cancel:", local.worker.Cancel(local.ctx, order))
	info, err := local.worker.Get(local.ctx, order)
	panicOn(err)
	fmt.Println(info.Status, "with", info.AppliedSteps, "applied")
	if info.Effect == oneeffect.EffectUnknown {
		fmt.Println("the parcel may have shipped")
	}
	// Output:
	// cancel: <nil>
	// CANCELLED with [charge] applied
	// the parcel may have shipped
}

// Erase removes a failed order's data. An order that may be half done needs a cancel first. A duplicate still makes no call.
func ExampleWorker_Erase() {
	printShop := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Println("printed a letter")
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	local := startLocal(ordersQueue("order.letter"), printShop, registerLetter) // a worker on emulators
	defer local.stop()

	local.send("m-1", `{"number":"A-17","cents":4200}`)
	local.waitUntilEmpty()
	fmt.Println("dead letters:", local.deadLetters())

	order := oneeffect.Ref{Key: "A-17"}
	fmt.Println("rejected:", errors.Is(local.worker.Erase(local.ctx, order), oneeffect.ErrEraseRejected))
	panicOn(local.worker.Cancel(local.ctx, order)) // after you have checked with the print shop
	fmt.Println("erase:", local.worker.Erase(local.ctx, order))
	info, err := local.worker.Get(local.ctx, order)
	panicOn(err)
	fmt.Println(info.Status, "with the effect", info.Effect) // so the print shop may still have the address
	local.send("m-2", `{"number":"A-17","cents":4200}`)
	local.waitUntilEmpty()
	fmt.Println("dead letters:", local.deadLetters())
	// Output:
	// printed a letter
	// dead letters: [OutcomeUnknown]
	// rejected: true
	// erase: <nil>
	// CANCELLED with the effect unknown
	// dead letters: []
}
