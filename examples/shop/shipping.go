package main

import (
	"context"
	"os"
	"time"

	"oneeffect"
)

// consumeOrders configures the worker to identify each task by its MessageId. The outbox uses the same
// MessageId when it sends a message again.
func consumeOrders(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "orders", oneeffect.FormatJSON, ".messageId"
	return cfg
}

func register(w *oneeffect.Worker) {
	oneeffect.Handle(w, "OrderPlaced", oneeffect.Idempotent(24*time.Hour), ship)
}

func ship(ctx context.Context, t oneeffect.Task[order]) (string, error) {
	shipment, err := oneeffect.PostJSON[struct{ ID string }](ctx, t, os.Getenv("SHIPMENTS_URL"), t.Payload)
	return shipment.ID, err
}
