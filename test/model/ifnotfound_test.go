package model

// replayIfNotFound emits a replay that depends on the step's lookup (claim/C39). Unlike an operator who asserts, this
// one has not looked at the downstream.
func (m *model) replayIfNotFound(s state) {
	if m.records.list[s.cur].claim().CheckIfNotFound() != nil || m.rules.lookupWaits && s.inFlight() {
		return
	}
	if change, _ := m.transition(&s, transitionInput{what: byReplay, withAssertion: true}); change.Status != "" {
		m.fault(s, "an operator replays if the lookup finds nothing", noWorker, func(t *state) {
			t.applyChange(change, 0)
			t.asserted, t.ifNotFound = false, true
		})
	}
}

// lookUpFirst emits the results of the lookup with which such a replay starts.
func (m *model) lookUpFirst(s state, w int) {
	s.slot[w].outcome = unknownOutcome
	t := s
	switch step, _, _ := m.pendingStep(&s, w); {
	case step.Lookup == nil:
		m.write(&t, w, opFail)
		m.emit(t, "has no lookup for the replay:", w)
		return
	case s.effects[effectOf(s.slot[w].step)] > 0:
		m.applied(&t, w)
	default:
		m.write(&t, w, opClearDoubt)
	}
	m.emit(t, "looks up the effect for the replay:", w)
	m.fault(s, "looks up the effect for the replay and gives up:", w, func(f *state) { m.write(f, w, opFail) })
	m.fault(s, "looks up the effect for the replay and will try again:", w, func(f *state) { m.write(f, w, opLookup) })
}
