package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// claimSeen is the state of one claim so far in the simulation.
type claimSeen struct {
	doc         *document
	swept       *document // the newest version, if a sweep has written it; see inspection.checkSwept
	at          time.Time // when the newest version was written
	leased      time.Time // when the lease was last extended; storing a signal, for example, does not extend it
	stamp       int64     // the _ts of the write that last extended the lease
	changed     uint64    // the position of the newest version in the event log
	firstAt     time.Time // when firstCallAt last changed
	alive       time.Time // since when the claim has been leased or waiting for a retry
	completed   bool
	failed      map[string]bool    // every reason for which the claim has failed
	fences      map[int64][]string // failure reasons, by fence; a resolve may add a second reason
	calls       map[string]int     // non-idempotent calls, by run and step
	keys        map[string]string  // by step name: the step's part of the idempotency key
	resting     uint64             // the last position in the event log at which the workflow was waiting or failed
	digest      string
	acquisition *acquisition
	stopped     bool     // a request to cancel the task has succeeded
	authorised  bool     // the holder has not written since the cancel request, so it may still make one call
	lastCall    string   // the step that was called after the cancel request
	mustRun     int      // the run that a safe replay has started, which must make progress
	acquiredIn  int      // the newest run in which the claim was acquired
	calledIn    []int    // the runs in which a call was made
	abandonedBy []string // clients that have given up on a write to the claim since it last changed
}

func (i *inspection) claimOf(id string) *claimSeen {
	s, ok := i.claims[id]
	if !ok {
		s = &claimSeen{failed: map[string]bool{}, fences: map[int64][]string{}, calls: map[string]int{}, keys: map[string]string{}}
		i.claims[id] = s
	}
	return s
}

// claimOfTask returns the state of a task's claim, whose id may differ from the task's.
func (i *inspection) claimOfTask(task string) *claimSeen {
	return i.claimOf(cmp.Or(i.claimIDs[task], task))
}

