package model

import (
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// orchestrator emits the steps that the orchestrator takes without an operator.
func (m *model) orchestrator(s state) {
	m.mark(s)
	ended := s.outbox != s.run || s.exec != running // if its run has ended, an outbox entry is deleted without a send
	if i := s.free(); s.outbox != 0 && (i >= 0 || ended) {
		t := s
		if !ended {
			t.msg[i] = msg{place: queued, run: s.run, asserted: s.asserted}
			m.fault(t, "a task is sent, and its outbox entry stays", noWorker, func(*state) {})
		}
		t.outbox = 0
		m.emit(t, "a task is sent from the outbox", noWorker)
	}
	if t := s; s.cancelReturned && s.exec == running {
		m.cancel(&t)
		m.emit(t, "the child of a cancelled parent is cancelled", noWorker)
	}
	m.events(s)
	m.reconcile(s)
	for i, d := range s.msg {
		if d.place != dead || i > 0 && d == s.msg[i-1] {
			continue
		}
		m.peekDeadLetter(s, i)
		m.fault(s, "a dead letter is removed by hand", noWorker, func(t *state) { t.msg[i], t.purged = msg{}, true })
	}
}

// marked reports whether the execution's current run is marked as unsent.
func (s *state) marked() bool {
	return s.unsentRun != 0 && execution.Stored{Execution: s.execution(), UnsentRun: int(s.unsentRun)}.Marked()
}

// mark emits the steps for an execution that is marked as unsent (orchestrator/O9). Without a fault, the model sends
// the task and clears the mark in one step. The product may instead leave the mark until the task finishes, but that
// behaves the same, so it is not modelled separately.
func (m *model) mark(s state) {
	if t := s; s.lateClear {
		if t.lateClear = false; s.marked() {
			t.unsentRun, t.markSent = 0, false
		}
		m.emit(t, "the sender clears the mark", noWorker)
	}
	if !s.marked() {
		return
	}
	if i := s.free(); i >= 0 && !s.markSent {
		t := s
		t.msg[i], t.markSent = msg{place: queued, run: s.run}, true
		m.fault(t, "a marked task is sent, and its sender crashes", noWorker, func(*state) {})
		m.fault(t, "a marked task is sent, and its sender stalls", noWorker, func(t *state) { t.lateClear = true })
		t.unsentRun, t.markSent = 0, false
		m.emit(t, "a marked task is sent, and its mark cleared", noWorker)
	}
	// Alternatively, the orchestrator replaces the unsent mark with an outbox entry. A stalled sender then has no
	// mark left to clear, so lateClear is reset too.
	s.unsentRun, s.markSent, s.lateClear = 0, false, false
	if m.rules.exchangesMark {
		s.outbox = s.run
	}
	m.emit(s, "the mark is exchanged for an outbox entry", noWorker)
}

func (m *model) events(s state) {
	if s.doneEvent != 0 {
		t := s
		change, contradiction := m.transition(&s, transitionInput{what: byCompleted, withDigest: s.doneEvent})
		if contradiction {
			t.violation = secondResult
		}
		t.applyChange(change, s.doneEvent)
		m.fault(t, "TaskCompleted is handled, and redelivered", noWorker, func(*state) {})
		t.doneEvent = 0
		m.emit(t, "TaskCompleted is handled", noWorker)
	}
	for run, ev := range s.failEvent {
		if ev == 0 {
			continue
		}
		t := s
		change, _ := m.transition(&s, transitionInput{what: byFailed, ofRun: uint8(run), ofUncertain: ev == 2})
		t.applyChange(change, 0)
		m.fault(t, "TaskFailed is handled, and redelivered", noWorker, func(*state) {})
		t.failEvent[run] = 0
		m.emit(t, "TaskFailed is handled", noWorker)
	}
}

// peekDeadLetter lets the reconciler examine the claim of a dead letter (orchestrator/E4).
func (m *model) peekDeadLetter(s state, i int) {
	if d := s.msg[i]; d.run < s.run || s.exec != running {
		return
	}
	if !m.rules.deadLetterReadsClaim {
		s.exec = failed
		m.emit(s, "a dead letter fails the execution", noWorker)
		return
	}
	m.runExamine(s, examineInput{current: s.cur, stale: s.stale, tooOld: s.tooOld, run: s.run, dead: true}, "the reconciler examines a dead letter's claim")
}

// reconcile lets the reconciler examine the claim of a long-running execution (orchestrator/E5) or of a failed one
// (orchestrator/E4).
func (m *model) reconcile(s state) {
	switch r := m.records.list[s.cur]; {
	case s.exec == running:
		m.runExamine(s, examineInput{current: s.cur, stale: s.stale, tooOld: s.tooOld, run: s.run}, "the reconciler examines the claim")
		if s.prev != s.cur {
			m.fault(s, "the reconciler reads a lagging replica", noWorker, func(t *state) {
				m.applyFinding(t, m.examine(examineInput{current: t.prev, stale: true, tooOld: t.tooOld, run: t.run}), t.prev)
			})
		}
	case s.exec == failed && r.status == claim.StatusCompleted:
		s.event(r)
		m.emit(s, "the sweep finds a completed claim", noWorker)
	case s.exec == failed && r.status == claim.StatusFailed && r.resolved.run == s.run:
		m.continueAfterResolve(&s)
		m.emit(s, "the sweep finds a resolved step", noWorker)
	}
}

// runExamine models the orchestrator's check of a claim (claim.Examine). The result is modelled as an event, which
// updates the execution in a later step. If the orchestrator crashes, the execution is not updated.
func (m *model) runExamine(s state, in examineInput, what string) {
	result := m.examine(in)
	t := s
	stored := s.cur
	if result.write {
		stored = result.next
		m.apply(&t, result.next)
		m.fault(t, what+", and it crashes", noWorker, func(*state) {})
		if s.late[2] == 0 {
			m.fault(s, what+", and its write lands late", noWorker, func(t *state) { t.late[2] = result.next })
		}
	}
	result.write = false
	m.applyFinding(&t, result, stored)
	m.emit(t, what, noWorker)
}

func (m *model) applyFinding(t *state, a examineResult, of id) {
	switch {
	case a.write: // nothing changes: the write was decided from a stale read, so it fails its ETag condition
	case a.found == claim.FoundCompleted, a.found == claim.FoundFailed:
		t.event(m.records.list[of])
	case a.found == claim.FoundAbandoned:
		if i := t.free(); i >= 0 && t.redispatch < m.maxRedispatch {
			t.redispatch += m.deliveryCost
			t.msg[i] = msg{place: queued, run: t.run, asserted: t.asserted, resent: true}
		}
	}
}

// operator emits a next state for each action that an operator can take. In a replay, the modelled operator never
// falsely asserts that nothing was applied.
func (m *model) operator(s state) {
	if !s.cancelReturned && s.exec == running {
		m.fault(s, "an operator cancels the parent, which marks the claim first", noWorker, m.cancelClaim)
	}
	m.discard(s)
	m.queueRun(s)
	switch s.exec {
	case running:
		m.fault(s, "an operator cancels, and the claim is not marked", noWorker, func(t *state) { m.cancel(t) })
		m.fault(s, "an operator cancels", noWorker, func(t *state) {
			m.cancel(t)
			m.cancelClaim(t)
		})
		if r := m.records.list[s.cur]; s.run > 1 && r.status == claim.StatusFailed && !m.resolveBarred(&s) && !m.allEffectsRecorded(&s) {
			m.resolve(s, *r.claim(), s.run-1) // a delayed resolve, which was requested before the replay
		}
	case failed:
		if s.run < maxRuns {
			m.replay(s, false, "an operator replays")
			// Request a new idempotency key even where that is unsafe, to test that the claim's rules catch it.
			if m.idempotent() {
				t := s
				t.newKey = true
				m.replay(t, false, "an operator replays under a new key")
			}
			m.replayIfNotFound(s)
			if m.allEffectsRecorded(&s) {
				m.replay(s, true, "an operator replays, asserting that nothing was applied")
				if m.idempotent() {
					t := s
					t.newKey = true
					m.replay(t, true, "an operator replays under a new key, asserting that nothing was applied")
				}
			}
		}
		r := m.records.list[s.cur]
		// The operator resolves the task after finding the failed step's effect, or repeats an earlier resolve.
		if r.status == claim.StatusFailed && (!m.allEffectsRecorded(&s) && !s.inFlight() || r.resolved.run != 0) {
			m.resolve(s, *r.claim(), s.run)
		}
	}
}

// discard records a discard in the claim. It leaves the task's messages in the queue, where they stand for messages
// that are sent again after the discard.
func (m *model) discard(s state) {
	r := m.records.list[s.cur]
	if r.status != claim.StatusInProgress && r.status != claim.StatusFailed || m.faultless || s.faults >= m.maxFaults {
		return
	}
	if next, write := m.rules.discard(r.claim(), age(s.stale), int64(r.fence), policy); write {
		m.fault(s, "an operator records a discard", noWorker, func(t *state) { m.apply(t, m.records.id(abstract(next))) })
	}
}

// queueRun records in a failed claim that its replay is queued, or removes that record. Either write can race with the
// worker that receives the replay.
func (m *model) queueRun(s state) {
	r := m.records.list[s.cur]
	if r.status != claim.StatusFailed || m.faultless || s.faults >= m.maxFaults {
		return
	}
	if next, write := m.rules.queueRun(r.claim(), age(s.stale), claim.RunRequest{Run: int(r.run) + 1}); write {
		m.fault(s, "an operator records a queued run", noWorker, func(t *state) { m.apply(t, m.records.id(abstract(next))) })
		// The model's state omits the record, because no worker reads it. So remove it from the claim that was just built.
		if cleared, write := m.rules.unqueueRun(&next, age(s.stale), next.Fence); write {
			m.fault(s, "an operator clears a queued run", noWorker, func(t *state) { m.apply(t, m.records.id(abstract(cleared))) })
		}
		if reduced, write := claim.Discard(&next, age(s.stale), next.Fence, policy); write {
			m.fault(s, "an operator discards a queued run", noWorker, func(t *state) { m.apply(t, m.records.id(abstract(reduced))) })
		}
	}
}

// cancelClaim records a cancel in the claim.
func (m *model) cancelClaim(t *state) {
	if a := m.decideCancel(examineInput{current: t.cur, stale: t.stale, tooOld: t.tooOld, run: t.run}); a.write {
		m.apply(t, a.next)
	}
	t.cancelReturned = true
	for w := range t.slot {
		t.slot[w].authorised = t.slot[w].phase != idle
	}
}

func (m *model) cancel(t *state) {
	change, _ := m.transition(t, transitionInput{what: byCancel})
	t.applyChange(change, 0)
}

func (m *model) replay(s state, asserted bool, what string) {
	// After an assertion or an unknown outcome, the product delays a replay by the lease, its margin, the call's
	// timeout and 15 minutes. The model represents that delay by allowing no replay while a request is in flight.
	if (asserted && m.rules.assertionWaits || s.uncertain) && s.inFlight() {
		return
	}
	change, _ := m.transition(&s, transitionInput{what: byReplay, withAssertion: asserted})
	if change.Status == "" {
		return
	}
	m.fault(s, what, noWorker, func(t *state) { t.applyChange(change, 0) })
	m.fault(s, what+", just after the parent's cancel", noWorker, func(t *state) {
		m.cancelClaim(t)
		t.applyChange(change, 0)
	})
}

// allEffectsRecorded reports whether every effect has its result in the claim.
func (m *model) allEffectsRecorded(s *state) bool {
	r := m.records.list[s.cur]
	for step, n := range s.effects {
		if n > 0 && (r.finishedSteps|r.finishedSteps>>2)&(1<<step) == 0 {
			return false
		}
	}
	return true
}

func (m *model) resolve(s state, current claim.Claim, run uint8) {
	next, write, err := m.rules.resolve(current, claim.ResolveRequest{Run: int(run), Ref: resolvedRef, Now: now}, names[orchestratorName], policy)
	if err != nil || !write {
		return
	}
	next.Nonce = names[orchestratorName]
	to := m.records.id(abstract(next))
	m.fault(s, "an operator resolves the claim", noWorker, func(t *state) {
		m.apply(t, to)
		t.resolved = true
	})
	if s.exec != failed {
		return
	}
	m.fault(s, "an operator resolves claim and execution", noWorker, func(t *state) {
		m.apply(t, to)
		t.resolved = true
		if next.Status != claim.StatusCompleted {
			m.continueAfterResolve(t)
			return
		}
		digest := m.records.list[to].fence
		change, decision, err := m.rules.resolveExecution(t.execution(), message.Completed{ResultDigest: digestOf(digest)}, execution.Operator{}, now)
		if err == nil && decision == execution.Transition {
			t.applyChange(change, digest)
		}
	})
}

// continueAfterResolve starts a new run for the steps that follow a resolved step, if maxRuns and notAfter allow it.
func (m *model) continueAfterResolve(t *state) {
	if change, decision, _ := execution.Continue(t.execution(), "", execution.Operator{}, now); decision == execution.Transition && t.run < maxRuns {
		t.applyChange(change, 0)
	}
}
