package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// checkConsumed checks that a wait consumes the oldest signal that was accepted before the wait ended. A signal
// that is never consumed must leave a warning.
const checkConsumed = "CONSUMED"

func init() {
	register(feature{
		name: "promise-consumed", requires: []string{signalling}, checks: []string{checkConsumed},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				accepted := slices.DeleteFunc(stateOf[signalSender](s).all(), func(sent sentSignal) bool {
					return sent.Task != t.ID || sent.accepted.IsZero()
				})
				if len(accepted) > 0 {
					s.checkConsumed(t.ID, accepted)
				}
			}
		},
	})
}

func (s *simulation) checkConsumed(task string, waiting []sentSignal) {
	r, versions := s.report(task), s.claimsOf(task)
	s.checkIgnoredEarlier(r, versions)
	waiting = slices.DeleteFunc(waiting, func(sent sentSignal) bool {
		// A signal from before a repair is withheld from the workflow, and Continue then removes it.
		removed := sent.superseded && len(versions) > 0 && versions[len(versions)-1].earlier != nil
		return removed || s.receivedEarlier(versions, sent) || s.cancelledUnderNewType(sent)
	})
	for n, e := range r.journal {
		// If e is a wait, it must not have skipped a matching signal that was accepted before this time.
		var before time.Time
		switch consumed := slices.IndexFunc(waiting, func(sent sentSignal) bool { return strconv.Quote(sent.Value) == string(e.Value) }); {
		case e.Outcome == "received" && consumed >= 0:
			before = waiting[consumed].first
			waiting = slices.Delete(waiting, consumed, consumed+1)
		case e.Outcome == "timed out" && !s.clockJumped():
			before = waitEnd(versions, n).Add(-clockMargin)
		}
		for _, sent := range waiting {
			if waitReads(s.plan.Specs[task].Program, e.Name, sent.Name) && !before.IsZero() && !sent.superseded && !sent.Malformed {
				s.expect(checkConsumed, !sent.accepted.Before(before), "entry %d of %s (%s %s) passes over %s, which was accepted %v earlier", n, task, e.Outcome, e.Value, sent.Value, before.Sub(sent.accepted))
			}
		}
	}
	for _, sent := range waiting {
		warned := slices.ContainsFunc(r.warnings, func(w string) bool {
			return strings.Contains(w, "signal "+strconv.Quote(sent.Name)) && strings.Contains(w, "not consumed")
		})
		s.expect(checkConsumed, warned || r.status == "RUNNING", "%s is %s without a warning about signal %s, which was never consumed", task, r.status, sent.Name)
	}
}

// checkIgnoredEarlier checks that a finished workflow still warns about a signal that an earlier round has ignored.
// Signals from before a repair are exempt, because a repair clears the warnings.
func (s *simulation) checkIgnoredEarlier(r taskReport, versions []claimVersion) {
	ignored := slices.ContainsFunc(versions, func(v claimVersion) bool {
		last := versions[len(versions)-1]
		return v.Fingerprint == last.Fingerprint && v.Run == last.Run && v.Rounds.Ended < last.Rounds.Ended &&
			slices.ContainsFunc(v.Workflow.Entries, func(e journalEntry) bool { return !isNotIgnored(e) })
	})
	warned := slices.ContainsFunc(r.warnings, func(w string) bool { return strings.Contains(w, "not consumed in round") })
	s.expect(checkConsumed, warned || !ignored || r.status == "RUNNING", "%s is %s without a warning about the signal that an earlier round has ignored", r.id, r.status)
}

// waitEnd returns when a wait timed out. n is the wait's position in the journal of the claim's last version.
func waitEnd(versions []claimVersion, n int) time.Time {
	entry := versions[len(versions)-1].Workflow.Entries[n]
	end := time.Unix(entry.At, 0)
	for _, v := range slices.Backward(versions) {
		if v.Rounds.Ended < versions[len(versions)-1].Rounds.Ended {
			break
		}
		if w := v.Workflow; len(w.Entries) <= n {
			if w.Wait.Name == entry.Name && !slices.ContainsFunc(versions[len(versions)-1].Workflow.Entries[len(w.Entries):n], isNotIgnored) && w.Wait.Until.Before(end) {
				end = w.Wait.Until
			}
			break
		}
	}
	return end
}

func isNotIgnored(e journalEntry) bool { return e.Kind != "ignored" }

// clockJumped reports whether the emulators' clock has jumped, so that its times and the test's differ.
func (s *simulation) clockJumped() bool {
	return slices.ContainsFunc(s.plan.Steps, func(st step) bool { return st.Kind == jumpsAhead || st.Kind == jumpsBack })
}
