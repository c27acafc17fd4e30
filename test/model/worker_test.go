package model

import (
	"oneeffect/internal/core/claim"
)

// worker emits every step that worker w can take next.
func (m *model) worker(s state, w int) {
	slot := &s.slot[w]
	if slot.phase != idle {
		m.crash(s, w)
		if slot.trust && (slot.phase != acquiring || m.records.list[s.cur].owner == name(1+w)) {
			m.fault(s, "is slow, and stops trusting its lease", w, func(t *state) { t.slot[w].trust = false })
		}
	}
	switch slot.phase {
	case idle:
		m.deliver(s, w)
	case acquiring:
		m.tryAcquire(s, w)
	case peeking:
		m.peekClaim(s, w)
	case holding:
		m.runStep(s, w)
	case writing:
		m.sendWrite(s, w)
	case inDoubt:
		m.readBack(s, w, s.cur, s.stale)
		if s.prev != s.cur {
			m.fault(s, "reads back from a lagging replica:", w, func(t *state) { m.applyReadBack(t, w, t.prev, true) })
		}
		m.fault(s, "gives up waiting for a response:", w, func(t *state) { m.onWriteTimeout(t, w) })
	case confirmed:
		m.recheckLease(s, w)
	case calling:
		m.call(s, w)
	case lookingUp:
		m.lookUp(s, w)
	case publishing:
		m.publish(s, w)
	case scheduling:
		m.scheduleRetry(s, w)
	case settling:
		m.settle(s, w)
	}
}

// deliver hands a message to an idle worker.
func (m *model) deliver(s state, w int) {
	if s.slot[w].deliveries >= m.maxDeliveries {
		return
	}
	for i, message := range s.msg {
		if message.place != queued || i > 0 && message == s.msg[i-1] {
			continue
		}
		t := s
		t.msg[i].place = lockedBy(w)
		t.msg[i].count++
		t.slot[w] = slot{phase: acquiring, run: message.run, asserted: message.asserted, trust: true, deliveries: s.slot[w].deliveries + m.deliveryCost}
		if m.rules.ownerPerAcquire {
			m.discardNonce(&t, w, false)
		}
		m.emit(t, "a message is delivered to", w)
	}
}

// crash kills worker w. Its writes in flight may still be applied, but no running worker will recognise them as its
// own.
func (m *model) crash(s state, w int) {
	m.fault(s, "crashes", w, func(t *state) {
		m.idle(t, w)
		m.discardNonce(t, w, false)
		m.discardNonce(t, w, true)
	})
}

// idle resets the worker. Its message, if any, stays locked.
func (m *model) idle(t *state, w int) {
	if i := t.at(lockedBy(w)); i >= 0 {
		t.msg[i].place = orphaned
	}
	t.slot[w] = slot{deliveries: t.slot[w].deliveries}
}

// discardNonce makes worker w forget a nonce: the random id by which it recognises its last write (if write is true) or
// its lease (if false). The model uses the worker's name as the nonce, so it removes that from every claim version.
func (m *model) discardNonce(t *state, w int, write bool) {
	for _, of := range []*id{&t.cur, &t.prev, &t.late[0], &t.late[1], &t.late[2], &t.slot[0].view, &t.slot[1].view} {
		*of = m.records.rename(*of, name(1+w), write)
	}
}

func (m *model) decideAcquire(s *state, w int, of id, stale bool) acquireResult {
	slot := s.slot[w]
	return m.acquire(acquireInput{of, stale, s.tooOld, slot.run, slot.asserted, uint8(w), s.overdue || m.faultless, s.newKey && slot.run > 1, s.hasRepair(slot.run), s.resubmitted && slot.run > 1, s.ifNotFound && slot.run > 1})
}

// tryAcquire models one iteration of Manager.Acquire: read, decide, write conditionally. The model treats these as
// one atomic step, because the write's condition detects any change after the read.
func (m *model) tryAcquire(s state, w int) {
	if m.recognised(s.cur, w) {
		t := s
		m.hold(&t, w, t.cur, true)
		m.emit(t, "reads its own acquisition:", w)
		return
	}
	result := m.decideAcquire(&s, w, s.cur, s.stale)
	t := s
	if !result.write {
		m.conclude(&t, w, result, s.cur)
		m.emit(t, "tries to acquire, and decides without a write:", w)
	} else {
		m.apply(&t, result.next)
		t.slot[w].authorised = false
		if result.kind == claim.Acquired {
			m.hold(&t, w, result.next, true)
		} else {
			m.conclude(&t, w, result, result.next)
		}
		m.emit(t, "tries to acquire, and writes:", w)
		m.fault(s, "tries to acquire, and the response is lost:", w, func(t *state) { m.apply(t, result.next) })
		if s.late[w] == 0 {
			m.fault(s, "tries to acquire, and the write lands late:", w, func(t *state) { t.late[w] = result.next })
		}
	}
	if s.prev != s.cur {
		m.fault(s, "tries to acquire from a lagging replica:", w, func(t *state) { m.acquireStale(t, w) })
	}
	m.fault(s, "gives up acquiring:", w, func(t *state) { t.slot[w].phase, t.slot[w].trust = scheduling, false })
}

