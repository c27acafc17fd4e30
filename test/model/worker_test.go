package model

import (
	"oneeffect/internal/claim"
)

// worker emits every step that worker w can take next.
func (m *model) worker(s state, w int) {
	slot := &s.slot[w]
	if slot.ctl != idle {
		m.crash(s, w)
		if slot.trust && (slot.ctl != taking || m.records.list[s.cur].owner == name(1+w)) {
			m.fault(s, "is slow: its lease is not trusted any more", w, func(t *state) { t.slot[w].trust = false })
		}
	}
	switch slot.ctl {
	case idle:
		m.deliver(s, w)
	case taking:
		m.taking(s, w)
	case peeking:
		m.fenced(s, w)
	case held:
		m.held(s, w)
	case writing:
		m.writing(s, w)
	case doubt:
		m.readBack(s, w, s.cur, s.stale)
		if s.prev != s.cur {
			m.fault(s, "reads back from a replica that lags", w, func(t *state) { m.proved(t, w, t.prev, true) })
		}
		m.fault(s, "gives up: no answer in time", w, func(t *state) { m.gaveUp(t, w) })
	case licensed:
		m.licensed(s, w)
	case calling:
		m.call(s, w)
	case lookingUp:
		m.lookUp(s, w)
	case telling:
		m.tell(s, w)
	case preparing:
		m.copy(s, w)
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
		t.slot[w] = slot{ctl: taking, run: message.run, asserted: message.asserted, trust: true, deliveries: s.slot[w].deliveries + m.oneDelivery}
		if m.rules.ownerPerTake {
			m.forget(&t, w, false)
		}
		m.emit(t, "a message is delivered to", w)
	}
}

// crash ends the process. What it sent may still land; nobody answers to its names.
func (m *model) crash(s state, w int) {
	m.fault(s, "crashes", w, func(t *state) {
		m.idle(t, w)
		m.forget(t, w, false)
		m.forget(t, w, true)
	})
}

// idle is a worker that has nothing to do any more with what it may have locked.
func (m *model) idle(t *state, w int) {
	if i := t.at(lockedBy(w)); i >= 0 {
		t.msg[i].place = orphaned
	}
	t.slot[w] = slot{deliveries: t.slot[w].deliveries}
}

// forget renames what bears w's nonce: nobody can recognise it any more.
func (m *model) forget(t *state, w int, write bool) {
	for _, of := range []*id{&t.cur, &t.prev, &t.late[0], &t.late[1], &t.late[2], &t.slot[0].view, &t.slot[1].view} {
		*of = m.records.rename(*of, name(1+w), write)
	}
}

func (m *model) asks(s *state, w int, of id, stale bool) takeAnswer {
	slot := s.slot[w]
	return m.take(takeAsk{of, stale, s.tooOld, slot.run, slot.asserted, uint8(w), s.overdue || m.faultless, s.newKey && slot.run > 1})
}

// taking is one round of a Take: a look, a decision, a conditional write. Between
// look and write nothing can happen that the write's condition would not find.
func (m *model) taking(s state, w int) {
	if m.recognised(s.cur, w) {
		t := s
		m.grant(&t, w, t.cur, true)
		m.emit(t, "reads its own grant:", w)
		return
	}
	answer := m.asks(&s, w, s.cur, s.stale)
	t := s
	if !answer.write {
		m.verdict(&t, w, answer, s.cur)
		m.emit(t, "takes, without a write:", w)
	} else {
		m.apply(&t, answer.next)
		t.slot[w].authorised = false
		if answer.kind == claim.Acquired {
			m.grant(&t, w, answer.next, true)
		} else {
			m.verdict(&t, w, answer, answer.next)
		}
		m.emit(t, "takes:", w)
		m.fault(s, "takes, and the answer is lost:", w, func(t *state) { m.apply(t, answer.next) })
		if s.late[w] == 0 {
			m.fault(s, "takes, and the write lands late:", w, func(t *state) { t.late[w] = answer.next })
		}
	}
	if s.prev != s.cur {
		m.fault(s, "takes from a replica that lags:", w, func(t *state) { m.takesOld(t, w) })
	}
	m.fault(s, "gives up taking:", w, func(t *state) { t.slot[w].ctl, t.slot[w].trust = preparing, false })
}

