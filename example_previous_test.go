package oneeffect_test

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"oneeffect"
)

// The payment API has a new endpoint. A new order is charged there, and only an order that the previous handler has
// started would still go to the old one.
func ExamplePrevious() {
	payments := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Println("charged at", r.URL.Path)
		fmt.Fprint(w, "{}")
	})
	chargeV1 := func(ctx context.Context, t oneeffect.Task[Order]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, "https://pay.example/v1/charges", t.Payload)
	}
	chargeV2 := func(ctx context.Context, t oneeffect.Task[Order]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, "https://pay.example/v2/charges", t.Payload)
	}
	register := func(w *oneeffect.Worker) {
		idempotent := oneeffect.Idempotent(24 * time.Hour)
		oneeffect.Handle(w, "order", idempotent, chargeV2, oneeffect.WithVersion("2"))
		oneeffect.Handle(w, "order", idempotent, chargeV1, oneeffect.Previous())
	}
	local := startLocal(ordersQueue("order"), payments, register) // a worker on emulators
	defer local.stop()

	local.send("m-1", `{"number":"A-17","cents":4200}`)
	local.waitUntilEmpty()
	// Output:
	// charged at /v2/charges
}
