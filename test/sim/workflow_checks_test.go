package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// The checks of workflows.
const (
	checkTrail    = "TRAIL"    // each rerun of a workflow function sees the same step outcomes, which match what happened
	checkRejected = "REJECTED" // RunStep returns an error only if the step is finally rejected and surely not applied
	checkUndo     = "UNDO"     // compensations undo what was applied, in reverse, and no step follows them
	checkEffect   = "EFFECT"   // the effect that a finished run reports agrees with what the downstream applied
	checkTimer    = "TIMER"    // no sleep or timeout ends early
	checkSignal   = "SIGNAL"   // an accepted signal is stored once, and consumed at most once
	checkOldest   = "OLDEST"   // a wait consumes the oldest unconsumed signal among those that it waits for
	checkWins     = "WINS"     // a wait does not time out if its signal was accepted well before the timeout
)

// workflowRecord is what the downstream and Cosmos DB have recorded about one workflow.
type workflowRecord struct {
	*simulation
	id       string
	program  []instruction
	ledger   []ledgerEntry
	requests []arrival
	claims   []claimVersion // every stored version of the workflow's claim
	signals  []sentSignal
	trail    trail // the outcomes of earlier instructions, as sent in the last downstream request
}

// claimVersion is one version of a claim.
type claimVersion struct {
	commit
	*document
}

func (s *simulation) workflowRecord(t *taskSpec) *workflowRecord {
	return &workflowRecord{
		simulation: s, id: t.ID, program: t.Program, ledger: s.vendor.entries(t.ID), requests: s.vendor.requests(t.ID), claims: s.claimsOf(t.ID),
		signals: stateOf[signalSender](s).all(),
	}
}

func (r *workflowRecord) check() {
	r.checkRequests()
	if n := len(r.requests); n > 0 {
		rev := r.requests[n-1].Rev
		r.requests = slices.DeleteFunc(r.requests, func(a arrival) bool { return a.Rev != rev })
	}
	r.checkWaits()
	r.checkEffects()
	r.checkEnd()
	r.checkSignals()
}

// claimsOf returns every version of a task's claim.
func (s *simulation) claimsOf(task string) (claims []claimVersion) {
	id := s.claimID(task)
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if v.container == "claims" && v.id == id && v.doc != nil {
				claims = append(claims, claimVersion{c, v.doc})
			}
		}
	}
	return claims
}

// applied reports whether the effect of step s in instruction n was visible in the downstream by the given time.
func (r *workflowRecord) applied(s vendorStep, n int, by time.Time) bool {
	return slices.ContainsFunc(r.ledger, func(e ledgerEntry) bool { return e.step == s.name && e.item == n && !e.visible.After(by) })
}

func (r *workflowRecord) everApplied(s vendorStep, n int) bool {
	return r.applied(s, n, r.start.Add(r.h.lasted))
}

// checkRequests checks the workflow's downstream requests, each of which lists the outcomes of all earlier
// instructions. That list must agree with what the downstream has applied, and with the lists in earlier requests.
func (r *workflowRecord) checkRequests() {
	undoing := false
	for k, request := range r.requests {
		if k > 0 && request.Rev != r.requests[k-1].Rev { // a repaired task starts again
			r.trail = nil
		}
		seen, undoes := trail(strings.Fields(request.After)), request.step == stepName(r.program[request.Item].Undo, request.Item)
		what := fmt.Sprintf("%s calls %s after %v", r.id, request.step, seen)
		for n, outcome := range seen {
			i := r.program[n]
			// A step that is guarded by Patched may be skipped now and still be applied later: a replay can run it if
			// the step after it was not applied. open is true if that may still happen after this request.
			open := i.Patch && !undoes && k < len(r.requests)-1
			r.expect(checkTrail, i.Patch || n >= len(r.trail) || outcome == r.trail[n], "%s, but an earlier run saw %v", what, r.trail)
			switch {
			case i.Op != opCall:
			case outcome == sawApplied:
				r.expect(checkTrail, r.applied(i.Step, n, request.at), "%s, but step %d was not applied", what, n)
			case outcome == sawRejected:
				r.checkRejection(n, request.Rev)
			case request.Rev < r.report(r.id).repairs:
			case outcome != sawSkipped || !open:
				r.expect(checkTrail, outcome == sawSkipped && !r.everApplied(i.Step, n), "%s, which is wrong about step %d", what, n)
			}
		}
		if r.trail = seen; undoes {
			undoing = true
			r.checkCompensation(request, what)
		} else {
			r.expect(checkUndo, !undoing, "%s, and after a compensation", what)
		}
	}
}

