package model

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// restore takes s as the point of a restore, after which anything may have happened. No message may then run the task,
// and no operator may repair it or resolve one step, but an assertion must continue it (claim/C49).
func (m *queueModel) restore(s queueState) {
	c, failed := claim.Restore(m.claims.get(s.claim), 0, time.Time{}, "operator")
	if !failed {
		return
	}
	result := func(change queueChange) string {
		_, _, result := change(new(c), 0)
		return result
	}
	for run := 1; run <= c.Run+2; run++ {
		for _, p := range payloads {
			for _, kind := range messageKinds {
				m.require(&s, result(m.acquire(queueMessage{p, run, kind})) != acquired, secondEffect)
			}
		}
	}
	m.require(&s, c.Repairable() != nil && result(resolveStep) == refused && c.Effect() == journal.EffectUnknown, secondEffect)
	asserted := queueMessage{payloadOf(&c), c.Run + 1, plainMessage}.request()
	asserted.Asserted = true
	_, state, _ := claim.Acquire(&c, 0, asserted, "worker", flowPolicy)
	if m.require(&s, state.Kind == claim.Acquired || c.CancelRequested, neverFinishes); s.violation != noViolation {
		m.emit(s, "the database is restored")
	}
}
