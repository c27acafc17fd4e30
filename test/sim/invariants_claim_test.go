package sim

import (
	"slices"
	"strings"
	"time"
)

// claimSeen is the state of one claim so far in the history.
type claimSeen struct {
	doc         *document
	at          time.Time // of the newest version
	changed     uint64    // the event of the newest version
	firstAt     time.Time // when firstCallAt last changed
	alive       time.Time // since when it has been leased, or waiting for its retry
	completed   bool
	failed      map[string]bool  // reasons
	fences      map[int64]string // of FAILED versions: the reason
	calls       map[int]int      // non-idempotent calls, by run
	digest      string
	acquisition *acquisition
	stopped     bool     // a cancel has returned
	authorised  bool     // the holder has neither written nor called since the cancel request
	mustRun     int      // the run of a safe replay
	calledIn    []int    // runs
	abandonedBy []string // clients that have abandoned a write since the newest version
}

func (i *inspection) claimOf(id string) *claimSeen {
	s, ok := i.claims[id]
	if !ok {
		s = &claimSeen{failed: map[string]bool{}, fences: map[int64]string{}, calls: map[int]int{}}
		i.claims[id] = s
	}
	return s
}

// checkClaim checks one version of a claim.
func (i *inspection) checkClaim(v version) {
	if v.doc == nil {
		i.violate("C2", "claim %s was deleted", v.id)
		return
	}
	s := i.claimOf(v.id)
	old, next := s.doc, v.doc
	by := i.wrote[next.ETag].Client
	i.reportedEffect(v.id, old, v.effects)
	i.reportedEffect(v.id, next, v.effects)
	s.authorised = false
	switch {
	case old == nil:
		if next.Fence != 1 {
			i.violate("C3", "claim %s begins with fence %d", v.id, next.Fence)
		}
		if next.Status == "IN_PROGRESS" {
			i.acquired(v.id, nil, next, by)
		}
	case old.Status == "COMPLETED" || old.Status == "CANCELLED":
		i.violate("C2", "claim %s was %s and is written again: %s", v.id, old.short(), next.short())
	case next.CancelRequested && !old.CancelRequested:
		i.cancelRequested(v.id, old, next, by)
	case next.Owner == old.Owner:
		i.ownWrite(v.id, old, next, by)
	default:
		i.overWrite(v.id, old, next, by)
	}
	if old != nil && next.Fingerprint != old.Fingerprint {
		i.violate("C7", "claim %s has another fingerprint", v.id)
	}
	if next.Starts > maxStarts {
		i.violate("C8", "claim %s has %d starts", v.id, next.Starts)
	}
	if old == nil || !old.FirstCallAt.Equal(next.FirstCallAt) {
		s.firstAt = i.now.at
	}
	if !s.active(i.now.at) {
		s.alive = i.now.at
	}
	switch next.Status {
	case "COMPLETED":
		s.completed = true
		if next.Result == nil {
			i.violate("C2", "claim %s is COMPLETED without a result", v.id)
		} else {
			s.digest = next.Result.Digest
		}
	case "FAILED":
		s.failed[next.Failure.Reason] = true
		s.fences[next.Fence] = next.Failure.Reason
		i.exercise("C10")
	}
	s.doc, s.at, s.changed, s.abandonedBy = next, i.now.at, i.now.seq, nil
}

// active reports whether a claim is leased or waiting for its retry. It assumes that the servers'
// clock has not jumped.
func (s *claimSeen) active(now time.Time) bool {
	switch {
	case s.doc == nil || s.doc.Status != "IN_PROGRESS":
		return false
	case s.doc.Released:
		return s.doc.NotBefore.After(now)
	}
	return now.Sub(s.at) < time.Duration(s.doc.Lease)*second
}

// The workers' settings, repeated so that the checks do not depend on the product.
const (
	maxStarts = 8
	leaseTime = time.Minute
	margin    = 10 * time.Second
	callTime  = 10 * time.Second
)

// The same on a 15 s lock. A call starts only while half of the usable lease remains.
const (
	shortLease  = 9 * time.Second
	shortMargin = 1500 * time.Millisecond
)

// latestCall returns how long after the last write of its claim a call may start.
func (p *plan) latestCall() time.Duration {
	if p.ShortLock {
		return (shortLease - shortMargin) / 2
	}
	return leaseTime - margin - callTime
}

// acquired checks a write that acquires a claim.
func (i *inspection) acquired(id string, old, next *document, by string) {
	i.exercise("C3")
	s := i.claimOf(id)
	until := i.now.at.Add(min(15*second, time.Duration(next.Lease)*second))
	s.acquisition = &acquisition{by: by, until: until, excused: slices.Contains(s.abandonedBy, by)}
	if pod(next.Owner) != by {
		i.violate("C4", "claim %s is acquired for %s by %s", id, next.Owner, by)
	}
	if skew := i.h.plan.Clocks[slotOf(by)].Skew; old != nil && skew.Abs() > leaseTime {
		i.exercise("C6")
	}
	if s.stopped || next.CancelRequested {
		i.violate("C12", "claim %s is acquired after its cancel", id)
	}
	starts := 1
	if old != nil && old.Status == "IN_PROGRESS" {
		starts = old.Starts + 1
		i.exercise("C8")
	}
	if next.Starts != starts {
		i.violate("C8", "claim %s is acquired with %d starts, want %d: before %s", id, next.Starts, starts, old.short())
	}
}