// checkRejection checks a step for which RunStep returned an error. The downstream must have rejected the step
// permanently, and no call of it may have been applied or have an unknown outcome.
func (r *workflowRecord) checkRejection(n, rev int) {
	s := r.program[n].Step
	var responses []behaviour
	for _, request := range r.requests {
		if request.step == stepName(s, n) && request.Rev == rev {
			if request.did == rulesOut { // it settles the earlier calls (worker/W16)
				responses = nil
			}
			responses = append(responses, request.did)
		}
	}
	final := slices.Contains(responses, forbids) || slices.Contains(responses, rulesOut) || slices.Contains(responses, storesDecline)
	final = final || slices.Contains(responses, conflicts) && len(responses) > 1
	doubted := (slices.Contains(responses, breaksBefore) || slices.Contains(responses, failsBefore)) && !r.operator.asserted[effectID(r.id, s.name, n)]
	r.expect(checkRejected, final && !doubted && (!r.everApplied(s, n) || rev < r.report(r.id).repairs), "%s sees step %d rejected after %q", r.id, n, responses)
}

// checkCompensation checks the request of a compensation. The workflow function must have failed, the step to undo
// must have been applied in the current round, and the compensations of later steps must already have run.
func (r *workflowRecord) checkCompensation(request arrival, what string) {
	last := len(r.trail) - 1
	r.expect(checkUndo, !r.program[last].Optional && slices.Contains([]string{sawRejected, sawTimeout, sawFailure}, r.trail[last]), "%s, which is no failure", what)
	r.expect(checkUndo, r.applied(r.program[request.Item].Step, request.Item, request.at), "%s, but its step was not applied", what)
	r.expect(checkUndo, request.Item >= roundStart(r.program, last), "%s, but its step is in an earlier round", what)
	for n, i := range r.program {
		if n > request.Item && r.everApplied(i.Step, n) {
			r.expect(checkUndo, n < last && (i.Undo.name == "" || r.applied(i.Undo, n, request.at)), "%s, but the later step %d is not undone", what, n)
		}
	}
}

// clockMargin is the tolerance for comparing times, because Cosmos DB's timestamps have only whole seconds.
const clockMargin = 2 * second

// checkWaits checks that no sleep or timeout of the workflow ended early, and checks each wait for a signal.
func (r *workflowRecord) checkWaits() {
	earliest := r.start
	for n, outcome := range r.trail {
		i := r.program[n]
		if at := slices.IndexFunc(r.requests, func(a arrival) bool { return a.step == stepName(i.Step, n) }); at >= 0 {
			earliest = message.Latest(earliest, r.requests[at].at)
		}
		if outcome == sawSlept || outcome == sawTimeout {
			earliest = earliest.Add(i.Wait)
			next := r.requests[slices.IndexFunc(r.requests, func(a arrival) bool { return len(strings.Fields(a.After)) > n })]
			r.expect(checkTimer, next.at.After(earliest.Add(-clockMargin-r.plan.serverClockError())), "%s calls %s %v before wait %d can have ended", r.id, next.step, earliest.Sub(next.at), n)
		}
		if i.Op == opAwait && outcome != sawSkipped {
			r.checkAwait(n, earliest)
		}
	}
}

func (r *workflowRecord) checkAwait(n int, timeout time.Time) {
	outcome, sent := r.trail[n], false
	taken := slices.IndexFunc(r.signals, func(s sentSignal) bool { return s.Value == outcome })
	for _, s := range r.signals {
		if s.Task != r.id || !r.program[n].awaits(s.Name) || s.Malformed || slices.Contains(r.trail[:n], s.Value) {
			continue
		}
		sent = sent || s.Value == outcome
		if taken >= 0 && !s.accepted.IsZero() && !s.superseded {
			r.expect(checkOldest, !s.accepted.Before(r.signals[taken].first), "wait %d of %s takes %s, but %s was accepted before that was sent", n, r.id, outcome, s.Value)
		}
		if due, ok := r.due(s); ok && outcome == sawTimeout && !s.superseded {
			r.expect(checkWins, due.After(timeout.Add(-clockMargin-r.plan.serverClockError())), "wait %d of %s times out at least %v after %s", n, r.id, timeout.Sub(due), s.Value)
		}
	}
	r.expect(checkSignal, sent || outcome == sawTimeout, "wait %d of %s returns %q, which was not sent or is consumed: %v", n, r.id, outcome, r.trail)
}

func (c claimVersion) copiesOf(s sentSignal) (n int) {
	for _, stored := range c.Signals {
		if strings.Trim(stored.Value, `[]"`) == s.Value {
			n++
		}
	}
	return n
}

