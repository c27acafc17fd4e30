package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"oneeffect"
)

const (
	chargesURL = "https://pay.example/charges" // deduplicates by Idempotency-Key
	lettersURL = "https://print.example/letters"
)

type (
	purchase struct{ Cents int64 }
	charge   struct{ ID string }
	letter   struct{ Reference, Charge string }
)

func registerInvoice(w *oneeffect.Worker) {
	steps := oneeffect.HandleSteps[purchase](w, "order.invoice", oneeffect.WithConcurrency(4))
	charged := oneeffect.AddStep(steps, "charge", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[purchase]) (charge, error) {
			return oneeffect.PostJSON[charge](ctx, t, chargesURL, t.Payload)
		})
	oneeffect.AddStep(steps, "letter", oneeffect.AtMostOnce(),
		func(ctx context.Context, t oneeffect.Task[purchase]) (letter, error) {
			c, err := charged.Result(t)
			if err != nil {
				return letter{}, err
			}
			return oneeffect.PostJSON[letter](ctx, t, lettersURL, letter{Reference: t.ID, Charge: c.ID})
		}, oneeffect.WithLookup(findLetter))
}

// findLetter asks the print shop whether a request with an unknown outcome was applied.
func findLetter(ctx context.Context, t oneeffect.Task[purchase]) (letter, bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, lettersURL+"?reference="+url.QueryEscape(t.ID), nil)
	if err != nil {
		return letter{}, false, err
	}
	resp, err := t.HTTPClient.Do(req)
	if err := oneeffect.CheckResponse(resp, err); err != nil {
		return letter{}, false, err
	}
	defer resp.Body.Close()
	var found []letter
	if err := json.NewDecoder(resp.Body).Decode(&found); err != nil || len(found) == 0 {
		return letter{}, false, err
	}
	return found[0], true, nil
}
