package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"oneeffect/client"
)

type Order struct{ Cents int }

type Charge struct{ ID string }

// orchestrator starts a fake orchestrator whose only execution is in the given state.
func orchestrator(state string) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"executionId":"82f3","type":"order.charge",%s}`, state)
	}))
}

func Example() {
	server := orchestrator(`"status":"COMPLETED","result":{"value":{"id":"ch_7"}}`)
	defer server.Close()
	ctx, url := context.Background(), server.URL

	c, err := client.New(url, client.Options{})
	if err != nil {
		log.Panic(err)
	}
	const chargeOrder = client.Typed[Order, Charge]("order.charge")
	charge, err := chargeOrder.SubmitAndWait(ctx, c, "order-17", Order{Cents: 1200})
	fmt.Println(charge.ID, err)
	// Output: ch_7 <nil>
}

func ExampleTyped_Wait() {
	server := orchestrator(`"status":"FAILED","effect":"none","failure":{"reason":"DownstreamRejected"}`)
	defer server.Close()
	c, err := client.New(server.URL, client.Options{})
	if err != nil {
		log.Panic(err)
	}
	_, err = client.Typed[Order, Charge]("order.charge").Wait(context.Background(), c, "82f3")
	if failed, ok := errors.AsType[*client.NotCompletedError](err); ok {
		fmt.Println(failed.Execution.Failure.Reason, failed.Execution.Effect)
	}
	// Output: DownstreamRejected none
}

// Replay every failed execution whose replay is safe.
func ExampleClient_Replay() {
	ctx := context.Background()
	c, err := client.New("http://127.0.0.1:8080", client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for e, err := range c.List(ctx, client.ListOptions{Status: client.Failed}) {
		if err == nil {
			_, err = c.Replay(ctx, e.ExecutionID, client.ReplayOptions{Reason: "the downstream is repaired"})
		}
		if err != nil && !errors.Is(err, client.ErrNotPossible) {
			log.Fatal(err)
		}
	}
}
