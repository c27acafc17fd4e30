package oneeffect_test

import (
	"fmt"
	"net/http"

	"oneeffect"
)

func registerLabelledSeats(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "seats.sync", syncSeats,
		oneeffect.WithLabels(func(m accountChanged) map[string]string { return map[string]string{"account": m.Account} }))
}

// A customer asks for the deletion of their data. Their tasks are found by a label, and erased.
func ExampleWorker_EraseAll() {
	apis := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"Count":5}`) })
	local := startLocal(ordersQueue("seats.sync"), apis, registerLabelledSeats) // a worker on emulators
	defer local.stop()
	ctx, w := local.ctx, local.worker
	for number, account := range map[string]string{"17": "acme", "18": "acme", "19": "globex"} {
		local.send(number, fmt.Sprintf(`{"number":%q,"account":%q}`, number, account))
	}
	local.waitUntilEmpty()

	erased, left, err := w.EraseAll(ctx, map[string]string{"account": "acme"})
	panicOn(err) // after an error, repeat the same call
	fmt.Println("erased", erased, "and left", len(left))

	for info, err := range w.List(ctx, oneeffect.TaskFilter{Labels: map[string]string{"account": "globex"}}) {
		fmt.Println("globex still has", info.Ref.Key, err)
	}
	// Output:
	// erased 2 and left 0
	// globex still has 19 <nil>
}
