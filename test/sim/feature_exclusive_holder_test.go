package sim

import (
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// This file adds holders that continue, expire or are erased late to the feature "accounts".

const expiresHolder = "an expired task gives up its key"

func (c *choice) varyHolder(change *accountChange) {
	review := change.Type == reviewType
	if change.Continues = review && c.oneIn(2); change.Continues && change.Mishap == changeIsRejected {
		change.Step = stepReserve // so that it fails without an effect
	}
	if change.Remedy == erasesChange && c.oneIn(2) {
		change.Patience += cancelDelay
	}
	if !c.oneIn(4) {
		return
	}
	change.TimeToLive = c.time(2*second, 9*second)
	if review && !c.oneIn(3) { // it expires during a read that fails
		change.Step, change.Mishap, change.Calls, change.Takes = stepRead, bookingIsLost, 1, change.TimeToLive
	}
}

// readAccount returns the number of a review's read, which may come from its first round.
func (code tellerCode) readAccount(wf *oneeffect.Workflow[changePayload]) (int, error) {
	next := wf.Payload
	if next.Read > 0 {
		return next.Read, nil
	}
	read, err := oneeffect.RunStep(wf, stepRead, oneeffect.ReadOnly(), code.call(stepRead, 0))
	if err != nil || !code.change(next.Name).Continues {
		return read, err
	}
	next.Read = read
	return 0, wf.Continue(next)
}

// expiredChanges has, by claim id, how many commits preceded the operator's first sight of a worker's dead letter for an expiry.
type expiredChanges struct{ commits map[string]int }

func (s *simulation) noteExpiry(l deadletter.Message) {
	e := stateOf[expiredChanges](s)
	if e.commits == nil {
		e.commits = map[string]int{}
	}
	if l.Reason == message.MessageExpired && e.commits[l.ClaimID] == 0 {
		e.commits[l.ClaimID] = s.h.commitCount()
	}
}

// checkExpiredHolder checks that a task without a step gives up its key before its dead letter, and that no other does (exclusive/X9).
func (s *simulation) checkExpiredHolder(id string, versions []changeClaim) {
	begun := func(v changeClaim) bool { return len(v.Workflow.Entries) > 0 || v.Rounds.Ended > 0 }
	seenAt, freed, started := stateOf[expiredChanges](s).commits[id], false, false
	var last changeClaim
	for n, v := range versions {
		if v.commits < seenAt {
			last, freed, started = v, freed || v.Exclusive.Key == "", started || begun(v)
		}
		if n > 0 && v.Status == "IN_PROGRESS" && v.Exclusive.Key == "" && versions[n-1].Exclusive.Key != "" {
			s.count(expiresHolder)
			s.expect(checkApart, !versions[n-1].held() && versions[n-1].effect == "none" && len(v.Workflow.Entries) == 0, "%s loses its key although it has started", id)
		}
	}
	idle := last.document != nil && last.Status == "IN_PROGRESS" && !last.held() && last.effect == "none"
	s.expect(checkFreed, !idle || started || freed, "%s keeps its key, although its message has expired and it has done nothing", id)
}

// checkErasedHolder checks that the erase of a task that failed before the replay delay leaves its key free (exclusive/X10).
func (s *simulation) checkErasedHolder(versions []changeClaim) {
	n := slices.IndexFunc(versions, func(v changeClaim) bool { return v.Status == "CANCELLED" })
	erased := versions[len(versions)-1]
	if n < 1 || erased.Erasure == nil || !erased.mayStillAct() {
		return
	}
	failed := versions[n-1]
	old := failed.Status == "FAILED" && !failed.CancelRequested && failed.Children.Open == 0 && versions[n].at.Sub(failed.at) > cancelDelay+time.Minute/4
	s.expect(checkFreed, !old || erased.Exclusive.Key == "", "the erase of %s blocks its key, although its last call is older than the replay delay", erased.ID)
}
