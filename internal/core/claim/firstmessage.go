package claim

import "time"

// A producer may resend a task's message under another MessageId, and the resend may continue the task. A handler that
// derives an idempotency key from that id must still send the same key, so the claim records the id (C40).

// FirstMessage names the message under which a task of an existing queue first ran with its present payload.
type FirstMessage struct {
	ID         string `json:"id"`                  // the producer's MessageId
	RepairedIn int    `json:"repairedIn,omitzero"` // Claim.RepairedIn at that time; a later repair makes the record obsolete
}

// FirstMessageID returns the MessageId that the task's handler gets. It returns false if the task has not run with its
// present payload, or has first run on a worker that records no id.
func (c *Claim) FirstMessageID() (string, bool) {
	if c.FirstMessage == nil || c.FirstMessage.RepairedIn != c.RepairedIn() {
		return "", false
	}
	return c.FirstMessage.ID, true
}

// noteFirstMessage records the message of the attempt that is about to start, unless an earlier attempt has had the
// present payload. That one may have used another id.
func (c *Claim) noteFirstMessage(from *Origin, enqueuedAt time.Time) {
	if from != nil && c.EnqueuedAt.IsZero() {
		c.EnqueuedAt = enqueuedAt.UTC()
	}
	_, recorded := c.FirstMessageID()
	if n := len(c.Attempts); from != nil && !recorded && (n == 0 || c.Attempts[n-1].KeyRun < min(c.KeyRun, c.RepairedIn())) {
		c.FirstMessage = &FirstMessage{ID: from.MessageID, RepairedIn: c.RepairedIn()}
	}
}

// IsOfMessage reports whether the message with this MessageId has created the claim, or was the first to run under it.
// c may be nil.
func (c *Claim) IsOfMessage(id string) bool {
	if c == nil || c.Origin == nil || id == "" {
		return false
	}
	if c.Erasure != nil {
		id = ErasedMessageID(id)
	}
	return c.Origin.MessageID == id || c.FirstMessage != nil && c.FirstMessage.ID == id
}