func (m *model) recognised(of id, w int) bool {
	c := m.records.list[of].claim()
	return c != nil && m.rules.takenBy(*c, names[1+w])
}

// takesOld decides from an old version. What it would write is refused as changed,
// and the same version once more is taken for busy.
func (m *model) takesOld(t *state, w int) {
	if m.recognised(t.prev, w) {
		m.grant(t, w, t.prev, false)
		return
	}
	answer := m.asks(t, w, t.prev, true)
	if answer.write {
		answer = takeAnswer{kind: claim.Busy}
	}
	m.verdict(t, w, answer, t.prev)
}

func (m *model) grant(t *state, w int, of id, fresh bool) {
	slot := &t.slot[w]
	slot.ctl, slot.op, slot.view, slot.fresh, slot.fence = held, noOp, of, fresh, m.records.list[of].fence
}

// verdict is what a Take without a grant comes to.
func (m *model) verdict(t *state, w int, a takeAnswer, of id) {
	slot := &t.slot[w]
	slot.view, slot.trust = of, false
	switch a.kind {
	case claim.Completed:
		slot.ctl, slot.op = telling, settleDone
	case claim.Failed:
		slot.ctl, slot.op = telling, settleDead
		if a.inert {
			slot.op = settleInert
		}
	case claim.Cancelled:
		slot.ctl, slot.op = settling, settleDone
	case claim.Rejected:
		slot.ctl, slot.op = settling, settleInert
	case claim.Busy:
		neverHeld := slot.ctl == taking
		slot.ctl, slot.op = preparing, noOp
		if own := t.at(lockedBy(w)); own >= 0 && t.msg[own].resent && t.msg[own].count == 1 && neverHeld && !m.records.list[of].parked {
			slot.ctl, slot.op = settling, settleDone // the reconciler's copy does not wait
		}
	}
	if slot.ctl == settling || slot.ctl == preparing {
		slot.view = 0
	}
}

// write begins a write under the lease, with nonces of its own.
func (m *model) write(t *state, w int, o op) {
	t.slot[w].ctl, t.slot[w].op = writing, o
	m.forget(t, w, true)
}

// held makes the next call, or announces it, or does not.
func (m *model) held(s state, w int) {
	step, i, ok := m.next(&s, w)
	t := s
	if !ok { // the version that made the last one declares more steps after it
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
	case view.started:
		m.fail(&t, w, unknownOutcome)
		m.emit(t, "does not call, an earlier attempt may have:", w)
		return
	case !m.mayCall(&s, w):
		m.notApplied(&t, w)
		m.emit(t, "does not call, its lease is lost or the task cancelled:", w)
		return
	}
	m.fault(t, "does not call, it is to stop:", w, func(t *state) { m.notApplied(t, w) })
	if s.slot[w].op != opRenew { // one renewal between two steps is as good as two
		m.fault(t, "renews:", w, func(t *state) { m.write(t, w, opRenew) })
	}
	t.slot[w].op = noOp
	switch {
	case !step.Keyed && m.rules.announce:
		m.write(&t, w, opStart)
		m.emit(t, "is about to announce the call:", w)
	case !step.Keyed:
		t.slot[w].ctl = calling
		m.emit(t, "is about to call, unannounced:", w)
	case view.passed:
		m.notApplied(&t, w)
		m.emit(t, "does not call, the window has passed:", w)
	default:
		t.slot[w].ctl = calling
		m.emit(t, "is about to call with its key:", w)
	}
}

// writing sends op on the condition of the version that this owner knows.
func (m *model) writing(s state, w int) {
	slot := s.slot[w]
	if !slot.fresh { // refused as changed
		m.readBack(s, w, s.cur, s.stale)
		return
	}
	s.slot[w].authorised = false
	next := m.changed(changeAsk{s.cur, slot.op, slot.step, slot.outcome, uint8(w)})
	t := s
	m.apply(&t, next)
	t.slot[w].fresh = true
	m.written(&t, w)
	m.emit(t, "writes:", w)
	m.fault(s, "writes, and the answer is lost:", w, func(t *state) {
		m.apply(t, next)
		t.slot[w].ctl = doubt
	})
	if s.late[w] == 0 {
		m.fault(s, "writes, and the write lands late:", w, func(t *state) {
			t.late[w] = next
			t.slot[w].ctl = doubt
		})
	}
	m.fault(s, "writes, and it is lost:", w, func(t *state) { t.slot[w].ctl = doubt })
}