func (m *model) recognised(of id, w int) bool {
	c := m.records.list[of].claim()
	return c != nil && m.rules.acquiredBy(*c, names[1+w])
}

// acquireStale models an attempt to acquire the claim after reading an old version from a lagging replica. If the
// worker decides to write, the write fails its ETag condition. The worker then reads the same old version again, and
// treats the claim as busy.
func (m *model) acquireStale(t *state, w int) {
	if m.recognised(t.prev, w) {
		m.hold(t, w, t.prev, false)
		return
	}
	result := m.decideAcquire(t, w, t.prev, true)
	if result.write {
		result = acquireResult{kind: claim.Busy}
	}
	m.conclude(t, w, result, t.prev)
}

func (m *model) hold(t *state, w int, of id, fresh bool) {
	slot := &t.slot[w]
	slot.phase, slot.op, slot.view, slot.fresh, slot.fence = holding, noOp, of, fresh, m.records.list[of].fence
}

// conclude chooses what worker w does when it holds no lease, whether it has not acquired the claim or its attempt is
// over. It publishes the stored result, settles the message or schedules a retry.
func (m *model) conclude(t *state, w int, a acquireResult, of id) {
	slot := &t.slot[w]
	slot.view, slot.trust = of, false
	switch a.kind {
	case claim.Completed:
		slot.phase, slot.op = publishing, settleDone
	case claim.Failed:
		slot.phase, slot.op = publishing, settleDead
		if a.inert {
			slot.op = settleInert
		}
	case claim.Cancelled, claim.Replaced:
		slot.phase, slot.op = settling, settleDone
	case claim.Rejected:
		slot.phase, slot.op = settling, settleInert
	case claim.Busy:
		neverHeld := slot.phase == acquiring
		slot.phase, slot.op = scheduling, noOp
		if own := t.at(lockedBy(w)); own >= 0 && t.msg[own].resent && t.msg[own].count == 1 && neverHeld && !m.records.list[of].parked {
			// Drop a message that the reconciler has resent, instead of retrying it. The original probably still
			// exists, and otherwise the reconciler resends the task again.
			slot.phase, slot.op = settling, settleDone
		}
	}
	if slot.phase == settling || slot.phase == scheduling {
		slot.view = 0
	}
}

// write starts a write under the lease, with a new nonce.
func (m *model) write(t *state, w int, o op) {
	t.slot[w].phase, t.slot[w].op = writing, o
	m.discardNonce(t, w, true)
}

// runStep emits a successor state for each action that lease holder w can take on its next step, such as making
// the call, writing callStarted first, or skipping the call.
func (m *model) runStep(s state, w int) {
	step, i, ok := m.pendingStep(&s, w)
	t := s
	// Another handler version, which has more steps, has already finished all the steps that this worker knows.
	if !ok {
		m.write(&t, w, opComplete)
		m.emit(t, "has nothing left to call:", w)
		return
	}
	t.slot[w].step = i
	view := m.records.list[s.slot[w].view]
	switch {
	case s.slot[w].long:
		m.longCall(t, w)
		return
	case view.accepted:
		m.poll(t, w)
		return
	case view.ifNotFound:
		m.lookUpFirst(t, w)
		return
	case view.callStarted:
		m.fail(&t, w, unknownOutcome)
		m.emit(t, "does not call, an earlier attempt may have:", w)
		return
	case view.lostLastTry(step):
		m.fail(&t, w, exhaustedOutcome)
		m.emit(t, "does not call, an interrupted attempt has spent the last try:", w)
		return
	case !m.mayCall(&s, w):
		m.notApplied(&t, w)
		m.emit(t, "does not call, its lease is lost or the task cancelled:", w)
		return
	}
	m.fault(t, "does not call, it is stopping:", w, func(t *state) { m.notApplied(t, w) })
	m.expire(t, w)
	if s.slot[w].op != opRenew { // a second renewal in a row would reach no new state
		m.fault(t, "renews:", w, func(t *state) { m.write(t, w, opRenew) })
	}
	t.slot[w].op = noOp
	switch {
	case !step.Idempotent && m.rules.writesCallStarted:
		m.write(&t, w, opStart)
		m.emit(t, "is about to write callStarted:", w)
	case !step.Idempotent:
		t.slot[w].phase = calling
		m.emit(t, "is about to call without callStarted:", w)
	case view.keyExpired && !step.AtLeastOnce:
		m.notApplied(&t, w)
		m.emit(t, "does not call, the key has expired:", w)
	default:
		t.slot[w].phase = calling
		m.emit(t, "is about to call with its key:", w)
	}
}

