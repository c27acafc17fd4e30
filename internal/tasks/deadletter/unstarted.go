package deadletter

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// A message that expires leaves its claim IN_PROGRESS, so that sending it again runs the task. But an operator
// can replace the payload (a repair) only in a FAILED claim. A repair therefore first marks the claim FAILED,
// which also stops any retry that is still queued.

// noteUnstarted sets m.unstarted, which lets a repair mark the claim FAILED. It does so only if no worker holds the
// claim and nothing was applied. A repair normally has to wait until any scheduled retry is due. But if this dead
// letter is the expired retry message itself, the retry is treated as due.
func (m *Message) noteUnstarted(now time.Time) {
	if !m.Claim.Unstarted() {
		return
	}
	if m.expired() {
		now = message.Latest(now, m.Claim.NotBefore)
	}
	m.unstarted = &claim.Execution{ID: m.ClaimID, Run: m.Claim.Run, DeadLetter: message.MessageExpired, Now: now, NotAfter: now}
}

// stopped returns m with its claim marked FAILED in memory, so that an operator can replace the payload. It changes
// nothing if a worker holds the claim or a call may have been applied.
func (m Message) stopped() Message {
	if m.unstarted == nil {
		return m
	}
	if failed, _, write := claim.Examine(m.Claim, m.claimAge, *m.unstarted, "", m.policy()); write {
		m.Claim, m.abandoned, m.unstarted = &failed, m.unstarted, nil
	}
	return m
}

// For returns m prepared for a replay with options o. If o replaces the payload of a task that has not started, the
// result's claim may be marked FAILED, but only in memory. Call FailAbandoned on the result to store that status
// before sending the replay.
func (m Message) For(o ReplayOptions) Message {
	if m.Repairs(o) {
		return m.stopped()
	}
	return m
}
