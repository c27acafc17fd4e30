package sim

import (
	"slices"
	"time"

	"oneeffect/internal/message"
)

var (
	// billStep is the only step whose gateway repeats requests, and whose downstream rejects with a 409.
	billStep = vendorStep{name: "bill", idempotent: true, items: 1}
	// emailStep is the only non-idempotent step that waits after a 429 or 401.
	emailStep = vendorStep{name: "email", items: 1, waits: true}
)

// checkConflict checks that a 409 is a rejection only after a second call (worker/W19). checkUnapplied finds a false
// effect "none".
const checkConflict = "W19"

// checkWaits checks that no 429 or 401 fails a call with RetryIfNotApplied (worker/W20). W1 counts its other calls.
const checkWaits = "W20"

// asksToWait lists the responses after which emailStep is called again.
var asksToWait = []behaviour{throttles, gatewayThrottles, unauthorised}

func init() {
	vendorSteps = append(vendorSteps, billStep, emailStep)

	f := stepFeature("gateway-repeats", billStep, billStep, func(c *choice) []mishap {
		repeated, refused := mishap{gatewayRepeats, c.time(2*second, callTimeout-5*second)}, mishap{Does: conflicts}
		return oneOf(c, []mishap{repeated}, []mishap{repeated, {throttles, 5 * second}}, []mishap{refused, refused}, []mishap{refused, {throttles, 5 * second}, refused})
	})
	f.excludes = []string{"server-clock-jumps"} // a jump ends the wait while the first request still runs
	f.checks, f.counts = []string{checkConflict}, behaviourNames([]behaviour{gatewayRepeats, conflicts})
	f.observe = func(s *simulation, r taskReport) {
		if r.id == billStep.name && r.reason == message.DownstreamRejected && r.effect == "none" {
			did := s.responsesTo(r.id)
			s.expect(checkConflict, len(did) > 1 || !slices.Contains(did, conflicts), "%s is rejected after only %q", r.id, did)
		}
	}
	register(f)

	f = stepFeature("retry-if-not-applied", emailStep, emailStep, func(c *choice) []mishap {
		wait := func() mishap { return mishap{oneOf(c, asksToWait...), c.time(2*second, time.Minute)} }
		return []mishap{wait(), wait(), {oneOf(c, succeeds, succeeds, failsAfter, breaksAfter, unavailable, forbids), 5 * second}}
	})
	f.checks = []string{checkWaits}
	f.observe = func(s *simulation, r taskReport) {
		if r.id == emailStep.name {
			did := s.responsesTo(r.id)
			waited := !slices.ContainsFunc(did, func(b behaviour) bool { return !slices.Contains(asksToWait, b) })
			s.expect(checkWaits, !waited || r.reason != message.DownstreamRejected, "%s is rejected after only %q", r.id, did)
		}
	}
	register(f)
}

func (s *simulation) responsesTo(task string) (did []behaviour) {
	for _, a := range s.vendor.requests(task) {
		did = append(did, a.did)
	}
	return did
}
