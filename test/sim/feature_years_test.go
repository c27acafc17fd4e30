package sim

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// yearsLater is the feature that sends every task's message again, years after the history has ended: once before any
// sweep, and once after a sweep has applied -keep (claim/C45, claim/C46).
const yearsLater = "years-later"

const (
	checkRemembered = "REMEMBERED" // a resend of a task that has ended with an effect makes no call
	checkMarker     = "MARKER"     // a finished claim becomes a marker with its effect, and its attachments are deleted
	checkWhole      = "WHOLE"      // a half-done task keeps its claim and attachments
)

func init() {
	register(feature{
		name: yearsLater, chance: 0.5, requires: []string{existingQueue}, stage: stageFaults, taskless: true,
		checks: []string{checkRemembered, checkMarker, checkWhole}, sequel: (*simulation).resendAfterYears,
	})
}

func (s *simulation) resendAfterYears() {
	s.keepEvents()
	s.h.sealed.Store(true)
	s.stopAll()
	ended, calls := s.storedClaims(), map[string]int{}
	for _, t := range s.tasks() {
		if c := ended[s.claimID(t.ID)]; c != nil && provesEnd(c, len(s.vendor.entries(t.ID))) {
			calls[t.ID] = len(s.vendor.requests(t.ID))
		}
	}
	defer s.excludeLaterCalls()()
	resendAll := func(when string) {
		settled := map[string]func() bool{}
		for _, t := range s.tasks() {
			// A task that may run again can wait for hours. With its message locked, it would hold up the resends behind it.
			if _, remembered := calls[t.ID]; remembered || !s.plan.waitsInPlace() {
				settled[t.ID] = s.sendAgain(t.ID)
			}
		}
		for task, before := range calls {
			s.insist(when+", settling the resend of "+task, settled[task]) // or the absence of calls would prove nothing
			after := len(s.vendor.requests(task))
			s.expect(checkRemembered, after == before, "%s, a resend of %s makes %d calls", when, task, after-before)
		}
	}
	s.sleepDisconnected(time.Duration(2+stream(s.plan.Seed, yearsLater).IntN(9)) * 365 * 24 * time.Hour)

	// No worker sweeps unless it can record that.
	noSweeps := s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Key: "~sweeps"}, Do: "answer", Status: http.StatusForbidden})
	s.restart(s.workerSlots())
	resendAll("before a sweep")
	unswept := s.storedClaims()
	for id, c := range ended {
		if provesEnd(c, 0) {
			s.expect(checkMarker, unswept[id] != nil && unswept[id].Expired() == c.Expired(), "claim %s was %s, and before any sweep is %+v", id, c.Status, unswept[id])
		}
	}

	s.sweep(func() { s.Disarm(noSweeps) })
	s.checkMarkers(ended, unswept)
	resendAll("after a sweep")
	s.checkMarkers(ended, unswept)
}

// sweep restarts the workers, and waits for the sweep that they begin within a minute (sweeper/S1).
func (s *simulation) sweep(whileStopped func()) {
	s.stopWorkers()
	whileStopped()
	s.restart(s.workerSlots())
	time.Sleep(2 * time.Minute)
}

// provesEnd reports whether no resend may continue the claim's task. A failed task without an effect expires, and so does
// a cancel that never got its message.
func provesEnd(c *claim.Claim, effects int) bool {
	if c.Status == claim.StatusFailed {
		return c.PendingRepair() == nil && (effects > 0 || c.Effect() != journal.EffectNone)
	}
	return c.Finished() && c.Fingerprint != ""
}

// stopWorkers stops the workers gracefully, and leaves the other processes as they are.
func (s *simulation) stopWorkers() {
	for _, slot := range s.workerSlots() {
		s.stopping(s.slots[slot])
		s.background.Go(s.slots[slot].stop)
	}
	s.background.Wait()
}