// sendWrite emits the results of worker w's pending write, which is conditional on the claim version that w last saw.
func (m *model) sendWrite(s state, w int) {
	slot := s.slot[w]
	if !slot.fresh { // the worker's ETag is stale, so the write fails
		m.readBack(s, w, s.cur, s.stale)
		return
	}
	s.slot[w].authorised = false
	next := m.afterWrite(writeInput{s.cur, slot.op, slot.step, slot.outcome, uint8(w)})
	t := s
	m.apply(&t, next)
	t.slot[w].fresh = true
	m.written(&t, w)
	m.emit(t, "writes:", w)
	m.fault(s, "writes, and the response is lost:", w, func(t *state) {
		m.apply(t, next)
		t.slot[w].phase = inDoubt
	})
	if s.late[w] == 0 {
		m.fault(s, "writes, and the write lands late:", w, func(t *state) {
			t.late[w] = next
			t.slot[w].phase = inDoubt
		})
	}
	m.fault(s, "writes, and the request is lost:", w, func(t *state) { t.slot[w].phase = inDoubt })
}

func (m *model) readBack(s state, w int, of id, stale bool) {
	t := s
	m.applyReadBack(&t, w, of, false)
	m.emit(t, "reads back:", w)
}

// applyReadBack decides, from the claim that worker w has read back, whether its pending write was applied.
func (m *model) applyReadBack(t *state, w int, of id, old bool) {
	slot := &t.slot[w]
	mine := func(nonce string) bool { return nonce == names[1+w] }
	switch m.rules.readBack(m.records.list[of].claim(), names[1+w], int64(slot.fence), mine) {
	case claim.Applied:
		slot.view, slot.fresh = of, !old
		m.written(t, w)
	case claim.NotYet:
		slot.phase, slot.view, slot.fresh = writing, of, !old
	default:
		m.onFenced(t, w)
	}
}

// written moves worker w to its next phase after its write has been confirmed.
func (m *model) written(t *state, w int) {
	slot := &t.slot[w]
	if slot.fresh {
		slot.view = t.cur
	}
	if m.records.list[slot.view].status == claim.StatusCancelled {
		m.conclude(t, w, acquireResult{kind: claim.Cancelled}, 0)
		return
	}
	switch slot.op {
	case opStart:
		slot.phase = confirmed
	case opWithdraw:
		m.write(t, w, opRelease)
	case opRuleOut:
		m.rejected(t, w)
	case opFinishStep, opClearDoubt:
		slot.phase, slot.op = holding, noOp
	case opRenew:
		slot.phase = holding
	case opComplete:
		m.conclude(t, w, acquireResult{kind: claim.Completed}, slot.view)
	case opFail:
		m.conclude(t, w, acquireResult{kind: claim.Failed}, slot.view)
	case opExpire:
		slot.phase, slot.op, slot.view, slot.trust = settling, settleDead, 0, false
	case opRelease, opCounted, opUncounted, opAccept, opLookup, opConflict:
		m.conclude(t, w, acquireResult{kind: claim.Busy}, 0)
	}
}

// peekClaim models the read that a worker makes after it has lost the claim to a takeover. The worker never
// acquires the claim here: even if the claim is free, it only schedules a retry.
func (m *model) peekClaim(s state, w int) {
	decide := func(t *state, of id, stale bool) {
		result := m.decideAcquire(t, w, of, stale)
		if result.write {
			result = acquireResult{kind: claim.Busy}
		}
		m.conclude(t, w, result, of)
	}
	t := s
	decide(&t, s.cur, s.stale)
	m.emit(t, "is fenced, and reads the claim:", w)
	if s.prev != s.cur {
		m.fault(s, "is fenced, and reads from a lagging replica:", w, func(t *state) { decide(t, t.prev, true) })
	}
	m.fault(s, "is fenced, and cannot read the claim:", w, func(t *state) { t.slot[w].phase = scheduling })
}

// onFenced handles a write that was rejected because worker w no longer holds the claim.
func (m *model) onFenced(t *state, w int) {
	slot := &t.slot[w]
	slot.phase, slot.op, slot.view, slot.trust, slot.long = peeking, noOp, 0, false, false
	if m.rules.ownerPerAcquire {
		m.discardNonce(t, w, false)
	}
}

// onWriteTimeout handles a write that was neither confirmed nor rejected in time.
func (m *model) onWriteTimeout(t *state, w int) {
	slot := &t.slot[w]
	switch slot.op {
	case opStart, opWithdraw:
		m.write(t, w, opRelease)
	case opRenew:
		slot.phase = holding
	case opClearDoubt:
		m.write(t, w, opLookup)
	case opFinishStep:
		m.unknown(t, w, opUncounted)
	default:
		slot.phase, slot.op, slot.view, slot.trust = scheduling, noOp, 0, false
	}
}

// recheckLease models the worker's last check of its lease, after it has saved callStarted and before it calls.
func (m *model) recheckLease(s state, w int) {
	if m.mayCall(&s, w) {
		t := s
		t.slot[w].phase, t.slot[w].op = calling, noOp
		m.emit(t, "is about to call:", w)
		m.fault(s, "withdraws the call, it is stopping:", w, func(t *state) { m.withdrawCall(t, w) })
		return
	}
	m.withdrawCall(&s, w)
	m.emit(s, "withdraws the call, its lease is lost or the task cancelled:", w)
}

func (m *model) withdrawCall(t *state, w int) {
	m.write(t, w, opWithdraw)
}

func (m *model) mayCall(s *state, w int) bool {
	return s.slot[w].trust && (!m.rules.obeysCancel || !m.records.list[s.slot[w].view].cancel)
}
