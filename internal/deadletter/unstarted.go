package deadletter

import (
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// A message that expires leaves its claim IN_PROGRESS, so that sending it again runs the task. But an operator
// can replace the payload (a repair) only in a FAILED claim. A repair therefore first marks the claim FAILED,
// which also stops any retry that is still queued.

// noteUnstarted prepares to mark the claim FAILED, if no worker holds it and nothing was applied. A scheduled
// retry prevents that until it is due, unless this dead letter is that retry.
func (m *Message) noteUnstarted(now time.Time) {
	if !m.Claim.Unstarted() {
		return
	}
	if m.expired() {
		now = message.Latest(now, m.Claim.NotBefore)
	}
	m.unstarted = &claim.Execution{ID: m.ClaimID, Run: m.Claim.Run, DeadLetter: message.MessageExpired, Now: now, NotAfter: now}
}

// stopped returns m with its claim marked FAILED in memory, if noteUnstarted has found that a repair may do so.
func (m Message) stopped() Message {
	if m.unstarted == nil {
		return m
	}
	if failed, _, write := claim.Examine(m.Claim, m.claimAge, *m.unstarted, "", m.policy()); write {
		m.Claim, m.abandoned, m.unstarted = &failed, m.unstarted, nil
	}
	return m
}

// For prepares m for a replay with options o. If they replace the payload, the claim may be marked FAILED in
// memory. Call FailAbandoned on the result to store that, before sending the replay.
func (m Message) For(o ReplayOptions) Message {
	if m.Repairs(o) {
		return m.stopped()
	}
	return m
}