// checkClaim checks a write of a claim against the claim's previous version.
func (i *inspection) checkClaim(v version) {
	i.claimOf(v.id).swept = nil
	if v.doc == nil {
		seen := i.claimOf(v.id)
		// Only a placeholder claim may be deleted, after its signals were copied to the task's claim.
		if !seen.doc.awaitsMessage() {
			i.violate("C2", "claim %s was deleted", v.id)
		}
		seen.doc = nil
		return
	}
	s := i.claimOf(v.id)
	old, next := s.doc, v.doc
	by := i.wrote[next.ETag].Client
	// Setting -type-from changes claim ids. If a killed worker's create request arrives after that change, it adds a
	// second claim for the task, under the former id. Ignore such a leftover claim until a process writes to it. In
	// production, "taskctl workers wait" prevents this case, but the simulation omits that command.
	// A cancel by key writes every claim of the key, so it does not show that a claim is in use.
	known := cmp.Or(i.claimIDs[next.task()], v.id)
	if leftover := known != v.id && (old == nil && i.gone(pod(next.Owner)) || next.Status == "CANCELLED"); !leftover && !next.awaitsMessage() {
		i.claimIDs[next.task()] = v.id
		i.reportedEffect(old)
		i.reportedEffect(next)
	}
	cancelsItself := old != nil && next.Parent != nil && next.Status == "CANCELLED" && by == pod(old.Owner) // claim/C37
	requested := old != nil && next.CancelRequested && !old.CancelRequested && !cancelsItself
	annotated := old != nil && next.Owner == old.Owner &&
		(!runsTasks(by) || old.Owner == "" || next.signalCount() > old.signalCount() || requested || old.awaitsKey() || next.freesKeyOf(old) || next.endsDiscardOf(old))
	if !annotated {
		s.authorised = false
	}
	if old.rests() || next.rests() {
		s.resting = i.now.seq
	}
	if next.queued() && !old.queued() {
		i.queuedByStart(v.id, old, next, by)
	}
	switch {
	case old == nil && next.Parent != nil && next.Status == "CANCELLED": // a successor of a child that an operator has just cancelled
	case old != nil && old.Erasure == nil && next.Erasure != nil:
		i.erased(v.id, old, next, by)
	case old.isReplaceable():
		if !old.endsRejectionAs(next) {
			i.violate("C2", "the rejected child %s was %s, and gets neither only a successor nor only a cancel: %s", v.id, old.short(), next.short())
		}
	case old == nil && next.Parent != nil:
		if next.Fence != 1 || next.held() {
			i.violate("C3", "the claim %s of a child begins as %s", v.id, next.short())
		}
	case old == nil && next.Owner == "": // the claim was created for a signal, a start, or a task without a handler
		if next.Fence != 0 || next.held() {
			i.violate("C3", "claim %s begins without an owner: %s", v.id, next.short())
		}
	case old == nil:
		if next.Fence != 1 {
			i.violate("C3", "claim %s begins with fence %d", v.id, next.Fence)
		}
		if next.Status == "IN_PROGRESS" {
			i.acquired(v.id, nil, next, by)
		}
	case old.Status == "COMPLETED" || old.Status == "CANCELLED":
		i.violate("C2", "claim %s was %s and is written again: %s", v.id, old.short(), next.short())
	case requested:
		i.cancelRequested(v.id, old, next, by)
	case annotated:
		i.annotation(v.id, old, next, by)
	case next.Owner == old.Owner:
		i.ownWrite(v.id, old, next, by)
	default:
		i.overWrite(v.id, old, next, by)
	}
	if old != nil && next.Fingerprint != old.Fingerprint && !old.awaitsMessage() {
		i.payloadReplaced(v.id, old, next)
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
		s.fences[next.Fence] = append(s.fences[next.Fence], next.Failure.Reason)
		// If the reconciler failed the claim, it also fails the execution, without a TaskFailed event. Record the event
		// as seen, so that no check expects it.
		if isOrchestrator(pod(next.Owner)) {
			i.events.failures[fmt.Sprint(v.id, "/failed/", next.Fence)] = true
		}
		i.exercise("C10")
	}
	if !annotated {
		s.leased, s.stamp = i.now.at, next.Stamp
	}
	s.doc, s.at, s.changed, s.abandonedBy = next, i.now.at, i.now.seq, nil
}

// active reports whether a claim is leased or waiting for its retry. It assumes that the emulators' clock has not
// jumped.
func (s *claimSeen) active(now time.Time) bool {
	switch {
	case s.doc == nil || s.doc.Status != "IN_PROGRESS":
		return false
	case s.doc.Released:
		return s.doc.NotBefore.After(now)
	}
	return now.Sub(s.leased) < time.Duration(s.doc.Lease)*second
}

// The workers' settings, repeated so that the checks do not depend on the product.
const (
	maxStarts = 8
	leaseTime = time.Minute
)

// runsTasks reports whether a process may hold claims.
func runsTasks(client string) bool {
	return isWorker(client) || slices.Contains([]string{approver, planner, teller, clerk, scribe, renter, receptionist, lister}, roleOf(client))
}

// signalCount returns how many signals the claim has ever stored. If a write increases this count, the checks know that
// it stored a signal. They cannot tell from the writer's name, because workers also store signals (Worker.Signal).
func (d *document) signalCount() int { return d.Rounds.Removed + len(d.Signals) }

// rests reports whether the claim belongs to a workflow that is waiting or has failed.
func (d *document) rests() bool {
	return d != nil && d.Workflow.Carrier != "" && (d.Released || d.Status == "FAILED")
}

// awaitsKey reports whether the claim is released because another task has its exclusive key.
func (d *document) awaitsKey() bool {
	return d.Status == "IN_PROGRESS" && d.Released && d.Waiting.Reason == "exclusive"
}

