package model

import "oneeffect/internal/core/handler"

// transactional makes a step one of package sqltx. handler.Step has no field for that, so the model names it in Digest.
func transactional(s *handler.Step) { s.Digest = transaction }

const transaction = "transaction"

// ruleOut emits the call that is rolled back, and proves that no earlier call was applied (worker/W16). The database
// makes it wait for a transaction in flight, and then bars an earlier attempt that has not begun its own.
func (m *model) ruleOut(s state, w int, effect uint8, key keys) {
	m.fault(s, "calls, rolls back, and rules out earlier calls:", w, func(f *state) {
		f.sentWithKey[effect] &^= key
		other := &f.slot[1-w]
		if m.rules.barsEarlierAttempts && other.fence < f.slot[w].fence && other.phase == calling {
			other.phase, other.trust = holding, false // its insert fails, as if it had skipped the call
		}
		m.write(f, w, opRuleOut)
	})
}
