package paths

import "time"

// cancelScenarios check that no call is authorised after a cancel.
var cancelScenarios = []scenario{
	{
		name: "before the first call", needs: needs(cancelling), handler: steps(charge),
		play: func(s *system) {
			s.stopWorker()
			s.submit("a")
			s.cancel("a")
			s.startWorker()
		},
		want: outcome{cancelled, "", none, "", ""},
	},
	{
		name: "between retries", needs: needs(cancelling), handler: steps(ship, mail),
		play: cancelAfter("mail", status(429)),
		want: outcome{cancelled, "", partial, "", "ship"},
	},
	{
		name: "after an unknown outcome", needs: needs(cancelling), handler: steps(charge),
		play: func(s *system) {
			cancelAfter("charge", applyThen(500))(s)
			time.Sleep(time.Minute)
			s.wantCalls("charge", 1)
		},
		want: outcome{cancelled, "", unknown, "", "charge"},
	},
	{
		name: "during a step", needs: needs(cancelling), handler: steps(charge, ship),
		play: cancelAfter("charge", slow(10*time.Second)),
		want: outcome{cancelled, "", partial, "", "charge"},
	},
	{
		name: "idempotent call is cut off", needs: needs(cancelling),
		handler: steps(step{name: "charge", idempotent: true, timeout: 15 * time.Minute}),
		play: func(s *system) {
			cancelAfter("charge", hang)(s)
			time.Sleep(s.lease()/3 + time.Second)
			s.require(s.wantCalls("charge", 1)[0].interrupted, "the call continues after a lease renewal")
		},
		want: outcome{cancelled, "", unknown, "", "charge"},
	},
	{
		name: "non-idempotent call finishes", needs: needs(cancelling),
		handler: steps(step{name: "ship", timeout: 15 * time.Minute}),
		play:    cancelAfter("ship", slow(4*time.Minute)),
		want:    outcome{cancelled, "", applied, "", "ship"},
	},
	{
		name: "accepted operation continues", needs: needs(cancelling, polling),
		handler: steps(step{name: "ship", polls: true}, mail),
		play:    cancelAfter("ship", accept),
		want:    outcome{cancelled, "", unknown, "", "ship"},
	},
	{
		name: "cancelled task cannot be replayed", needs: needs(cancelling), handler: steps(charge),
		play: func(s *system) {
			cancelAfter("charge", status(429))(s)
			s.rejected("a replay", s.replay("a", replay{}))
		},
		want: outcome{cancelled, "", none, "", ""},
	},
}

func (s *system) cancel(id string) {
	s.Helper()
	_, err := s.orchestrator().Cancel(s.Context(), id, "test")
	s.must(err)
}

// cancelAfter cancels the task "a" once a route has had its first request.
func cancelAfter(route string, first reply) func(*system) {
	return func(s *system) {
		replies(route, first, ok)(s)
		s.awaitCalls(route, 1)
		s.cancel("a")
	}
}