// due returns the time from which the checks expect a signal to be in its claim. Normally that is when the signal was
// accepted. If the plan has Azure faults, it is no sooner than their end plus time for the outbox relay. The result is
// never later than the time at which the signal was actually stored.
func (r *workflowRecord) due(s sentSignal) (at time.Time, accepted bool) {
	if at = s.accepted; r.plan.causes(azureFails) {
		at = message.Latest(at, r.start.Add(faultPhase+r.pace.relayAge+4*r.pace.relayPeriod))
	}
	if i := slices.IndexFunc(r.claims, func(c claimVersion) bool { return c.copiesOf(s) > 0 }); i >= 0 && r.claims[i].at.Before(at) {
		at = r.claims[i].at
	}
	return at, !s.accepted.IsZero()
}

// checkSignals checks, in the claim's last version, that each accepted signal was stored once.
func (r *workflowRecord) checkSignals() {
	closed := slices.IndexFunc(r.claims, func(c claimVersion) bool {
		return c.Status == "COMPLETED" || c.Status == "CANCELLED" || c.CancelRequested
	})
	for _, s := range r.signals {
		if s.Task != r.id || len(r.claims) == 0 {
			continue
		}
		due, accepted := r.due(s)
		copies := r.claims[len(r.claims)-1].copiesOf(s)
		if r.receivedEarlier(r.claims, s) && (copies == 0 || !s.Malformed) {
			copies++
		}
		required := accepted && !s.superseded && (closed < 0 || due.Before(r.claims[closed].at))
		r.expect(checkSignal, copies == 1 || copies == 0 && !required, "the claim and the earlier rounds of %s have %s %d times", r.id, s.Value, copies)
	}
}

// checkEffects compares the reported effect with what the downstream applied. It checks every FAILED or CANCELLED
// version of the claim, and the operator's last report.
func (r *workflowRecord) checkEffects() {
	compensated := false
	for _, c := range r.claims {
		if c.Status == "FAILED" || c.Status == "CANCELLED" {
			r.expect(checkEffect, !compensated || c.effect == "compensated", "at event %d, %s has the effect %q after it was compensated", c.seq, r.id, c.effect)
			compensated = c.effect == "compensated"
			r.checkEffect(fmt.Sprint("at event ", c.seq, ", the claim"), c.effect, c, slices.DeleteFunc(slices.Clone(r.ledger), func(e ledgerEntry) bool { return e.seq >= c.seq }))
		}
	}
	if report := r.report(r.id); len(r.claims) > 0 && (report.status == "FAILED" || report.status == "CANCELLED") {
		r.checkEffect("the last report", report.effect, r.claims[len(r.claims)-1], r.ledger)
	}
}

func (r *workflowRecord) checkEffect(where, effect string, c claimVersion, ledger []ledgerEntry) {
	var names []string
	remaining, recorded := 0, true
	for _, e := range ledger {
		name := fmt.Sprint(e.step, ":", e.item)
		names, remaining = append(names, name), remaining+1
		if e.step == r.program[e.item].Undo.name {
			remaining -= 2
		}
		recorded = recorded && c.finished(name)
	}
	holds := map[string]bool{
		"none":        len(ledger) == 0,
		"compensated": len(ledger) > 0 && remaining == 0,
		"partial":     len(ledger) > 0 && recorded, // allowed even if all is undone, because more compensations may follow
		// A cancelled workflow reports "applied" if its last call finished after the cancel.
		"applied": r.everApplied(r.program[len(r.program)-1].Step, len(r.program)-1),
		"unknown": true,
	}
	r.expect(checkEffect, holds[effect], "%s of %s has the effect %q, and the ledger has %v", where, r.id, effect, names)
}

func (c claimVersion) finished(step string) bool {
	for _, e := range c.Workflow.Entries {
		if originalName(e.Name) == step && e.Rejection == nil {
			return true
		}
	}
	return c.appliedEarlier(step)
}

// checkEnd requires that a workflow has completed, or has failed and undone what it can.
func (r *workflowRecord) checkEnd() {
	report, last := r.report(r.id), len(r.program)-1
	// cancelledWith is not enough: a bulk cancel may reach tasks that the simulation has not recorded as cancelled.
	if r.cancelledWith(r.id) || report.status == "CANCELLED" || !r.ended(report) {
		return
	}
	completed, want := report.status == "COMPLETED", "none"
	lastRound := len(r.earlierTrail(r.id, report.run))
	r.expect(checkEnds, completed == r.everApplied(r.program[last].Step, last), "%s is %s after %v", r.id, report.status, r.trail)
	for n, i := range r.program {
		switch {
		case !r.everApplied(i.Step, n):
		case i.Undo.name == "", n < lastRound:
			want = "partial"
		default:
			r.expect(checkUndo, r.everApplied(i.Undo, n) != completed, "%s is %s, and step %d is undone: %t", r.id, report.status, n, completed)
			want = strings.Replace(want, "none", "compensated", 1)
		}
	}
	if report.undidBlank() {
		want = "partial"
	}
	r.expect(checkEffect, completed || report.effect == want, "%s ends with the effect %s, want %s", r.id, report.effect, want)
}
