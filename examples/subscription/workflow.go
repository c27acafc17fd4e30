package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"oneeffect"
)

// consumeSubscriptions configures the worker to identify each task by the subscription's id. The webhook
// knows that id too, so it can signal the task.
func consumeSubscriptions(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "subscriptions", oneeffect.FormatJSON, ".body.id"
	return cfg
}

func register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "Subscribed", bill)
}

const day = 24 * time.Hour

type (
	subscription struct {
		ID       string `json:"id"` // unique even across customers, because it identifies the task
		Customer string `json:"customer"`
		Cents    int64  `json:"cents"`
		Month    int    `json:"month"` // the month to charge, counted from 1
	}
	payment struct{ ID string }
)

// bill runs one month of a subscription. If the customer cancels, the task completes instead of failing.
func bill(wf *oneeffect.Workflow[subscription]) (string, error) {
	s := wf.Payload
	charge, err := oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(day), post("CHARGES_URL", s))
	if rejected, ok := errors.AsType[*oneeffect.StepError](err); ok && rejected.Status == http.StatusPaymentRequired {
		return "declined", nil
	} else if err != nil {
		return "", err
	}
	if s.Month == 1 {
		signal, err := wf.WaitForAny("review", 3*day,
			oneeffect.OnSignal("approve", &struct{}{}), oneeffect.OnSignal("cancel", &struct{}{}))
		if err != nil || signal == "cancel" { // err is the timeout
			_, err := oneeffect.RunStep(wf, "refund", oneeffect.Idempotent(day), post("REFUNDS_URL", charge))
			return "refunded", err
		}
	}
	if _, err := oneeffect.WaitForSignal[struct{}](wf, "cancel", 30*day); err == nil {
		return "cancelled", nil
	}
	s.Month++
	return "", wf.Continue(s)
}

// post returns a step that posts to the URL in an environment variable.
func post[B any](variable string, body B) func(context.Context, oneeffect.Task[subscription]) (payment, error) {
	return func(ctx context.Context, t oneeffect.Task[subscription]) (payment, error) {
		return oneeffect.PostJSON[payment](ctx, t, os.Getenv(variable), body)
	}
}
