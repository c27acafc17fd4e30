package model

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// restore takes s as the point of a restore, after which anything may have happened. No message may then run the task,
// and no operator may repair it or resolve one step, but an assertion must continue it (claim/C49).
func (m *queueModel) restore(s queueState) {
	for len(m.restored) <= int(s.claim) {
		m.restored = append(m.restored, false)
	}
	if m.restored[s.claim] {
		return
	}
	m.restored[s.claim] = true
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
	_, state, _ := claim.Acquire(&c, 0, claim.Request{
		Identity: payloadOf(&c).identity(), Replay: claim.Replay{Run: c.Run + 1, Asserted: true},
		Handler: claim.Handler{Plan: journal.NextStep(queueStep, 0), KeyWindow: journal.KeyWindow{Length: time.Hour}},
		Source:  claim.ExistingQueue, NotAfter: later, Now: func() time.Time { return now },
	}, "worker", flowPolicy)
	if m.require(&s, state.Kind == claim.Acquired || c.CancelRequested, neverFinishes); s.violation != noViolation {
		m.emit(s, "the database is restored")
	}
}
