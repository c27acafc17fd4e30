package model

import (
	"time"

	"oneeffect/internal/core/claim"
)

// keepSecret gives the claim of s a secret, or none. Each acquisition must then leave that secret, or else store its own.
// An operator's step must leave it too, unless it is an erase, which must remove it (claim/C60).
func (m *queueModel) keepSecret(s queueState) {
	stored := m.claims.get(s.claim)
	if stored == nil || stored.Erasure != nil || stored.AwaitsMessage() {
		return
	}
	c := *stored
	for had, want := range map[string]string{"": "second", "first": "first"} {
		c.Secret = had
		for _, p := range payloads {
			for _, kind := range messageKinds {
				for _, run := range []int{c.Run, c.Run + 1} {
					req := queueMessage{p, run, kind}.request()
					req.Secret = "second"
					next, state, write := m.rules.acquire(new(c), time.Hour, req, "worker", flowPolicy)
					m.require(&s, state.Kind == claim.Acquired && next.Secret == want || state.Kind != claim.Acquired && (!write || next.Secret == had), secretChanged)
				}
			}
		}
	}
	c.Secret = "first"
	for _, change := range []queueChange{m.stop, m.signal, resolveStep} {
		next, write, _ := change(new(c), time.Hour)
		m.require(&s, !write || next.Secret == c.Secret, secretChanged)
	}
	erased, write, _ := m.rules.erase(c, time.Hour, claim.Erasure{})
	if m.require(&s, !write || erased.Secret == "", erasedDataStored); s.violation != noViolation {
		m.emit(s, "a worker with package sqltx gets the task")
	}
}