// freesKeyOf reports whether the write has cleared the exclusive key of a released claim (exclusive/X9).
func (d *document) freesKeyOf(old *document) bool {
	return old.Released && d.Released && old.Exclusive.Key != "" && d.Exclusive.Key == ""
}

// queued reports whether a start has written the claim, and no worker has held it yet.
func (d *document) queued() bool {
	return d != nil && d.Parent == nil && d.Status == "IN_PROGRESS" && d.Waiting.Reason == "queued"
}

// queuedByStart checks the write with which a start records that it has sent the task's message. Each needs a send of its own.
// An ordered worker makes the same write before it postpones an original (exclusive/O4).
func (i *inspection) queuedByStart(id string, old, next *document, by string) {
	i.exercise("C42")
	if i.events.starts[by]--; i.events.starts[by] < 0 && (roleOf(by) != lister || next.Exclusive.Key == "") {
		i.violate("C42", "%s queues claim %s without having sent its message", by, id)
	}
	if old != nil && (!old.awaitsMessage() || !slices.Equal(old.Signals, next.Signals)) {
		i.violate("C42", "%s queues claim %s with %d signals, which was %s with %d", by, id, len(next.Signals), old.short(), len(old.Signals))
	}
	if next.Fence != 0 || next.Owner != "" || next.held() || next.Fingerprint == "" {
		i.violate("C42", "%s queues claim %s as %s with the fingerprint %q", by, id, next.short(), next.Fingerprint)
	}
}

// annotation checks a claim write that only adds a signal, records a discard, refreshes a wait for a key or extends the
// retention. Such a write must not change the claim's holder or progress.
func (i *inspection) annotation(id string, old, next *document, by string) {
	if old.Status == "FAILED" && next.Status == "FAILED" && next.Run == old.Run && next.Fence == old.Fence {
		// This is a resolve, which may add the failed step's result. inspection.reportedEffect checks that the claim
		// still reports the right effect (claim/C13).
		return
	}
	if next.short() != old.short() || len(next.Steps) != len(old.Steps) || len(next.Workflow.Entries) != len(old.Workflow.Entries) {
		i.violate("C4", "%s writes claim %s, which is %s's: %s, was %s", by, id, old.Owner, next.short(), old.short())
	}
}

// erased checks the write with which an operator removes the data of a finished task (claim/C35).
func (i *inspection) erased(id string, old, next *document, by string) {
	finished := old.Status == "COMPLETED" || old.Status == "CANCELLED"
	if by != "test" || !finished || next.Status != old.Status || next.Run != old.Run || next.Fence != old.Fence || next.effect != old.effect {
		i.violate("C2", "%s erases claim %s: %s with the effect %s, was %s with %s", by, id, next.short(), next.effect, old.short(), old.effect)
	}
}

