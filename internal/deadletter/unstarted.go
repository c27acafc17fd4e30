package deadletter

import (
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// A message that expires leaves its claim IN_PROGRESS, so that sending it again runs the task. But an operator
// can replace the payload (a repair) only in a FAILED claim. A repair therefore first marks the claim FAILED,
// which also stops any retry that is still queued.

// noteUnstarted records in m that a repair may mark the claim FAILED, if no worker holds the claim and nothing was
// applied. If a retry is scheduled, the repair must wait until that retry is due. It need not wait if this dead letter
// is the retry message itself, which has expired.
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
