package sim

import (
	"slices"

	"oneeffect/internal/message"
)

// remindStep is the only step whose effect may repeat.
var remindStep = vendorStep{name: "remind", atLeastOnce: true, items: 1}

// checkRepeats checks that an at-least-once call has no key, ends with its stored result, and never needs an
// assertion (worker/W13).
const checkRepeats = "W13"

// checkRepeatLimit checks that no run makes more at-least-once calls that may have been applied than its handler
// declares (worker/W14).
const checkRepeatLimit = "W14"

func init() {
	vendorSteps = append(vendorSteps, remindStep)
	f := stepFeature("at-least-once", remindStep, remindStep, func(c *choice) []mishap {
		lost := mishap{oneOf(c, breaksBefore, breaksAfter, failsAfter, landsLate, hangs), c.time(2*second, 20*second)}
		return oneOf(c, []mishap{lost}, []mishap{lost, {Does: forbids}}, slices.Repeat([]mishap{{Does: failsAfter}}, callAttempts),
			slices.Repeat([]mishap{{Does: unavailable}}, callAttempts+1))
	})
	f.checks = []string{checkRepeats, checkRepeatLimit}
	f.observe = func(s *simulation, r taskReport) {
		if r.id == remindStep.name { // the task without other steps
			s.expect(checkRepeats, r.reason != message.OutcomeUnknown && r.reason != message.KeyWindowPassed, "%s has failed as %s", r.id, r.reason)
		}
	}
	f.check = (*simulation).checkRepeatLimit
	register(f)
}

// checkRepeatLimit takes each call's run from the claim's writes. An operator's report may lack the claim, or lag behind it.
func (s *simulation) checkRepeatLimit() {
	claims, calls := s.claimsOf(remindStep.name), map[int]int{}
	for _, a := range s.vendor.requests(remindStep.name) {
		if slices.Contains([]behaviour{throttles, gatewayThrottles, forbids, unauthorised, isDown}, a.did) {
			continue
		}
		run := 0
		for _, v := range claims {
			if v.seq <= a.seq {
				run = v.Run
			}
		}
		calls[run]++
		s.expect(checkRepeatLimit, calls[run] <= callAttempts, "%s has made %d calls that may have been applied in run %d", remindStep.name, calls[run], run)
	}
}

func (e ledgerEntry) mayRepeat() bool { return e.step == remindStep.name }

func (i *inspection) checkAtLeastOnceCall(c *call, d *document, excused bool) {
	if i.exercise(checkRepeats); c.key != "" || !excused && (d.CallStarted || d.hasResult(c.name())) {
		i.violate(checkRepeats, "%s makes an at-least-once call for %s with the key %q and the claim %s", c.client, c.For, c.key, d.short())
	}
}
