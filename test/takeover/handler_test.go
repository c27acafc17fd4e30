package takeover

import (
	"context"
	"encoding/json"
	"time"

	"oneeffect"
)

type placedOrder struct {
	OrderID string `json:"orderId"`
	Amount  int    `json:"amount"`
}

func registerOrders(w *oneeffect.Worker, payURL, shipURL string) {
	steps := oneeffect.HandleSteps[placedOrder](w, "order.place")
	oneeffect.AddStep(steps, "charge", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[placedOrder]) (json.RawMessage, error) {
			t.IdempotencyKey = "order-" + t.Payload.OrderID
			return oneeffect.PostJSON[json.RawMessage](ctx, t, payURL+"/charges", t.Payload)
		})
	oneeffect.AddStep(steps, "ship", oneeffect.AtMostOnce(),
		func(ctx context.Context, t oneeffect.Task[placedOrder]) (json.RawMessage, error) {
			return oneeffect.PostJSON[json.RawMessage](ctx, t, shipURL+"/parcels", t.Payload)
		})
}
