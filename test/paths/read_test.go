package paths

import (
	"net/http"
	"strings"
)

var (
	readPrice  = step{name: "price", readOnly: true}
	chargeRead = step{name: "charge", idempotent: true, after: "price"}
)

// quote responds to a read, and applies nothing.
func quote(x *exchange) { x.respond(http.StatusOK, "done") }

// readScenarios check that a read-only step counts as no effect.
var readScenarios = []scenario{
	{
		name: "rejection after it leaves no effect", handler: steps(readPrice, chargeRead), want: done("charge"),
		play: func(s *system) {
			s.api.script("price", quote)
			replies("charge", status(422), ok)(s)
			s.expect("a", outcome{failed, "DownstreamRejected", none, safe, ""})
			s.must(s.replay("a", replay{}))
			s.await("a")
			charges := s.api.calls("charge")
			s.require(len(s.api.calls("price")) == 1 && strings.Contains(charges[1].body, "price-a"), "the replay did not use the recorded read: %+v", charges)
		},
	},
	{
		name: "is repeated without a key", handler: steps(readPrice, ship), want: done("ship"),
		play: func(s *system) {
			replies("price", loseRequest, status(500), quote)(s)
			s.await("a")
			calls := s.api.calls("price")
			s.require(len(calls) == 3 && calls[2].key == "", "got the reads %+v", calls)
		},
	},
	{
		name: "exhausted tries leave no effect", handler: handler{steps: []step{readPrice, ship}, attempts: 2},
		play: replies("price", status(500)), want: outcome{failed, "AttemptsExhausted", none, safe, ""},
	},
}