// excludeLaterCalls returns a function that removes the calls and effects since now from the records. A task whose claim
// has rightly expired runs again, and the history, which is sealed, has none of its writes.
func (s *simulation) excludeLaterCalls() func() {
	v := s.vendor
	v.mu.Lock()
	ledger, arrivals := maps.Clone(v.ledger), maps.Clone(v.arrivals)
	v.mu.Unlock()
	s.h.mu.Lock()
	calls := len(s.h.calls)
	s.h.mu.Unlock()
	return func() {
		s.stopWorkers()
		v.entries("") // reads the last messages of wf.Send
		v.mu.Lock()
		v.ledger, v.arrivals = ledger, arrivals
		v.mu.Unlock()
		s.h.mu.Lock()
		defer s.h.mu.Unlock()
		s.h.calls = s.h.calls[:calls]
	}
}

// sendAgain sends a task's message again, and returns a function that reports whether a worker has settled it.
func (s *simulation) sendAgain(task string) (settled func() bool) {
	m, from := s.plan.message(task, s.plan.payload(task)), s.hub.Last()
	m.TimeToLive = nil // a message that expires in the queue reaches no worker
	s.insist("resending "+task, func() bool { return s.tryProduce(s.plan.sourceName(), m) })
	return func() bool {
		return slices.ContainsFunc(s.hub.Events(from), func(e control.Event) bool {
			return e.Key == *m.MessageID && isWorker(e.Client) && (e.Kind == "dead-lettered" || e.Kind == "settled" && e.Disposition == "completed")
		})
	}
}

// storedClaims reads every claim that the history has written and that still exists, of any consumer.
func (s *simulation) storedClaims() map[string]*claim.Claim {
	s.h.mu.Lock()
	ids := slices.Collect(maps.Keys(s.h.created))
	s.h.mu.Unlock()
	claims, m := map[string]*claim.Claim{}, &claim.Manager{Store: s.db.Claims(), Timeout: storeTimeout}
	for _, id := range ids {
		c, err := m.ReadPrimary(context.Background(), id)
		if s.Must(err); c != nil && c.Origin != nil {
			claims[id] = c
		}
	}
	return claims
}

// checkMarkers compares the stored claims with those at the history's end. unswept has them as the sweep has found them.
func (s *simulation) checkMarkers(ended, unswept map[string]*claim.Claim) {
	swept := s.storedClaims()
	for id, was := range ended {
		c, found := swept[id], unswept[id]
		if !provesEnd(was, 0) || was.Parent != nil && !swept[was.Parent.ID].Expired() {
			continue
		}
		if c == nil || found == nil {
			s.expect(checkRemembered, false, "claim %s was %s with the effect %s, and is gone", id, was.Status, was.Effect())
			continue
		}
		givenUp := found.QueuedRun() == nil && (found.Effect() == journal.EffectCompensated || found.Discarded() && !found.Waiting.Resent)
		if !was.Finished() && !givenUp && was.Parent == nil {
			whole := c.Status == claim.StatusFailed && c.Erasure == nil && c.Effect() == was.Effect() && s.valuesLeft(was) == len(was.LargeValues())
			s.expect(checkWhole, whole, "claim %s had failed with the effect %s, and after a sweep is %+v", id, was.Effect(), c)
			continue
		}
		status := claim.StatusCancelled
		if was.Status == claim.StatusCompleted {
			status = was.Status
		}
		empty := c.Origin.Key == "" && c.Workflow == nil && len(c.Steps)+len(c.Signals)+len(c.Attempts)+len(c.Labels)+len(c.Progress)+s.valuesLeft(was) == 0
		s.expect(checkMarker, c.Expired() && empty && c.Status == status && c.Effect() == was.Effect(),
			"claim %s was %s with the effect %s, and after a sweep is %+v", id, was.Status, was.Effect(), c)
	}
}

// valuesLeft returns how many of the large results to which c refers are still stored.
func (s *simulation) valuesLeft(c *claim.Claim) (left int) {
	for _, v := range c.LargeValues() {
		if _, err := s.db.Claims().Record(c.ID).Value(context.Background(), v.Digest); !errors.Is(err, message.ErrNotFound) {
			s.Must(err)
			left++
		}
	}
	return left
}
