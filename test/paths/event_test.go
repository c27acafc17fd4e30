package paths

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"oneeffect"
)

// eventScenarios check how a task ends, and which effect it reports, after each kind of failure during a call.
var eventScenarios = []scenario{
	{name: "idempotent timeout", handler: steps(charge), play: retried(hang), want: done("charge")},
	{name: "idempotent lost response", handler: steps(charge), play: retried(loseResponse), want: done("charge")},
	{name: "idempotent 500", handler: steps(charge), play: retried(applyThen(500)), want: done("charge")},
	{
		name: "idempotent crash", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			s.crashDuring("charge")
			s.startWorker()
			s.await("a")
			s.wantOneKey("charge", 2)
		},
	},
	{
		name: "idempotent crash until the key expires", handler: steps(charge),
		play: func(s *system) {
			s.crashDuring("charge")
			s.downtime(keyWindow)
		},
		want: outcome{failed, "KeyWindowPassed", unknown, needsCheck, "charge"},
	},
	{
		name: "idempotent refused connection", handler: handler{steps: []step{charge}, attempts: 1}, want: done("charge"),
		play: func(s *system) {
			s.api.refuseConnections(true)
			s.submit("a")
			time.Sleep(time.Minute)
			s.api.refuseConnections(false)
		},
	},
	{
		name: "idempotent 429", handler: handler{steps: []step{charge}, attempts: 1}, want: done("charge"),
		play: replies("charge", status(429), status(429), status(429), ok),
	},
	{
		name: "idempotent 429 until the deadline", handler: steps(charge),
		play: func(s *system) {
			replies("charge", status(429))(s)
			s.awaitCalls("charge", 1)
			s.downtime(s.deadline() + time.Minute)
		},
		want:    outcome{failed, "DeadlinePassed", none, safe, ""},
		onQueue: &outcome{failed, "TooOld", none, tooOld, ""},
	},
	{
		name: "idempotent rejection", handler: steps(charge), play: replies("charge", status(400), ok),
		want: outcome{failed, "DownstreamRejected", none, safe, ""},
	},
	{name: "409 of a gateway's repeat", handler: steps(charge), play: retried(applyThen(409)), want: done("charge")},
	{
		name: "409 twice", handler: steps(charge), want: outcome{failed, "DownstreamRejected", none, safe, ""},
		play: func(s *system) {
			replies("charge", status(409))(s)
			s.await("a")
			s.wantOneKey("charge", 2)
		},
	},
	{
		name: "409 that the handler declares a rejection", want: outcome{failed, "DownstreamRejected", none, safe, ""},
		handler: steps(step{name: "charge", idempotent: true, response: "rejected: '.status == 409'", send: alwaysPermanent}),
		play:    replies("charge", status(409), ok),
	},
	{
		name: "409 in a compensated list", handler: steps(step{name: "ship", undo: &step{name: "recall", idempotent: true}}, charge),
		play: retried(applyThen(409)), want: done("ship charge"),
	},
	{
		name: "409 after an unknown outcome", handler: steps(charge), want: done("charge"),
		play: replies("charge", hang, status(409), status(409), ok),
	},
	{
		name: "409 until the attempts are spent", handler: handler{steps: []step{charge}, attempts: 3},
		play: func(s *system) {
			replies("charge", hang, status(409))(s)
			s.await("a")
			s.wantOneKey("charge", 3)
		},
		want: outcome{failed, "AttemptsExhausted", unknown, safe, "charge"},
	},
	{
		name: "rejection after an unknown outcome", handler: steps(charge), play: replies("charge", applyThen(500), status(400)),
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
	},
	{
		name: "rejection after a crash", handler: steps(charge),
		play: func(s *system) {
			s.crashDuring("charge")
			s.api.script("charge", status(400))
			s.startWorker()
		},
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
	},
	{
		name: "rejection of a later step", handler: steps(charge, ship, mail), play: replies("ship", status(400), ok),
		want: outcome{failed, "DownstreamRejected", partial, safe, "charge"},
	},

	{name: "non-idempotent timeout", handler: steps(ship), play: replies("ship", hang, ok), want: lostShipment},
	{name: "non-idempotent lost response", handler: steps(ship), play: replies("ship", loseResponse, ok), want: lostShipment},
	{name: "non-idempotent 503", handler: steps(ship), play: replies("ship", applyThen(503), ok), want: lostShipment},
	{
		name: "non-idempotent crash", handler: steps(ship), want: lostShipment,
		play: func(s *system) {
			s.crashDuring("ship")
			s.startWorker()
		},
	},
	{
		name: "non-idempotent refused connection", handler: steps(ship),
		play: func(s *system) {
			s.api.refuseConnections(true)
			s.submit("a")
		},
		want: rejectedOnce,
	},
	{name: "non-idempotent 429", handler: steps(ship), play: replies("ship", status(429), ok), want: rejectedOnce},
	{name: "RetryIfNotApplied 429 and 401", handler: steps(patientShip), play: replies("ship", status(429), status(401), ok), want: done("ship")},
	{name: "RetryIfNotApplied 429 and 503", handler: steps(patientShip), play: replies("ship", status(429), applyThen(503), ok), want: lostShipment},
	{name: "RetryIfNotApplied rejection", handler: steps(patientShip), play: replies("ship", status(400), ok), want: rejectedOnce},
	{name: "RetryIfNotApplied in a list", handler: steps(charge, patientShip), play: replies("ship", status(429), ok), want: done("charge ship")},
	{
		name: "RetryIfNotApplied refused connection", handler: steps(patientShip), want: done("ship"),
		play: func(s *system) {
			s.api.refuseConnections(true)
			s.submit("a")
			time.Sleep(time.Minute)
			s.api.refuseConnections(false)
		},
	},
	{
		name: "RetryIfNotApplied compensation", handler: steps(step{name: "charge", idempotent: true, undo: &step{name: "refund", waits: true}}, ship),
		play: func(s *system) {
			s.api.script("refund", status(429), ok)
			replies("ship", status(400))(s)
		},
		want: outcome{failed, "DownstreamRejected", "compensated", inert, "charge refund"},
	},
	{name: "non-idempotent rejection", handler: steps(ship), play: replies("ship", status(400), ok), want: rejectedOnce},

	{
		name: "idempotent without an access token", needs: needs(accessTokens), play: withoutToken, want: done("charge"),
		handler: handler{steps: []step{{name: "charge", idempotent: true, oauth2: true}}, attempts: 1},
	},
	{
		name: "non-idempotent without an access token", needs: needs(accessTokens), play: withoutToken, want: done("ship"),
		handler: steps(step{name: "ship", oauth2: true}),
	},
	{
		name: "shutdown during the wait for a token", needs: needs(accessTokens), handler: steps(step{name: "ship", oauth2: true}), want: done("ship"),
		play: func(s *system) {
			awaitSlowToken(s)
			s.stopWorker()
			s.wantCalls("ship", 0)
			s.startWorker()
		},
	},
}

