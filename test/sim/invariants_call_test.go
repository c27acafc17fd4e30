package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
)

// name returns the name of a call's step in the claim.
func (c *call) name() string { return cmp.Or(c.Name, c.step.name) }

// oneRequest reports whether a call of the step makes a single request.
func (s vendorStep) oneRequest() bool { return !s.retried && s.items == 1 }

// ownerMargin returns how long before a lease expires its holder stops trusting it.
func ownerMargin(lease time.Duration) time.Duration { return min(lease/6, 10*second) }

// latestCall returns how long after the holder's last claim write a downstream request may start. A worker trusts
// its lease until ownerMargin before it expires. It starts a call only if enough of that time remains: the call's
// timeout or half of the trusted time, whichever is less. If a handler or middleware may delay the request, the
// request only has to start while the lease is trusted.
func (i *inspection) latestCall(c *call, d *document) time.Duration {
	lease := time.Duration(d.Lease) * second
	trusted := lease - ownerMargin(lease)
	if !c.step.oneRequest() || i.h.plan.has(middleware) {
		return trusted + second/2
	}
	return trusted - min(c.step.callTimeout(), trusted/2) + second/2
}

// checkCall checks that the task's claim, as stored at that moment, allowed a downstream call.
func (i *inspection) checkCall(c *call) {
	s := i.claimOfTask(c.For)
	d := s.doc
	if d == nil {
		i.violate("C5", "%s calls for %s without a claim", c.client, c.For)
		return
	}
	s.calledIn = append(s.calledIn, d.Run)
	i.exercise("C5")
	i.used(d.ID, c.client)
	i.checkSchedule(c)
	if c.Name == forgedName {
		i.violate("C7", "%s calls for %s with another payload", c.client, c.For)
	}
	// Excuse a call without a lease if Cosmos DB's clock has just jumped forward. Leases expire by that clock
	// (claim/C6), so the jump ends them early.
	excused := i.jumped(2*leaseTime, true)
	switch {
	case !d.held() || pod(d.Owner) != c.client:
		if !excused {
			i.violate("C5", "%s calls for %s, whose claim is %s", c.client, c.For, d.short())
		}
	case c.at.Sub(s.leased) > i.latestCall(c, d):
		i.violate("C5", "%s calls for %s %v after its lease was last written: the call may outlive it", c.client, c.For, c.at.Sub(s.leased))
	}
	if !excused {
		i.checkStepOrder(c, d)
		i.calledAfterCancel(c, s)
		if d.Accepted != nil {
			i.violate("W4", "%s calls for %s although its operation was accepted", c.client, c.For)
		}
	}
	switch {
	case c.step.idempotent:
		i.checkIdempotentCall(c, s)
	case c.step.atLeastOnce:
		i.checkAtLeastOnceCall(c, d, excused)
	default:
		i.checkAtMostOnceCall(c, s, excused)
	}
}

func (i *inspection) checkAtMostOnceCall(c *call, s *claimSeen, excused bool) {
	i.exercise("W1")
	if !s.doc.CallStarted && !excused {
		i.violate("W1", "%s makes a non-idempotent call for %s, without callStarted in the claim: %s", c.client, c.For, s.doc.short())
	}
	if c.key != "" {
		i.violate("W1", "%s makes a non-idempotent call for %s with the key %q", c.client, c.For, c.key)
	}
	id := fmt.Sprint(c.name(), " in run ", s.doc.Run)
	if s.calls[id]++; s.calls[id] > 1 {
		i.violate("W1", "%s makes non-idempotent call %d of %s for %s", c.client, s.calls[id], id, c.For)
	}
	// Do not count a request that was rejected before it was applied: the worker's HTTP client lets a handler repeat
	// it, and so does RetryIfNotApplied.
	if c.refused {
		s.calls[id]--
	}
}

