package model

import "oneeffect/internal/core/handler"

// conflicts emits the calls with a key that get a 409 (worker/W19). A gateway's repeat gets one while the request
// before it is applied. That happens once, and before any second 409, and the key's later calls get the stored response.
// Any other 409 may be a rejection, or the response to a key that an earlier attempt still uses.
func (m *model) conflicts(s state, w int, effect uint8, key keys) {
	if s.gatewayRepeated {
		return
	}
	view := m.records.list[s.slot[w].view]
	if m.rules.confirmsConflict(view.claim()) {
		if !m.faultless { // the first 409 has counted as the fault
			m.write(&s, w, opRuleOut)
			m.emit(s, "calls, and gets a second 409:", w)
		}
		return
	}
	decide := func(f *state) {
		switch {
		case view.unrecorded > 1:
			m.unknown(f, w, opCounted)
		case m.rules.doubtsConflict:
			m.unknown(f, w, opConflict)
		default:
			m.rejected(f, w)
		}
	}
	m.fault(s, "calls, and gets a 409:", w, decide)
	m.fault(s, "calls, it is applied, and a gateway's repeat gets a 409:", w, func(f *state) {
		f.gatewayRepeated = true
		f.reach(effect, key)
		decide(f)
	})
}

func patient(s *handler.Step) { s.RetryIfNotApplied = true }

// askedToWait emits the non-idempotent calls that get a 429, or a 503 after their effect (worker/W20).
func (m *model) askedToWait(s, reached state, w int, step *handler.Step) {
	decide := func(kind handler.Kind) func(*state) {
		return func(f *state) {
			if m.rules.waits(*step, handler.Outcome{Kind: kind, Retry: handler.Free}) {
				m.withdrawCall(f, w)
			} else {
				m.unknown(f, w, opUncounted)
			}
		}
	}
	m.fault(s, "calls, and gets a 429:", w, decide(handler.NotApplied))
	m.fault(reached, "calls, it is applied, and gets a 503:", w, decide(handler.Unknown))
}
