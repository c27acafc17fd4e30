package oneeffect_test

import (
	"context"
	"fmt"
	"time"

	"oneeffect"
)

type seatsSet struct {
	Account string `json:"account"`
	Seats   int    `json:"seats"`
}

func registerSetSeats(w *oneeffect.Worker) {
	oneeffect.Handle(w, "seats.set", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[seatsSet]) (struct{}, error) {
			return oneeffect.PostJSON[struct{}](ctx, t, "https://licences.example/seats", t.Payload)
		},
		oneeffect.WithOrdered(func(m seatsSet) string { return "account:" + m.Account }))
}

// Three changes to one account arrive together, and run in the order in which they were sent.
func ExampleWithOrdered() {
	local := startLocal(ordersQueue("seats.set"), printRequests(), registerSetSeats) // a worker on emulators
	defer local.stop()

	for number, seats := range []int{5, 8, 3} {
		local.send(fmt.Sprint(number), fmt.Sprintf(`{"number":%d,"account":"acme","seats":%d}`, number, seats))
	}
	local.waitUntilEmpty()
	// Output:
	// POST /seats {"account":"acme","seats":5}
	// POST /seats {"account":"acme","seats":8}
	// POST /seats {"account":"acme","seats":3}
}