var (
	lostShipment = outcome{failed, "OutcomeUnknown", unknown, needsCheck, "ship"}
	rejectedOnce = outcome{failed, "DownstreamRejected", none, safe, ""}
)

// replies returns a scenario that sets the downstream's replies for a route, and submits the task "a".
func replies(route string, script ...reply) func(*system) {
	return func(s *system) {
		s.api.script(route, script...)
		s.submit("a")
	}
}

// retried checks that a charge with an unknown outcome is repeated with its key.
func retried(first reply) func(*system) {
	return func(s *system) {
		replies("charge", first, ok)(s)
		s.await("a")
		s.wantOneKey("charge", 2)
	}
}

func grantToken(x *exchange) {
	x.w.Header().Set("Content-Type", "application/json")
	x.w.WriteHeader(http.StatusOK)
	fmt.Fprint(x.w, `{"access_token":"a-test-token","token_type":"Bearer","expires_in":3600}`)
}

// awaitSlowToken submits the task "a", and returns while its step waits for an OAuth 2 token.
func awaitSlowToken(s *system) {
	replies("token", func(x *exchange) { x.wait(3 * time.Second); grantToken(x) })(s)
	s.awaitCalls("token", 1)
}

// withoutToken checks that a step waits while the OAuth token endpoint fails.
func withoutToken(s *system) {
	replies("token", status(500), status(500), status(500), grantToken)(s)
	s.await("a")
	s.wantCalls("token", 4)
}

// crashDuring submits the task "a", and crashes the worker once a route has applied its request.
func (s *system) crashDuring(route string) {
	replies(route, hang, ok)(s)
	s.awaitCalls(route, 1)
	s.crashWorker()
}

// wantOneKey checks that a route got n requests, all with the same idempotency key and body.
func (s *system) wantOneKey(route string, n int) {
	s.Helper()
	calls := s.wantCalls(route, n)
	for _, c := range calls {
		s.require(c.key != "" && c.key == calls[0].key && c.body == calls[0].body, "the requests differ: %+v and %+v", calls[0], c)
	}
}

// deadline is how long a task may wait for its downstream.
func (s *system) deadline() time.Duration {
	if s.path.queue {
		return notAfter
	}
	return day
}

var patientShip = step{name: "ship", waits: true}

// alwaysPermanent is the step of an API whose every error is a rejection.
func alwaysPermanent(ctx context.Context, t task, url string) (resource, error) {
	r, err := oneeffect.PostJSON[resource](ctx, t, url, t.Payload)
	if err != nil {
		err = oneeffect.Permanent(err)
	}
	return r, err
}
