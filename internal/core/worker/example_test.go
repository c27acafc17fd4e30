package worker_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// printCall is a call that only prints its key.
func printCall(_ context.Context, c handler.Call) handler.Outcome {
	fmt.Println("call with key", c.Key)
	return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/customers/7"}}
}

// A task completes, but its settlement is lost and it is delivered again. The second delivery
// makes no call. It publishes the same event under the same id, and settles the message.
func ExampleWorker_Handle() {
	f := fixture.ForExample(fixture.Options{})
	defer f.Close()
	ctx := context.Background()
	create := handler.Handler{
		Type:  "customer.create",
		Steps: []handler.Step{{Idempotent: true, KeyWindow: 24 * time.Hour, Call: printCall}},
	}
	w := &worker.Worker{
		Claims: &claim.Manager{
			Store: f.OpenCosmos("worker-1").Claims(), Process: "worker-1/" + claim.Nonce(), Timeout: 10 * time.Second,
			Policy: claim.Policy{Lease: 5 * time.Minute, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second, MaxStarts: 8, Retention: 30 * 24 * time.Hour},
		},
		Decode:   worker.DecodeTask,
		Handlers: map[string]*handler.Handler{create.Type: create.WithDefaults()},
		Publish: func(_ context.Context, m message.Message) error {
			fmt.Println("publish", m.ID)
			return nil
		},
		BusyWait: 20 * time.Second, PublishTimeout: 30 * time.Second, CleanupTimeout: 10 * time.Second, KeyWindowMargin: 15 * time.Minute,
		Log: slog.New(slog.DiscardHandler),
	}

	now := time.Now()
	m, err := message.Task{
		ExecutionID: "82f3", Run: 1, Type: "customer.create", Payload: []byte(`{"name":"Ada"}`), ExecutionETag: `"1"`,
		Deadline: now.Add(24 * time.Hour), NotAfter: now.Add(21 * 24 * time.Hour),
	}.Message("82f3", now)
	if err != nil {
		log.Fatal(err)
	}
	for count := range 2 {
		fmt.Println("delivery", count+1)
		s := w.Handle(ctx, delivery.Delivery{MessageID: m.ID, Body: m.Body, Count: count + 1, LockedAt: now, Received: now})
		fmt.Println(s.Action)
	}
	// Output:
	// delivery 1
	// call with key 82f3
	// publish 82f3/completed
	// complete
	// delivery 2
	// publish 82f3/completed
	// complete
}
