package claim

import (
	"crypto/rand"
	"encoding/hex"
	"time"

	"oneeffect/internal/core/journal"
)

// A holder applies one of the methods below to its own copy of the claim, and writes the result. After an ETag
// conflict, it reads the stored claim and applies the same method to that.

// StartCall records that a non-idempotent call is about to be made, unless the task
// was cancelled.
func (c *Claim) StartCall() { c.Pending.CallStarted = !c.CancelRequested }

// WithdrawCall clears callStarted, to record that the pending step's call was not made, or not applied.
func (c *Claim) WithdrawCall() { c.Pending.CallStarted = false }

// Complete stores the task's result.
func (c *Claim) Complete(r Result) {
	c.Status, c.Result, c.Pending.Accepted = StatusCompleted, &r, nil
	c.EnqueuedAt = time.Time{} // only an attempt needs it, and a smaller claim costs less
	c.endAttempt(EndCompleted)
}

// Fail ends the run without a result. A failure with a rejection cancels a child (C37).
func (c *Claim) Fail(f journal.Failure) {
	c.Status = StatusFailed
	c.Journal.Fail(f)
	c.CancelRequested = c.CancelRequested || f.Rejection != nil
	c.stopIfCancelled()
	c.endAttempt(EndFailed + f.Reason)
}

// Release gives up the claim before its lease expires. The attempt then does not count towards MaxStarts (C8).
// Release changes nothing if the signal that the holder would wait for has arrived (C17).
func (c *Claim) Release(p journal.Pause) {
	if p.Suspended && c.Signalled() && !c.CancelRequested {
		return
	}
	c.noteConflict(p)
	c.Pause(p)
	waiting := Waiting{Reason: WaitRetrying, Description: p.Description, Fence: c.Fence}
	switch {
	case p.ExclusionWait != nil:
		waiting = c.exclude(*p.ExclusionWait)
	case p.HandlerChanged:
		waiting.Reason = WaitHandlerChanged
	case p.Suspended && c.Workflow.Wait.Awaited() != nil:
		waiting.Reason = WaitSignal
	case p.Suspended:
		waiting.Reason = WaitSleeping
	case c.Children.Open > 0:
		waiting.Reason = WaitChildren
	case c.Pending.Accepted != nil:
		waiting.Reason = WaitPolling
	case p.Lookup:
		waiting.Reason = WaitLookup
	}
	c.Released, c.NotBefore, c.Waiting = true, p.Until, &waiting
	c.Starts--
	c.stopIfCancelled()
	c.endAttempt(EndReleased)
	if n := len(c.Attempts); n > 0 && p.Suspended && c.Released {
		c.Attempts[n-1].Wait = p.Description
	}
}

func (c *Claim) stopIfCancelled() {
	if c.CancelRequested {
		c.Status, c.Released, c.NotBefore, c.Waiting = StatusCancelled, false, time.Time{}, nil
		c.endAttempt(EndCancelled)
	}
}

// Proof is what a holder learns about its unconfirmed write by reading the claim again (claim/C9).
type Proof int

// The values of Proof. The zero value is invalid.
const (
	_       Proof = iota
	Applied       // the write is stored
	NotYet        // the write is not stored, but may still arrive: send it again with the ETag just read
	Fenced        // the write can never be stored: the claim has another holder, or is finished
)

// ReadBack decides from the stored claim whether a holder's write was applied. Only the nonce, a random id that each
// write stores in the claim, proves that it was: the holder's earlier writes have the same owner and fence.
func ReadBack(current *Claim, owner string, fence int64, mine func(nonce string) bool) Proof {
	switch {
	case current != nil && mine(current.Nonce):
		return Applied
	case current != nil && current.Status == StatusInProgress && current.Owner == owner && current.Fence == fence:
		return NotYet
	}
	return Fenced
}

// AcquiredBy reports whether owner holds the claim, which shows that its acquisition succeeded even if the response
// was lost. Each acquisition uses a unique owner value, so no other acquisition can have written that value (C9).
func AcquiredBy(current Claim, owner string) bool {
	return current.Owner == owner && current.held()
}

// Nonce returns 64 random bits in hex, enough to distinguish the writes of one claim.
func Nonce() string {
	var b [8]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}
