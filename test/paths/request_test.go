package paths

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"oneeffect"
)

// requestScenarios check that a call with several requests reports the effect "none" only if nothing was applied.
var requestScenarios = []scenario{
	{
		name: "reused connection breaks, then 409", handler: steps(charge),
		play: func(s *system) {
			replies("charge", loseResponse, status(409))(s)
			s.await("a")
			s.require(s.api.calls("charge")[0].reused, "the connection was not reused")
			s.rejected("a new key", s.replay("a", replay{newKey: true}))
		},
		want: outcome{failed, "AttemptsExhausted", unknown, safe, "charge"},
	},
	{
		name: "reused connection breaks, then 400", handler: steps(charge), play: replies("charge", loseResponse, status(400)),
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
	},
	{
		name: "reused connection breaks, then 429 and 400", handler: steps(charge), play: replies("charge", loseResponse, status(429), status(400)),
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
	},
	{
		name: "SDK retries and is rejected", needs: needs(severalRequests),
		handler: steps(step{name: "charge", idempotent: true, send: retryingSDK}),
		play: func(s *system) {
			replies("charge", loseResponse, status(400))(s)
			s.await("a")
			s.rejected("a new key", s.replay("a", replay{newKey: true}))
		},
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
	},
	{
		name: "SDK retries after a 429 and is rejected", needs: needs(severalRequests),
		handler: steps(step{name: "charge", idempotent: true, send: retryingSDK}),
		play:    replies("charge", status(429), status(400)), want: rejectedOnce,
	},
	{
		name: "SDK retries and succeeds", needs: needs(severalRequests),
		handler: handler{steps: []step{{name: "charge", idempotent: true, send: retryingSDK}}, attempts: 1},
		play:    retried(loseResponse), want: done("charge"),
	},
	{
		name: "SDK retries a non-idempotent request", needs: needs(severalRequests),
		handler: steps(step{name: "ship", send: retryingSDK}),
		play:    replies("ship", loseResponse, ok), want: lostShipment,
	},
	{
		name: "loop fails on its third item", needs: needs(severalRequests),
		handler: steps(step{name: "ship", send: threeItems}),
		play:    replies("ship", ok, ok, status(400)),
		want:    outcome{failed, "OutcomeUnknown", unknown, needsCheck, "ship ship"},
	},
	{
		name: "idempotent loop fails on its third item", needs: needs(severalRequests),
		handler: steps(step{name: "charge", idempotent: true, send: threeItems}),
		play: func(s *system) {
			replies("charge", ok, ok, status(400), ok)(s)
			s.expect("a", outcome{failed, "DownstreamRejected", unknown, safe, "charge charge"})
			s.rejected("a new key", s.replay("a", replay{newKey: true}))
			s.must(s.replay("a", replay{}))
		},
		want: done("charge charge charge"),
	},
}

// retryingSDK sends a request as vendors' SDKs do: up to three times, until a response is final.
func retryingSDK(ctx context.Context, t task, url string) (resource, error) {
	for try := 1; ; try++ {
		code, err := post(ctx, t, url)
		switch {
		case code/100 == 2:
			return resource{ID: "from-the-sdk"}, nil
		case code/100 == 4 && code != http.StatusTooManyRequests:
			return resource{}, oneeffect.Permanent(fmt.Errorf("status %d", code))
		case try == 3:
			return resource{}, oneeffect.FromStatus(code, nil, errors.Join(errors.New("giving up"), err))
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func post(ctx context.Context, t task, url string) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body(t.Payload.Order)))
	if err != nil {
		return 0, err
	}
	if t.IdempotencyKey != "" {
		req.Header.Set("Idempotency-Key", t.IdempotencyKey)
	}
	resp, err := t.HTTPClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

// threeItems causes three effects in one step, and returns the first error.
func threeItems(ctx context.Context, t task, url string) (r resource, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		item := t
		if t.IdempotencyKey != "" {
			item.IdempotencyKey += fmt.Sprint("/", i)
		}
		r, err = oneeffect.PostJSON[resource](ctx, item, fmt.Sprint(url, "?item=", i), t.Payload)
	}
	return r, err
}
