package model

import (
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// pendingStep returns the first step without a result, and its index in stepNames.
func (m *model) pendingStep(s *state, w int) (step *handler.Step, i uint8, ok bool) {
	finished := m.records.list[s.slot[w].view].finishedSteps
	for n := range m.declared[w] {
		step := &m.declared[w][n]
		if step.Name == "" {
			return step, 0, true
		}
		if i := slices.Index(stepNames[:], step.Name); finished&(1<<i) == 0 {
			return step, uint8(i), true
		}
	}
	return nil, 0, false
}

// keys is a bit set of idempotency keys. Each distinct key that the downstream can receive has one bit.
type keys uint16

// allowedRepeat stands in for the key of every at-least-once request, and never expires. So those requests together
// count as one effect, and a request under any other declaration is a second. No real key has this bit.
const allowedRepeat keys = 1 << 4

// keyOf returns a set that holds the idempotency key of a step's request. The set is empty for a step without a
// key.
func keyOf(step *handler.Step, view record) keys {
	if !step.Idempotent {
		return 0
	}
	if step.AtLeastOnce {
		return allowedRepeat
	}
	n := slices.Index(stepNames[:], step.Name) + 1
	if step.Digest != "" {
		n += 4
	}
	if view.keyRun != 0 {
		n += 8
	}
	return 1 << n
}

// call emits the possible results of a step's downstream request. The request may be sent long after the lease was
// checked, and the request or its response may be lost.
func (m *model) call(s state, w int) {
	step, i, _ := m.pendingStep(&s, w)
	effect, key := effectOf(i), keyOf(step, m.records.list[s.slot[w].view])
	if s.cancelReturned && !s.slot[w].authorised && m.checks(calledAfterCancel) {
		s.violation = calledAfterCancel
	}
	if s.hasRepair(s.slot[w].run) != m.records.list[s.slot[w].view].repaired {
		s.violation = otherPayloadCalled
	}
	s.slot[w].authorised = false
	reached := s
	reached.reach(effect, key)
	responded := reached
	m.onResponse(&responded, w)
	m.emit(responded, "calls, and gets a response:", w)
	m.fault(reached, "calls, it is applied, and the response is lost:", w, func(f *state) { m.unknown(f, w, opCounted) })
	if step.Timeout > lease {
		reached.slot[w].long = true
		m.write(&reached, w, opRenew)
		m.emit(reached, "calls, and must renew before the response:", w)
	}
	// Even a call that repeats an applied key can be rejected, by a gateway in front of the downstream.
	m.fault(s, "calls, and is rejected:", w, func(f *state) { m.rejected(f, w) })
	if step.Idempotent {
		m.fault(s, "calls, and is throttled:", w, func(f *state) { m.notApplied(f, w) })
	}
	if step.HasKey() {
		m.conflicts(s, w, effect, key)
	}
	if step.RetryIfNotApplied {
		m.askedToWait(s, reached, w, step)
	}
	if s.keyKnown[effect]&key != 0 {
		return
	}
	if step.Digest == transaction {
		m.ruleOut(s, w, effect, key)
	}
	m.fault(s, "calls, and the request is lost:", w, func(f *state) { m.unknown(f, w, opCounted) })
	m.fault(s, "calls, and the request arrives late:", w, func(f *state) {
		if f.sentWithKey[effect] |= key; key == 0 {
			f.sentWithoutKey[effect]++
		}
		m.unknown(f, w, opCounted)
	})
	if step.Poll != nil {
		m.fault(s, "calls, and starts an operation that will fail:", w, func(f *state) {
			f.keyKnown[effect] |= key
			m.write(f, w, opAccept)
		})
	}
}

// expire emits the step in which a worker skips its call because the message has expired (worker/W9). In the product
// that happens only on an existing queue, where an operator replays the dead letter. In the model, the reconciler
// examines the dead letter instead.
func (m *model) expire(s state, w int) {
	if !m.rules.expiresAnyTask && m.rules.effect(m.records.list[s.slot[w].view].claim()) != journal.EffectNone {
		return
	}
	m.fault(s, "does not call, its message has expired:", w, func(t *state) {
		if t.slot[w].fresh && t.effects != [2]uint8{} && m.checks(expiredHalfDone) {
			t.violation = expiredHalfDone
		}
		m.write(t, w, opExpire)
	})
}

// reach applies a request that arrives at the downstream, unless the downstream already knows its key.
func (s *state) reach(effect uint8, key keys) {
	if s.keyKnown[effect]&key != 0 {
		return
	}
	s.effects[effect]++
	s.keyKnown[effect] |= key
	if s.effects[effect] > 1 {
		s.violation = secondEffect
	}
}

// longCall emits the possible ends of a call during which the worker had to renew its lease. The renewal may have
// failed, or found a cancel request.
func (m *model) longCall(s state, w int) {
	step, _, _ := m.pendingStep(&s, w)
	s.slot[w].long = false
	t := s
	m.onResponse(&t, w)
	m.emit(t, "gets the response to its long call:", w)
	if !s.slot[w].trust || step.Idempotent && m.records.list[s.slot[w].view].cancel {
		m.unknown(&s, w, opCounted)
		m.emit(s, "cuts off its long call:", w)
	}
}

func (m *model) onResponse(t *state, w int) {
	if step, _, _ := m.pendingStep(t, w); step.Poll != nil {
		m.write(t, w, opAccept)
		return
	}
	m.applied(t, w)
}

func (m *model) applied(t *state, w int) {
	step, _, _ := m.pendingStep(t, w)
	if all := m.declared[w]; step == &all[len(all)-1] {
		m.write(t, w, opComplete)
		return
	}
	m.write(t, w, opFinishStep)
}

// poll emits the results of polling an operation that the downstream has accepted for later processing.
func (m *model) poll(s state, w int) {
	t := s
	if s.effects[effectOf(s.slot[w].step)] > 0 {
		m.applied(&t, w)
	} else {
		m.rejected(&t, w)
	}
	m.emit(t, "polls, and the operation has finished:", w)
	m.fault(s, "polls without a result:", w, func(f *state) { m.write(f, w, opUncounted) })
	m.fault(s, "polls without a result until the deadline:", w, func(f *state) { m.fail(f, w, m.rules.pollTimeout) })
}

// lookUp emits the results of a lookup, with which worker w searches for the effect before it fails the task.
func (m *model) lookUp(s state, w int) {
	t, view := s, m.records.list[s.slot[w].view]
	if s.effects[effectOf(s.slot[w].step)] > 0 {
		m.applied(&t, w)
	} else {
		m.write(&t, w, m.rules.notFound)
	}
	m.emit(t, "looks up the effect:", w)
	m.fault(s, "looks up the effect and gives up:", w, func(f *state) { m.write(f, w, opFail) })
	if view.callStarted || s.slot[w].outcome == windowOutcome {
		m.fault(s, "looks up the effect and will try again:", w, func(f *state) { m.write(f, w, opLookup) })
	}
}

// unknown models what journal.Decide does after a call with an unknown outcome. If the task is retried, the last
// argument selects the write that releases the claim; opCounted spends a try.
func (m *model) unknown(t *state, w int, release op) {
	step, _, _ := m.pendingStep(t, w)
	switch view := m.records.list[t.slot[w].view]; {
	case view.accepted:
		m.write(t, w, opUncounted)
	case !step.Idempotent:
		m.fail(t, w, unknownOutcome)
	case view.keyExpired && !step.AtLeastOnce:
		m.fail(t, w, windowOutcome)
	case release == opCounted && view.failures+1 >= maxTries:
		m.fail(t, w, exhaustedOutcome)
	default:
		m.write(t, w, release)
	}
}

// lostLastTry reports whether interrupted attempts have spent the tries of an at-least-once step (worker/W14).
func (r record) lostLastTry(step *handler.Step) bool {
	retry := handler.RetryPolicy{Attempts: maxTries, Declared: true}
	return step.AtLeastOnce && r.claim().LostLastTry(*step, retry, int(r.starts)-1)
}

func (m *model) notApplied(t *state, w int) {
	step, _, _ := m.pendingStep(t, w)
	if view := m.records.list[t.slot[w].view]; step.Idempotent && !step.AtLeastOnce && view.keyExpired && m.rules.effect(view.claim()) == journal.EffectUnknown {
		m.fail(t, w, windowOutcome)
		return
	}
	m.write(t, w, opRelease)
}

func (m *model) rejected(t *state, w int) {
	effect := m.rules.effect(m.records.list[t.slot[w].view].claim())
	m.fail(t, w, outcome(slices.Index(failures, journal.Failure{Reason: message.DownstreamRejected, Outcome: effect})))
}

func (m *model) fail(t *state, w int, o outcome) {
	t.slot[w].outcome = o
	step, _, _ := m.pendingStep(t, w)
	if view := m.records.list[t.slot[w].view]; step.Lookup != nil && !view.accepted && !view.cancel && failures[o].Outcome == journal.EffectUnknown {
		t.slot[w].phase, t.slot[w].op = lookingUp, noOp
		return
	}
	m.write(t, w, opFail)
}
