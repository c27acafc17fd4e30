package deadletter

import (
	"cmp"
	"time"

	"oneeffect/internal/claim"
)

// Verdict is the replay eligibility of a dead letter or a failed execution.
type Verdict string

// The verdicts.
const (
	Inert           Verdict = "inert"            // there is nothing to replay for this message
	PayloadConflict Verdict = "payload conflict" // the message differs from its record
	AlreadyDone     Verdict = "already done"     // the execution or claim is completed
	HorizonExpired  Verdict = "horizon expired"  // too old, out of runs, or without its claim
	OutcomeUnknown  Verdict = "outcome unknown"  // a replay needs an assertion
	RejectionStored Verdict = "rejection stored" // a replay needs a new key to make progress
	HandlerChanged  Verdict = "handler changed"  // a replay runs only on the previous handler
	Safe            Verdict = "safe"             // a replay runs, and causes no second effect
)

// NeedsCheck reports whether an operator must check for an effect before a discard.
// HorizonExpired counts because it replaces OutcomeUnknown as a dead letter ages.
func (v Verdict) NeedsCheck() bool {
	return v == OutcomeUnknown || v == HorizonExpired || v == HandlerChanged
}

// wording is the advice that differs between a Task and a Message, because one names the
// API's fields and the other taskctl's flags.
type wording struct{ safe, rejectionStored, storedError, outcomeUnknown string }

// judgeClaim returns the verdict that a claim alone implies, with its advice. A claim
// that has not failed is Safe: the caller must check for a call in progress.
func judgeClaim(c *claim.Claim, now time.Time, w wording) (Verdict, string) {
	switch c.Replay(now) {
	case claim.ReplayNeedsAssertion:
		if c.StoredError() {
			return OutcomeUnknown, w.storedError
		}
		return OutcomeUnknown, w.outcomeUnknown
	case claim.ReplayNeedsHandler:
		return HandlerChanged, c.HandlerAdvice()
	case claim.ReplayNeedsNewKey:
		return RejectionStored, w.rejectionStored
	}
	return Safe, cmp.Or(c.SafeAdvice(), w.safe)
}

// repeatsError starts the advice for a claim whose StoredError is true.
func repeatsError(c *claim.Claim) string {
	return c.PendingCall() + " may have succeeded, and the downstream repeats its error under this key"
}
