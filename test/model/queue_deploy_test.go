package model

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// checkClaimOnce runs the checks that depend only on the claim of s, unless an earlier state had that claim.
func (m *queueModel) checkClaimOnce(s queueState) {
	if m.checked == nil {
		m.checked = map[int]bool{}
	}
	if !m.checked[int(s.claim)] {
		m.checked[int(s.claim)] = true
		m.restore(s)
		m.deployPrevious(s)
		m.keepSecret(s)
	}
}

// deployPrevious gives the task's type another handler, and keeps the old one as a previous handler. If the task may have
// had an effect, every message must then get the decision that it got before, and the old handler (claim/C55).
func (m *queueModel) deployPrevious(s queueState) {
	stored := m.claims.get(s.claim)
	if stored == nil || stored.Effect() == journal.EffectNone {
		return
	}
	current := claim.Handler{Version: "2", Listed: true, Plan: journal.PlanOf([]handler.Step{{Name: "pay", Idempotent: true}})}
	for _, version := range []string{"1", ""} { // release 0.8.0 stores none
		c := *stored
		c.HandlerVersion = version
		for _, run := range []int{c.Run, c.Run + 1} {
			for _, kind := range messageKinds {
				before := queueMessage{payloadOf(&c), run, kind}.request()
				before.Version = "1"
				after := before
				after.Handler, after.Previous = current, []claim.Handler{before.Handler}
				_, want, _ := claim.Acquire(new(c), time.Hour, before, "worker", flowPolicy)
				next, got, _ := m.rules.acquire(new(c), time.Hour, after, "worker", flowPolicy)
				if m.require(&s, got.Kind == want.Kind && got.Reason == want.Reason, neverFinishes); got.Kind == claim.Acquired {
					m.require(&s, next.Candidates(current, after.Previous)[0].Version == "1", secondEffect)
				}
			}
		}
	}
	if s.violation != noViolation {
		m.emit(s, "the handler is replaced")
	}
}