// payloadReplaced checks a write that changes the hash of a claim's payload. Only a repair may do that, and only
// before any effect.
func (i *inspection) payloadReplaced(id string, old, next *document) {
	if len(next.Repairs) == 0 || next.Repairs[len(next.Repairs)-1].Run != next.Run {
		i.violate("C7", "claim %s has another fingerprint", id)
		return
	}
	i.exercise("C20")
	if effects := i.effectsSoFar(next.task()); next.Run <= old.Run || len(effects) > 0 {
		i.violate("C20", "claim %s is repaired with the effects %v: %s, was %s", id, effects, next.short(), old.short())
	}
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
	if next.Fence == 1 {
		i.startedDuringPause(next, by)
	}
	s.acquiredIn = next.Run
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

// ownWrite checks a write by the claim's current owner.
func (i *inspection) ownWrite(id string, old, next *document, by string) {
	i.exercise("C4")
	i.used(id, by)
	if next.Fence != old.Fence || next.Run != old.Run {
		i.violate("C4", "the owner of claim %s changes fence or run: %s, was %s", id, next.short(), old.short())
	}
	if by != pod(old.Owner) {
		i.violate("C4", "%s writes claim %s, which is %s's", by, id, old.Owner)
	}
	// Starts counts the attempts that may have been interrupted, so a release must decrement it. The exception is a
	// workflow that has made progress, which resets Starts to 0.
	progressed := next.Starts == 0 && (len(next.Workflow.Entries) > 0 || next.Workflow.Wait.Kind != "" || next.Rounds.Ended > 0)
	if next.Released && next.Starts != old.Starts-1 && !progressed {
		i.violate("C8", "%s releases claim %s without refunding its start: %s, was %s", by, id, next.short(), old.short())
	}
	if old.Status != "IN_PROGRESS" || old.Released {
		i.violate("C4", "%s writes claim %s after releasing or finishing it: %s, was %s", by, id, next.short(), old.short())
	}
}

// overWrite checks a write that gives the claim a new owner, such as a takeover.
func (i *inspection) overWrite(id string, old, next *document, by string) {
	i.checkUsed(id, old)
	if next.Fence != old.Fence+1 {
		i.violate("C3", "claim %s passes from fence %d to %d", id, old.Fence, next.Fence)
	}
	if next.Released {
		// The writer's handler differs from the one that started the task, so it has released the claim for a worker
		// whose handler matches. This case is only counted. If it led to a repeated effect, another check would
		// report that.
		i.exercise("C11")
	}
	if next.Status == "IN_PROGRESS" && !next.Released {
		i.acquired(id, old, next, by)
	} else if pod(next.Owner) != by && (by != "test" || pod(next.Owner) != "operator") {
		i.violate("C4", "%s writes claim %s as %s", by, id, next.Owner)
	}
	switch {
	case old.Status == "IN_PROGRESS" && !old.Released:
		i.exercise("C1")
		if age := next.Stamp - i.claimOf(id).stamp; age <= old.Lease {
			i.violate("C1", "claim %s passes to %s while the lease of %s is valid: %d s of %d", id, next.Owner, old.Owner, age, old.Lease)
		}
		if next.Status == "IN_PROGRESS" && old.CallStarted && (!next.CallStarted || !slices.ContainsFunc(old.Plan, func(s plannedStep) bool { return s.Lookup })) {
			i.violate("W1", "claim %s is acquired again although a non-idempotent call may have been made", id)
		}
	case old.Status == "IN_PROGRESS":
		// Allow a few seconds of error, because a worker estimates the broker's time with its own clock.
		early := old.NotBefore.Sub(time.Unix(next.Stamp, 0))
		if next.Status == "IN_PROGRESS" && early >= 4*second+i.h.plan.serverClockError() && old.Workflow.Wait.Kind != "signal" && !old.awaitsMessage() {
			i.violate("W3", "claim %s is acquired at %d, before its notBefore %d", id, next.Stamp, old.NotBefore.Unix())
		}
	case old.Status == "FAILED" && next.Status == "IN_PROGRESS":
		i.exercise("E7")
		if next.Run <= old.Run {
			i.violate("C2", "claim %s is re-opened by run %d, failed in run %d", id, next.Run, old.Run)
		}
		e := i.runs[id]
		staysInDoubt := next.IfNotFound && next.CallStarted
		if old.CallStarted && old.Failure.Outcome == "unknown" && !staysInDoubt && !i.events.asserted[next.task()] && (e == nil || !e.doc.Asserted) {
			i.violate("E7", "claim %s of unknown outcome is re-opened without an assertion", id)
		}
	case old.Status == "FAILED" && next.Status == "FAILED" && next.Run <= old.Run:
		// When a discarded child gets a new dead letter, one write ends the record of the discard and keeps the failure.
		endsDiscard := old.Parent != nil && old.Waiting.Reason == "discarded" && next.Waiting.Reason == ""
		if !endsDiscard || next.Run != old.Run || *next.Failure != *old.Failure || next.CallStarted != old.CallStarted {
			i.violate("C2", "claim %s fails twice in run %d", id, next.Run)
		}
	}
}
