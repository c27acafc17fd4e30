package claim

import (
	"time"

	"oneeffect/internal/message"
)

// On an existing queue, a workflow has two messages after a signal: the scheduled message for the wait's timeout,
// and the wake-up message that the signal sends. Both would become dead letters if the task failed. So only one,
// the carrier, continues the workflow, and the other is dropped.
//
// Claim.Superseded cannot decide that here, because no reconciler would replace a message that it dropped in
// error. A message is dropped only for a permanent reason, so no other delivery of that message can become the
// carrier later (C27).

// Carrier identifies the message that continues a workflow on an existing queue. Retries of that message count as
// the same message.
type Carrier struct {
	WakeUp  string    `json:"wakeUp,omitzero"`  // the id of a signal's wake-up message; empty for the producer's message
	Signals int       `json:"signals,omitzero"` // the claim's SignalCount when the wake-up was sent
	Since   time.Time `json:"since"`            // when this message became the carrier
}

// handedOver reports whether the request's message can be dropped, because another message continues the workflow.
func (r *Request) handedOver(c *Claim) bool {
	switch {
	case r.WakeUp == c.Carrier.WakeUp, r.Run > c.Run:
		return false
	// A message with a different payload is left to acquisition.otherPayload.
	case !r.hasPayload(c.Fingerprint, c.Digits) && (!r.Resumes || !r.hasReplacedPayload(c)):
		return false
	// This is the producer's message. If it was enqueued after the carrier took over, it is a resend. A resend is
	// not dropped, because the carrier may be lost.
	case r.WakeUp == "":
		return r.Schedule.QueuedAt.Before(c.Carrier.Since)
	}
	return r.Signals <= c.Carrier.Signals || r.Run < c.Run || c.Status == StatusFailed
}

// handOver records in next that the request's message now continues the workflow, if that message is a signal's
// wake-up or starts a new run.
func (r *Request) handOver(old, next *Claim) {
	if r.WakeUp != old.Carrier.WakeUp && (r.WakeUp != "" || next.Run > old.Run) {
		next.Carrier = Carrier{WakeUp: r.WakeUp, Signals: min(r.Signals, old.SignalCount()), Since: r.Now()}
	}
}

// SignalFormat is the database format that signals on an existing queue require. An earlier
// worker would stop the workflow, and would dead-letter both of its messages.
const SignalFormat = message.Format4

// SignalFeature is the feature's name in the error for a database below SignalFormat.
const SignalFeature = "signals on an existing queue"
