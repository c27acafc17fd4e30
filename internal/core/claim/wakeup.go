package claim

import (
	"time"
)

// On an existing queue, a workflow has two messages after a signal: the scheduled message for the wait's timeout, and
// the wake-up message that the signal sends. Both would become dead letters if the task failed. So only one, called the
// carrier, continues the workflow, and the other is dropped.
//
// The task queue uses Claim.Superseded for this, and relies on the reconciler to resend a message that was dropped in
// error. An existing queue has no reconciler. So here a dropped message must never become the carrier, even if another
// worker is still handling a delivery of it. Otherwise the workflow would be left without a message (claim/C27).

// Carrier identifies the message that continues a workflow on an existing queue. Retries of that message count as
// the same message.
type Carrier struct {
	WakeUp  string    `json:"wakeUp,omitzero"`  // the id of a signal's wake-up message; empty for the producer's message
	Signals int       `json:"signals,omitzero"` // the claim's SignalCount when the wake-up was sent
	Since   time.Time `json:"since"`            // when this message became the one that continues the workflow
}

// handedOver reports whether the request's message can be dropped, because another message continues the workflow.
func (r *Request) handedOver(c *Claim) bool {
	switch {
	case r.WakeUp == c.Carrier.WakeUp, r.Run > c.Run:
		return false
	// Do not drop a message with a different payload here: acquisition.otherPayload handles that conflict.
	case !r.hasPayload(c.Fingerprint, c.Digits) && (!r.Resumes || !r.hasReplacedPayload(c)):
		return false
	// This is the producer's message, not a wake-up. Drop it only if it was enqueued before a wake-up took over the
	// workflow. A later message is a resend by the producer, which the workflow needs if the wake-up is lost.
	case r.WakeUp == "":
		return r.Deadlines.QueuedAt.Before(c.Carrier.Since)
	}
	return r.Signals <= c.Carrier.Signals || r.Run < c.Run || c.Status == StatusFailed
}

// handOver records in the claim's new version that the request's message now continues the workflow. It does so
// only if the message is a signal's wake-up, or starts a new run.
func (r *Request) handOver(old, next *Claim) {
	if r.WakeUp != old.Carrier.WakeUp && (r.WakeUp != "" || next.Run > old.Run) {
		next.Carrier = Carrier{WakeUp: r.WakeUp, Signals: min(r.Signals, old.SignalCount()), Since: r.Now()}
	}
}
