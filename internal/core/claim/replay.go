package claim

import (
	"cmp"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Eligibility states whether a failed claim can be replayed as it is, or needs more, such as a new idempotency
// key.
type Eligibility int

// What a replay of a claim would need. The zero value means that the claim has not failed.
const (
	ReplayNotFailed      Eligibility = iota
	ReplaySafe                       // a plain replay runs, and can repeat only an at-least-once effect
	ReplayNeedsNewKey                // under the same key, the downstream would only repeat its rejection
	ReplayNeedsAssertion             // an operator must assert that nothing was applied
	ReplayNeedsHandler               // a plain replay is harmless, but needs the handler's previous version
)

// defaultKeyLife is how long after the first call a call may be repeated, if the claim does not record that in
// KeySeconds. It is the default key window, minus the default safety margin and the default call timeout.
const defaultKeyLife = 24*time.Hour - 15*time.Minute - 20*time.Second

// Replay returns what a replay of the claim would need at the given time, assuming that the handler's steps have
// not changed. The caller checks the task's notAfter.
//
// A replay calls only the failed step again. If no call of that step can have been applied, as after a 400, that is safe.
// If one may have been (InDoubt), as after a timeout, it is safe only if the step is idempotent (Repeatable) and the
// downstream still retains its key. Otherwise an operator must check the downstream.
func (c *Claim) Replay(now time.Time) Eligibility {
	switch {
	case c.Status != StatusFailed:
		return ReplayNotFailed
	case c.Failure.Reason == message.OutcomeUnknown, c.Failure.Reason == message.KeyWindowPassed, c.Restored():
		return ReplayNeedsAssertion
	case c.InDoubt() && (!c.Repeatable() || c.Failure.StoredRejection || !c.AtLeastOnce() && !now.Before(c.KeyExpiresAt())):
		return ReplayNeedsAssertion
	case c.Failure.Reason == message.HandlerChanged:
		return ReplayNeedsHandler
	case c.Failure.StoredRejection:
		return ReplayNeedsNewKey
	}
	return ReplaySafe
}

// KeyExpiresAt returns when the pending call's idempotency key can no longer be relied on. After that, a call with
// an unknown outcome cannot safely be repeated.
func (c *Claim) KeyExpiresAt() time.Time {
	return c.Pending.FirstCallAt.Add(cmp.Or(time.Duration(c.KeySeconds)*time.Second, defaultKeyLife))
}

// NewKeyAllowed reports whether a replay may use a new idempotency key: the claim
// has failed, and no call of the pending step can have been applied.
func (c *Claim) NewKeyAllowed() bool {
	return c.Status == StatusFailed && c.Pending.Accepted == nil && !c.InDoubt() && !c.Restored()
}

// StoredError reports whether the downstream keeps returning a stored error for the step's idempotency key,
// although the call may have been applied. Only a replay with an assertion and a new key can then run the step.
func (c *Claim) StoredError() bool {
	return c.Status == StatusFailed && c.Failure.StoredRejection && c.InDoubt()
}

// PermitsNewKey reports whether an operator may request a new idempotency key. If a call may have been applied, the
// operator must assert that it was not, and the downstream must keep returning an error for the old key. An assertion
// alone is not enough, because the old key prevents a second effect if the assertion is wrong.
func (c *Claim) PermitsNewKey(asserted bool) bool {
	return c.NewKeyAllowed() || asserted && c.StoredError()
}

// FailedAsMoved reports whether the task has failed because its call would have been repeated at another place. c may be nil.
func (c *Claim) FailedAsMoved() bool {
	return c != nil && c.Status == StatusFailed && c.Failure != nil && c.Failure.Moved
}

// shortCall is the longest call timeout for which the default replay delay is long enough; see ReplayDelay.
const shortCall = 55 * time.Second

// ReplayDelay returns how long after the task's failure its last call may still take effect. A replay in which an
// operator asserts that nothing was applied must wait this long. base is the configured delay; a call timeout
// longer than shortCall is added to it.
func (c *Claim) ReplayDelay(base time.Duration) time.Duration {
	if c.Status == StatusFailed && c.Pending.IfNotFound { // the run had to wait that long, and has made no call
		return 0
	}
	if timeout := time.Duration(c.CallSeconds) * time.Second; timeout > shortCall {
		return base + timeout
	}
	return base
}

// reopen turns a failed claim into an unfinished one that no worker holds.
func reopen(old Claim, req *Request) Claim {
	next := old
	next.Status, next.Failure, next.Waiting, next.Starts = StatusInProgress, nil, nil, 0
	next.Pending, next.Exclusion.Stale = journal.Pending{}, old.HasStaleRead()
	if next.Workflow != nil {
		next.Edit().Replayed = true
	}
	if req.SameDownstream {
		next.Places = nil
		next.AllowAnyPlace()
	}
	if req.IfNotFound {
		next.Pending = journal.Pending{IfNotFound: true, CallStarted: old.AtMostOnce(), Unrecorded: int(old.Fence), FirstCallAt: old.Pending.FirstCallAt}
		return next
	}
	carried := !req.Asserted && (old.InDoubt() || old.Pending.Accepted != nil)
	if old.Effect() == journal.EffectUnknown && !carried {
		next.ProvenRun = unproven
	}
	switch {
	case req.NewKey && (old.NewKeyAllowed() || req.Asserted):
		next.KeyRun = req.Run
	case !req.Asserted: // unless the operator asserts that nothing was applied, the new run inherits the state of earlier calls
		next.Pending.Accepted, next.Pending.FirstCallAt = old.Pending.Accepted, old.Pending.FirstCallAt
		if old.InDoubt() {
			// Any attempt so far may have applied the step. Each attempt raised the fence, so this counts them all.
			next.Pending.Unrecorded = int(old.Fence)
		}
	}
	return next
}