// ownWrite checks a version that the owner wrote.
func (i *inspection) ownWrite(id string, old, next *document, by string) {
	i.exercise("C4")
	i.used(id, by)
	if next.Fence != old.Fence || next.Run != old.Run {
		i.violate("C4", "the owner of claim %s changes fence or run: %s, was %s", id, next.short(), old.short())
	}
	if by != pod(old.Owner) {
		i.violate("C4", "%s writes claim %s, which is %s's", by, id, old.Owner)
	}
	if next.Released && next.Starts != old.Starts-1 {
		i.violate("C8", "%s releases claim %s without refunding its start: %s, was %s", by, id, next.short(), old.short())
	}
	if old.Status != "IN_PROGRESS" || old.Released {
		i.violate("C4", "%s writes claim %s after releasing or finishing it: %s, was %s", by, id, next.short(), old.short())
	}
}

// overWrite checks a version that changes the owner.
func (i *inspection) overWrite(id string, old, next *document, by string) {
	i.checkUsed(id, old)
	if next.Fence != old.Fence+1 {
		i.violate("C3", "claim %s passes from fence %d to %d", id, old.Fence, next.Fence)
	}
	if next.Released {
		i.exercise("C11") // left to a worker with another plan; ONE checks the effects
	}
	if next.Status == "IN_PROGRESS" && !next.Released {
		i.acquired(id, old, next, by)
	} else if pod(next.Owner) != by {
		i.violate("C4", "%s writes claim %s as %s", by, id, next.Owner)
	}
	switch {
	case old.Status == "IN_PROGRESS" && !old.Released:
		i.exercise("C1")
		if next.Stamp-old.Stamp <= old.Lease {
			i.violate("C1", "claim %s passes to %s while the lease of %s is valid: %d s of %d", id, next.Owner, old.Owner, next.Stamp-old.Stamp, old.Lease)
		}
		if next.Status == "IN_PROGRESS" && old.CallStarted && (!next.CallStarted || i.h.plan.Tasks[id] != lookedUpLetter) {
			i.violate("W1", "claim %s is acquired again although a non-idempotent call may have been made", id)
		}
	case old.Status == "IN_PROGRESS":
		if next.Status == "IN_PROGRESS" && next.Stamp+3 < old.NotBefore.Unix() && !i.jumped(10*time.Minute, false) && !i.jumped(10*time.Minute, true) {
			i.violate("W3", "claim %s is acquired at %d, before its notBefore %d", id, next.Stamp, old.NotBefore.Unix())
		}
	case old.Status == "FAILED" && next.Status == "IN_PROGRESS":
		i.exercise("E7")
		if next.Run <= old.Run {
			i.violate("C2", "claim %s is re-opened by run %d, failed in run %d", id, next.Run, old.Run)
		}
		e := i.runs[id]
		if old.CallStarted && old.Failure.Outcome == "unknown" && (e == nil || !e.doc.Asserted) {
			i.violate("E7", "claim %s of unknown outcome is re-opened without an assertion", id)
		}
	case old.Status == "FAILED" && next.Status == "FAILED" && next.Run <= old.Run:
		i.violate("C2", "claim %s fails twice in run %d", id, next.Run)
	}
}

// checkCall checks a call against the claim as it was at that moment.
func (i *inspection) checkCall(c *call) {
	s := i.claimOf(c.task)
	if s.doc == nil {
		i.violate("C5", "%s calls for %s without a claim", c.client, c.task)
		return
	}
	d := s.doc
	s.calledIn = append(s.calledIn, d.Run)
	i.exercise("C5")
	i.used(c.task, c.client)
	excused := i.jumped(2*leaseTime, true) // a jump of Cosmos DB's clock has shortened the lease: C6
	switch {
	case d.Status != "IN_PROGRESS" || d.Released || pod(d.Owner) != c.client:
		if !excused {
			i.violate("C5", "%s calls for %s, whose claim is %s", c.client, c.task, d.short())
		}
	case c.at.Sub(s.at) > i.h.plan.latestCall()+second/2:
		i.violate("C5", "%s calls for %s %v after its lease was last written: the call may outlive it", c.client, c.task, c.at.Sub(s.at))
	}
	if !excused {
		i.checkStepOrder(c, d)
		i.calledAfterCancel(c, s)
	}
	if strings.Contains(c.body, "forged") {
		i.violate("C7", "%s calls for %s with another payload", c.client, c.task)
	}
	if c.path == "/letters" {
		i.exercise("W1")
		if !d.CallStarted && !excused {
			i.violate("W1", "%s makes a non-idempotent call for %s, without callStarted in the claim: %s", c.client, c.task, d.short())
		}
		if c.key != "" {
			i.violate("W1", "%s makes a non-idempotent call for %s with the key %q", c.client, c.task, c.key)
		}
		if s.calls[d.Run]++; s.calls[d.Run] > 1 {
			i.violate("W1", "%s makes non-idempotent call %d of run %d for %s", c.client, s.calls[d.Run], d.Run, c.task)
		}
		return
	}
	i.exercise("W2")
	if task, _, _ := strings.Cut(c.key, "/"); task != c.task || strings.Count(c.key, "/") > 1 {
		i.violate("W2", "%s calls for %s with the key %q", c.client, c.task, c.key)
	}
	if i.h.plan.Tasks[c.task] == "customer.brief" && !i.jumped(time.Hour, false) && c.at.Sub(s.firstAt) > 17*time.Minute-15*time.Minute-callTime+2*second {
		i.violate("W2", "%s calls for %s %v after its first call may have been made", c.client, c.task, c.at.Sub(s.firstAt))
	}
}
