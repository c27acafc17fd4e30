package main

import (
	"context"
	"time"

	"oneeffect"
)

var crmURL = requiredURL("CRM_URL")

type customer struct {
	ID   string `json:"id,omitempty"`
	Name string `json:"name"`
}

// register adds the handlers. The CRM retains an idempotency key for 24 hours; for an API
// that does not deduplicate, declare oneeffect.AtMostOnce() instead.
func register(w *oneeffect.Worker) {
	oneeffect.Handle(w, "customer.create", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[customer]) (string, error) {
			created, err := oneeffect.PostJSON[customer](ctx, t, crmURL+"/customers", t.Payload)
			return created.ID, err
		})
}
