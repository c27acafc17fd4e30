package paths

import "strings"

var mailAfterShip = step{name: "mail", idempotent: true, after: "ship"}

// resolveScenarios check that a resolve stores one step's result, and that COMPLETED means
// that every step ran.
var resolveScenarios = []scenario{
	{
		name: "only step", handler: steps(ship), want: done("ship"),
		play: func(s *system) {
			s.loseShipment()
			s.wantRemaining(resolution{ref: "parcel-7"}, "")
			s.require(s.await("a").ref == "parcel-7", "the result is not the operator's")
		},
	},
	{
		name: "remaining steps run with its value", handler: steps(ship, mailAfterShip, charge), want: done("ship mail charge"),
		play: func(s *system) {
			s.loseShipment()
			s.wantRemaining(resolution{ref: "parcel-7", value: `{"id":"parcel-7"}`}, "mail charge")
			s.await("a")
			s.wantAfter("mail", "parcel-7")
		},
	},
	{
		name: "remaining steps run after the key window", handler: steps(charge, ship, mail), want: done("charge ship mail"),
		play: func(s *system) {
			replies("ship", loseResponse, ok)(s)
			s.await("a")
			s.downtime(2 * keyWindow)
			s.wantRemaining(resolution{ref: "parcel-7"}, "mail")
		},
	},
	{
		name: "idempotent step whose key has expired", handler: steps(charge, ship), want: done("charge ship"),
		play: func(s *system) {
			s.crashDuring("charge")
			s.downtime(keyWindow)
			s.expect("a", outcome{failed, "KeyWindowPassed", unknown, needsCheck, "charge"})
			s.wantRemaining(resolution{ref: "payment-7"}, "ship")
		},
	},
	{
		name: "missing value fails the step that reads it", handler: steps(ship, mailAfterShip), want: done("ship mail"),
		play: func(s *system) {
			s.loseShipment()
			s.wantRemaining(resolution{ref: "parcel-7"}, "mail")
			got := s.outcome("a")
			s.require(got.status == failed && got.effect == partial && got.applied == "ship", "got %+v", got)
			s.wantRemaining(resolution{ref: "parcel-7", step: "ship", value: `{"id":"parcel-7"}`}, "mail")
		},
	},
	{
		name: "repeat does not resolve the next step", handler: steps(ship, mail),
		play: func(s *system) {
			s.api.script("mail", status(400))
			s.loseShipment()
			s.wantRemaining(resolution{ref: "parcel-7"}, "mail")
			s.await("a")
			for _, repeat := range []resolution{{ref: "parcel-7"}, {ref: "parcel-7", step: "ship"}} {
				_, _ = s.resolve("a", repeat) // accepted or not, it must change nothing
			}
		},
		want: outcome{failed, "DownstreamRejected", partial, safe, "ship"},
	},
	{
		name: "another step than the failed one", handler: steps(ship, mail), want: lostShipment,
		play: func(s *system) {
			s.loseShipment()
			_, err := s.resolve("a", resolution{ref: "letter-7", step: "mail"})
			s.rejected("the resolve", err)
		},
	},
	{
		name: "all", handler: steps(ship, mail), want: done("ship"), // the operator has done the step "mail" by hand
		play: func(s *system) {
			s.loseShipment()
			s.wantRemaining(resolution{ref: "parcel-7", all: true}, "")
		},
	},
}

// loseShipment makes the task "a" fail as OutcomeUnknown: its first step, ship, is applied, but the response is lost.
func (s *system) loseShipment() {
	s.Helper()
	replies("ship", loseResponse, ok)(s)
	s.expect("a", lostShipment)
}

// wantRemaining resolves the task "a", and checks which steps the response lists as still to run.
func (s *system) wantRemaining(r resolution, want string) {
	s.Helper()
	remaining, err := s.resolve("a", r)
	s.must(err)
	s.require(strings.Join(remaining, " ") == want, "the remaining steps are %q, want %q", remaining, want)
}
