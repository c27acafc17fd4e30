package paths

import (
	"context"
	"errors"
	"net/http"
	"time"

	"oneeffect"
	"oneeffect/emulator/downstream"
)

// gatewayScenarios have misleading responses, such as a gateway's error that satisfies a handler's success
// condition.
var gatewayScenarios = []scenario{
	{
		name: "an error is no success", handler: steps(step{name: "charge", idempotent: true, response: `success: '.body.error == null'`}),
		play: replies("charge", gateway(429, downstream.GatewayJSON), gateway(502, downstream.GatewayJSON), ok), want: done("charge"),
	},
	{
		name: "a timeout is no rejection", handler: steps(step{name: "ship", response: `rejected: '.body.error != null'`}),
		play: replies("ship", timeOutAfterEffect), want: lostShipment,
	},
	{
		name: "a timeout starts no compensation",
		handler: steps(
			step{name: "charge", idempotent: true, undo: &step{name: "refund", idempotent: true}},
			step{name: "ship", response: `rejected: '.body.error != null'`},
		),
		play: replies("ship", timeOutAfterEffect), want: outcome{failed, "OutcomeUnknown", unknown, needsCheck, "charge ship"},
	},
	{
		name:    "a 403 that means 429 holds the type back",
		handler: steps(step{name: "ship", response: `throttled: '.status == 403', retryAfter: '.headers["x-reset"]'`, send: quotaAware}),
		play: func(s *system) {
			replies("ship", status(403, "X-Reset", "60"), ok)(s)
			s.await("a")
			s.submit("b")
			s.await("b")
			calls := s.wantCalls("ship", 2)
			s.require(calls[1].at.Sub(calls[0].at) >= time.Minute, "the next call came after %v", calls[1].at.Sub(calls[0].at))
		},
		want: rejectedOnce,
	},
	{
		name: "a crash during the wait for a token leaves no doubt", needs: needs(accessTokens), handler: steps(step{name: "ship", oauth2: true}),
		play: func(s *system) {
			awaitSlowToken(s)
			s.crashWorker()
			s.startWorker()
		},
		want: done("ship"),
	},
	{
		name: "a lookup waits for a throttled token endpoint", needs: needs(accessTokens),
		handler: steps(step{name: "ship", lookup: true, oauth2: true}), want: done("ship"),
		play: func(s *system) {
			s.api.script("token", grantToken, status(429, "Retry-After", "600"), grantToken)
			s.api.script("ship/lookup", status(401), ok)
			replies("ship", loseResponse)(s)
			s.await("a")
			s.wantCalls("token", 3)
		},
	},
}

// gateway returns a reply in which a gateway responds with an error, so that the downstream applies nothing.
func gateway(code int, body downstream.GatewayBody) reply {
	return func(x *exchange) { downstream.GatewayError{Status: code, Body: body}.Write(x.w) }
}

func timeOutAfterEffect(x *exchange) {
	x.apply()
	gateway(http.StatusGatewayTimeout, downstream.GatewayJSONError)(x)
}

// quotaAware treats a 403 as throttling. It is the Go equivalent of response.throttled and response.retryAfter in
// YAML.
func quotaAware(ctx context.Context, t task, url string) (resource, error) {
	r, err := oneeffect.PostJSON[resource](ctx, t, url, t.Payload)
	if failure, ok := errors.AsType[*oneeffect.CallError](err); ok && failure.Status() == http.StatusForbidden {
		return r, oneeffect.FromStatus(http.StatusTooManyRequests, http.Header{"Retry-After": {"60"}}, err)
	}
	return r, err
}
