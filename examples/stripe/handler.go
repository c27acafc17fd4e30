package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/stripe/stripe-go/v85"

	"oneeffect"
)

type order struct {
	Customer      string `json:"customer"`
	PaymentMethod string `json:"paymentMethod"`
	Amount        int64  `json:"amount"`
	Currency      string `json:"currency"`
}

// payment is the stored result. A *stripe.PaymentIntent would put its client_secret into
// Cosmos DB, the API and the dashboard.
type payment struct {
	ID     string                     `json:"id"`
	Status stripe.PaymentIntentStatus `json:"status"`
}

func (p payment) ResultRef() string { return p.ID }

func register(w *oneeffect.Worker, secretKey string) {
	// The SDK retries twice by default, after a network error or Stripe's lock timeout. That is safe here: each retry
	// has the same idempotency key, and the worker sees every request through w.HTTPClient. In an AtMostOnce handler,
	// set MaxNetworkRetries to 0.
	sdk := stripe.NewClient(secretKey, stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		HTTPClient:    w.HTTPClient(),
		LeveledLogger: &stripe.LeveledLogger{Level: stripe.LevelNull}, // the SDK's log would quote undecodable responses
	})))

	// Stripe retains a key for at least 24 hours.
	oneeffect.Handle(w, "payment.charge", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[order]) (payment, error) {
		params := &stripe.PaymentIntentCreateParams{
			Customer: &t.Payload.Customer, PaymentMethod: &t.Payload.PaymentMethod,
			Amount: &t.Payload.Amount, Currency: &t.Payload.Currency,
			Confirm: new(true), OffSession: new(true),
		}
		params.SetIdempotencyKey(t.IdempotencyKey) // otherwise the SDK generates a new key for every attempt
		intent, err := sdk.V1PaymentIntents.Create(ctx, params)
		if err != nil {
			return payment{}, classify(err)
		}
		return payment{ID: intent.ID, Status: intent.Status}, nil
	})
}

// classify tells the worker what an SDK error means for the charge. It drops the SDK's error text, which
// the worker would log and store, and which can contain a client_secret. For a declined card, that text is
// JSON with the whole PaymentIntent. For an undecodable response, it quotes the body.
func classify(err error) error {
	if e, ok := errors.AsType[*stripe.Error](err); ok {
		summary := fmt.Errorf("stripe: %s %s (request %s)", e.Type, e.Code, e.RequestID)
		// The worker reads the headers Retry-After and Idempotent-Replayed. The latter marks a stored response, which
		// Stripe has returned again because the idempotency key was repeated.
		return oneeffect.FromStatus(e.HTTPStatusCode, e.LastResponse.Header, summary)
	}
	if noResponse, ok := errors.AsType[*url.Error](err); ok {
		return oneeffect.FromStatus(0, nil, noResponse)
	}
	return errors.New("stripe: the response could not be read")
}
