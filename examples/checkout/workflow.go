package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect"
)

const shop = "https://shop.example"

type (
	order struct {
		Cents int64
		Items []string
		Email string
	}
	created  struct{ ID string }
	approval struct{ Approved bool }
)

var day = oneeffect.Idempotent(24 * time.Hour) // the shop retains a key for a day

func register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "order.place", checkout)
}

func checkout(wf *oneeffect.Workflow[order]) (string, error) {
	charge, err := oneeffect.RunStep(wf, "charge", day, post("/charges", wf.Payload.Cents))
	if err != nil {
		return "", err
	}
	wf.Compensate("refund", day, undo("/refunds", charge))
	for i, item := range wf.Payload.Items {
		reservation, err := oneeffect.RunStep(wf, fmt.Sprint("reserve:", i), oneeffect.AtMostOnce(), post("/reservations", item))
		if err != nil {
			return "", err // releases the earlier items, then refunds
		}
		wf.Compensate(fmt.Sprint("release:", i), day, undo("/releases", reservation))
	}
	decision, err := oneeffect.WaitForSignal[approval](wf, "approval", 72*time.Hour)
	if err != nil || !decision.Approved {
		return "", errors.New("the order was not approved")
	}
	if wf.Payload.Email != "" {
		// A rejected address is no reason to undo the order.
		_, _ = oneeffect.RunStep(wf, "email", oneeffect.AtMostOnce(), post("/emails", wf.Payload.Email))
	}
	return charge.ID, nil
}

func post[B any](path string, body B) func(context.Context, oneeffect.Task[order]) (created, error) {
	return func(ctx context.Context, t oneeffect.Task[order]) (created, error) {
		return oneeffect.PostJSON[created](ctx, t, shop+path, body)
	}
}

func undo(path string, what created) func(context.Context, oneeffect.Task[order]) error {
	return func(ctx context.Context, t oneeffect.Task[order]) error {
		_, err := post(path, what)(ctx, t)
		return err
	}
}
