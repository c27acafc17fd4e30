package model

import (
	"slices"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/journal"
)

// flowRules are what a mutant of a workflow can replace. The worker is the product's, so a
// mutant alters what that reads, writes or settles.
type flowRules struct {
	signal  func(*claim.Claim, claim.Execution, journal.Signal, claim.Policy) (claim.Claim, bool)
	wakes   func(*claim.Claim) bool
	resolve func(claim.Claim, claim.ResolveRequest, string, claim.Policy) (claim.Claim, bool, error)
	read    func(*claim.Claim)
	write   func(old, next *claim.Claim) // old may be nil
	settle  func(*delivery.Settlement)
}

var productFlow = flowRules{
	signal: claim.Signal, wakes: (*claim.Claim).NeedsWakeUp, resolve: claim.Resolve,
	read: func(*claim.Claim) {}, write: func(_, _ *claim.Claim) {}, settle: func(*delivery.Settlement) {},
}

// reading makes the worker read an altered claim, once that has a workflow.
func reading(alter func(*claim.Claim)) func(*flowRules) {
	return func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Workflow != nil {
				alter(c)
			}
		}
	}
}

func forgetDoubt(c *claim.Claim) { c.Pending.Unrecorded = 0 }

var flowMutants = []struct {
	description string
	mutate      func(*flowRules)
	in          flowCase
	minFaults   int
	want        violation
}{
	{"a takeover ignores callStarted", reading(func(c *claim.Claim) { c.Pending.CallStarted = false }), compensations, 1, secondEffect},
	{"a rejection counts after an unknown outcome", reading(forgetDoubt), compensations, 1, unknownCompensated},
	{"a changed function passes a step in doubt", reading(forgetDoubt), changedFunction, 1, effectDenied},
	{"a write does not name the next step", func(r *flowRules) {
		r.write = func(_, next *claim.Claim) { next.Plan = journal.NoStep() }
	}, compensations, 0, callNotRecorded},
	{"a timer starts the function with an empty journal", reading(func(c *claim.Claim) { c.Edit().Entries = nil }), signalOrTimeout, 0, resultLost},
	{"a replay retries the rejected step after a compensation", reading(func(c *claim.Claim) {
		if i := slices.IndexFunc(c.Workflow.Entries, func(e journal.Entry) bool { return e.Rejection != nil }); i >= 0 && c.Status == claim.StatusFailed {
			w := c.Edit()
			w.Entries, w.Undoing = w.Entries[:i], ""
		}
	}), compensations, 0, stepAfterCompensation},
	{"a resolved compensation completes the workflow", func(r *flowRules) {
		r.resolve = func(c claim.Claim, req claim.ResolveRequest, owner string, p claim.Policy) (claim.Claim, bool, error) {
			req.All, c.Edit().Undoing = true, ""
			return claim.Resolve(c, req, owner, p)
		}
	}, compensations, 1, stepSkipped},
	{"the holder ignores a cancel", reading(func(c *claim.Claim) { c.CancelRequested = false }), compensations, 1, calledAfterCancel},
	{"a repeated signal is stored again", func(r *flowRules) {
		r.signal = func(current *claim.Claim, e claim.Execution, s journal.Signal, p claim.Policy) (claim.Claim, bool) {
			if current.FindSignal(s.ID) != nil {
				s.ID += " again"
			}
			return claim.Signal(current, e, s, p)
		}
	}, twoSignals, 1, signalRepeated},
	{"the first worker drops an early signal", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Workflow == nil {
				next.Signals = nil
			}
		}
	}, signalOrTimeout, 0, signalLost},
	{"a late worker lets the timeout win", func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Signals = slices.Clone(c.Signals); len(c.Signals) > 0 {
				c.Signals[0].At = c.Signals[0].At.Add(time.Hour)
			}
		}
		r.write = keepSignals
	}, signalOrTimeout, 0, signalLost},
	{"a release overlooks a new signal", func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Workflow != nil && !c.Released {
				c.Signals = nil
			}
		}
		r.write = keepSignals
	}, signalOrTimeout, 0, wakeUpLost},
	{"the relay sends no wake-up", func(r *flowRules) { r.wakes = func(*claim.Claim) bool { return false } }, signalOrTimeout, 0, wakeUpLost},
	{"a takeover leaves the carrier unchanged", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Workflow != nil {
				next.Edit().Carrier = old.Workflow.Carrier
			}
		}
	}, signalOrTimeout, 1, taskLost},
	{"a wait does not extend the retention", func(r *flowRules) {
		r.write = func(_, next *claim.Claim) { next.TTL = int(flowPolicy.Retention.Seconds()) }
	}, signalOrTimeout, 0, claimExpiresEarly},
	{"a timer creates a missing claim", func(r *flowRules) {
		r.settle = func(s *delivery.Settlement) { s.NotAfter = time.Time{} }
	}, signalOrTimeout, 1, secondEffect},
	{"every attempt starts the wait again", reading(func(c *claim.Claim) { c.Edit().Wait = nil }), signalOrTimeout, 0, neverFinishes},
}

// keepSignals stores the signals as they were, so that only the worker's decision is wrong.
func keepSignals(old, next *claim.Claim) {
	if old != nil {
		next.Signals = old.Signals
	}
}