// checkIdempotentCall checks that a call's idempotency key is used within its key window. The key must consist of
// the claim's id, the step, the workflow's round, and the run in which a replay last requested new keys.
func (i *inspection) checkIdempotentCall(c *call, s *claimSeen) {
	i.exercise("W2")
	d, key := s.doc, c.key
	if c.step.items > 1 && c.Item > 0 {
		key = strings.TrimSuffix(key, fmt.Sprint("/", c.Item))
	}
	if d.KeyRun > 0 {
		key = strings.TrimSuffix(key, fmt.Sprint("/key/", d.KeyRun))
	}
	hasRound := true
	if d.Rounds.Ended > 0 {
		key, hasRound = strings.CutSuffix(key, fmt.Sprint("/round/", d.Rounds.Ended+1))
	}
	id, step, _ := strings.Cut(key, "/")
	// A renamed step has another idempotency key, so skip the comparison of keys. The check for repeated effects
	// covers changed handlers (claim/C11).
	if strings.HasSuffix(step, renamed) {
		step = s.keys[c.name()]
	} else if _, known := s.keys[c.name()]; !known {
		s.keys[c.name()] = step
	}
	if id != d.ID || !hasRound || step != s.keys[c.name()] || strings.Contains(step, "/") {
		i.violate("W2", "%s calls %s for %s with the key %q", c.client, c.name(), c.For, c.key)
	}
	remains := c.step.callTimeout()
	// A call must start early enough to time out within the key window. But a middleware may have used up the timeout
	// before the request, so require no remaining time in that case.
	if i.h.plan.has(middleware) {
		remains = 0
	}
	if c.step.window > 0 && !i.jumped(time.Hour, false) && c.at.Sub(s.firstAt) > c.step.window-c.step.keyMargin(i.h.plan.typeOf(c.For).Form)-remains+2*second {
		i.violate("W2", "%s calls for %s %v after its first call may have been made", c.client, c.For, c.at.Sub(s.firstAt))
	}
}

// checkStepOrder checks that a step is called only when the claim has the results of all earlier steps. For a
// workflow, it checks that the claim names the called step as pending.
func (i *inspection) checkStepOrder(c *call, d *document) {
	if form := i.h.plan.typeOf(c.For).Form; form == workflows || form == conditionalLists {
		if i.exercise("C16"); len(d.Plan) != 1 || originalName(d.Plan[0].Name) != c.name() {
			i.violate("C16", "%s makes step %s of %s, and the claim has %v pending", c.client, c.name(), c.For, d.Plan)
		}
	}
	if c.Name != "" { // only workflow steps and compensations have a Name, and they have no fixed order to check
		return
	}
	for _, earlier := range i.h.plan.typeOf(c.For).Steps {
		if earlier.name == c.step.name {
			return
		}
		invariant := earlier.invariant()
		if i.exercise(invariant); !d.hasResult(earlier.name) {
			i.violate(invariant, "%s makes step %s of %s, and the claim has no result of step %s", c.client, c.name(), c.For, earlier.name)
		}
	}
}

// invariant returns the ID of the invariant for the step's calls: worker/W2 (only within the key window) or
// worker/W1 (at most once).
func (s vendorStep) invariant() string {
	if s.idempotent {
		return "W2"
	}
	return "W1"
}

// checkSchedule checks that no call precedes its task's runAt by the emulators' clock.
func (i *inspection) checkSchedule(c *call) {
	runAt := i.h.plan.Specs[c.For].RunAt
	if runAt == 0 {
		return
	}
	i.exercise("O7")
	at := c.at
	for _, j := range i.jumps {
		at = at.Add(max(j.by, 0))
	}
	if early := runAtTime(runAt).Sub(at); early > 0 {
		i.violate("O7", "%s is called %v before its runAt", c.For, early)
	}
}

// vendorResponded counts the downstream's responses to polls and lookups for the statistics. It checks nothing. If a
// worker wrongly repeats a call after such a response, other checks fail: worker/W1 (at most one call) and ONE (at most
// one effect).
func (i *inspection) vendorResponded(e *control.Event) {
	switch {
	case strings.Contains(e.Path, "/operations/"):
		i.exercise("W4")
	case strings.HasSuffix(e.Path, "/effects"):
		i.exercise("W5")
	}
}

// clockJumped checks that a worker cancels its call when its clock jumps past the end of its lease. It must do so
// within half of ownerMargin. The check is skipped if the clock also jumps back.
func (i *inspection) clockJumped(e *control.Event) {
	undoes := func(other control.Event) bool {
		return other.Kind == e.Kind && other.Key == e.Key && strings.HasPrefix(other.Reason, "-") && other.At.Sub(e.At).Abs() <= leaseTime+i.h.plan.serverClockError()
	}
	if d, _ := time.ParseDuration(e.Reason); d < leaseTime || slices.ContainsFunc(i.h.events, undoes) {
		return
	}
	for n := range i.h.calls {
		c := &i.h.calls[n]
		if c.client != e.Key || !c.at.Before(i.now.at) || !c.ended.After(i.now.at) {
			continue
		}
		i.exercise(c.step.invariant())
		if took := c.ended.Sub(i.now.at); took > ownerMargin(leaseTime)/2+2*second {
			i.violate(c.step.invariant(), "the call of %s for %s continues for %v after its lease expired by its clock", c.client, c.For, took)
		}
	}
}