func (m *model) readBack(s state, w int, of id, stale bool) {
	t := s
	m.proved(&t, w, of, false)
	m.emit(t, "reads back:", w)
}

// proved is what the record that was read says of op.
func (m *model) proved(t *state, w int, of id, old bool) {
	slot := &t.slot[w]
	mine := func(nonce string) bool { return nonce == names[1+w] }
	switch m.rules.readBack(m.records.list[of].claim(), names[1+w], int64(slot.fence), mine) {
	case claim.Applied:
		slot.view, slot.fresh = of, !old
		m.written(t, w)
	case claim.NotYet:
		slot.ctl, slot.view, slot.fresh = writing, of, !old
	default:
		m.lost(t, w)
	}
}

// written goes on after a write that is proved.
func (m *model) written(t *state, w int) {
	slot := &t.slot[w]
	if slot.fresh {
		slot.view = t.cur
	}
	if m.records.list[slot.view].status == claim.StatusCancelled {
		m.verdict(t, w, takeAnswer{kind: claim.Cancelled}, 0)
		return
	}
	switch slot.op {
	case opStart:
		slot.ctl = licensed
	case opWithdraw:
		m.write(t, w, opRelease)
	case opKeep:
		slot.ctl, slot.op = held, noOp
	case opRenew:
		slot.ctl = held
	case opComplete:
		m.verdict(t, w, takeAnswer{kind: claim.Completed}, slot.view)
	case opFail:
		m.verdict(t, w, takeAnswer{kind: claim.Failed}, slot.view)
	case opRelease, opCounted, opDoubtful, opAccept, opLookup:
		m.verdict(t, w, takeAnswer{kind: claim.Busy}, 0)
	}
}

// fenced is the read that follows a fenced write. It writes nothing: where an acquisition
// would write, it leaves the task to a scheduled retry.
func (m *model) fenced(s state, w int) {
	decide := func(t *state, of id, stale bool) {
		answer := m.asks(t, w, of, stale)
		if answer.write {
			answer = takeAnswer{kind: claim.Busy}
		}
		m.verdict(t, w, answer, of)
	}
	t := s
	decide(&t, s.cur, s.stale)
	m.emit(t, "is fenced, and reads the claim:", w)
	if s.prev != s.cur {
		m.fault(s, "is fenced, and reads from a replica that lags:", w, func(t *state) { decide(t, t.prev, true) })
	}
	m.fault(s, "is fenced, and cannot read the claim:", w, func(t *state) { t.slot[w].ctl = preparing })
}

// lost is a write that was fenced.
func (m *model) lost(t *state, w int) {
	slot := &t.slot[w]
	slot.ctl, slot.op, slot.view, slot.trust, slot.long = peeking, noOp, 0, false, false
	if m.rules.ownerPerTake {
		m.forget(t, w, false)
	}
}

// gaveUp is a write that was neither proved nor refused while it was waited for.
func (m *model) gaveUp(t *state, w int) {
	slot := &t.slot[w]
	switch slot.op {
	case opStart, opWithdraw:
		m.write(t, w, opRelease)
	case opRenew:
		slot.ctl = held
	case opKeep:
		m.unknown(t, w, opDoubtful)
	default:
		slot.ctl, slot.op, slot.view, slot.trust = preparing, noOp, 0, false
	}
}

// licensed looks at the lease once more.
func (m *model) licensed(s state, w int) {
	if m.mayCall(&s, w) {
		t := s
		t.slot[w].ctl, t.slot[w].op = calling, noOp
		m.emit(t, "is about to call:", w)
		m.fault(s, "withdraws the call, it is to stop:", w, func(t *state) { m.withdrawn(t, w) })
		return
	}
	m.withdrawn(&s, w)
	m.emit(s, "withdraws the call, its lease is lost or the task cancelled:", w)
}

func (m *model) withdrawn(t *state, w int) {
	m.write(t, w, opWithdraw)
}

func (m *model) mayCall(s *state, w int) bool {
	return s.slot[w].trust && (!m.rules.obeysCancel || !m.records.list[s.slot[w].view].cancel)
}
