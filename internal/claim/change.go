package claim

import (
	"time"

	"oneeffect/internal/message"
)

// The holder's writes are changes to the claim that it last wrote or read. After a
// conflict, the change is applied again to the claim that was read back.

// Starting records that a non-idempotent call is about to be made, unless the task
// was cancelled.
func Starting(c *Claim) { c.CallStarted = !c.CancelRequested }

// NotStarting records that the call was not made after all.
func NotStarting(c *Claim) { c.CallStarted = false }

// Keeping stores the result of a step, which accounts for every earlier call.
func Keeping(step string, r message.StepResult) func(*Claim) {
	return func(c *Claim) {
		c.Steps = c.Steps.with(step, r)
		c.CallStarted, c.Accepted, c.Lookups, c.CleanFence = false, nil, 0, c.Fence-1
		c.Retries = 0
	}
}

// Completing stores the result.
func Completing(r Result) func(*Claim) {
	return func(c *Claim) {
		c.Status, c.Result, c.Accepted = StatusCompleted, &r, nil
		c.ended(EndCompleted)
	}
}

// Failing ends the run without a result.
func Failing(f Failure) func(*Claim) {
	return func(c *Claim) {
		c.Status, c.Failure = StatusFailed, &f
		if f.Outcome != EffectUnknown {
			c.Accepted = nil // the operation itself failed
		}
		c.stopIfCancelled()
		c.ended(EndFailed + f.Reason)
	}
}

// Release describes an attempt that leaves the task unfinished.
type Release struct {
	NotBefore      time.Time // broker time of the next attempt; zero for at once
	Counted        bool      // the attempt counts towards the handler's limit
	NothingApplied bool      // this attempt did not apply the pending step
	Accepted       *Accepted // the downstream accepted the call: poll next
	Lookup         bool      // the outcome is unknown and the lookup failed: look up next
	Description    string
}

// Releasing gives up the claim before the lease expires.
func Releasing(r Release) func(*Claim) {
	return func(c *Claim) {
		waiting := Waiting{Reason: WaitRetrying, Description: r.Description, Fence: c.Fence}
		switch {
		case r.Accepted != nil:
			c.Accepted, c.CallStarted = r.Accepted, false
		case r.Lookup:
			c.Lookups++
			waiting.Reason = WaitLookup
		case !c.earlierDoubt():
			c.CallStarted = false // set by an unconfirmed write, which no call followed
			if r.NothingApplied {
				c.CleanFence = c.Fence
			}
		}
		if c.Accepted != nil {
			waiting.Reason = WaitPolling
		} else {
			c.Retries++
		}
		c.Released, c.NotBefore, c.Waiting = true, r.NotBefore, &waiting
		c.Starts--
		if r.Counted {
			c.Answered++
		}
		c.stopIfCancelled()
		c.ended(EndReleased)
	}
}

func (c *Claim) stopIfCancelled() {
	if c.CancelRequested {
		c.Status, c.Released, c.NotBefore, c.Waiting = StatusCancelled, false, time.Time{}, nil
		c.ended(EndCancelled)
	}
}

// Proof is what a record that is read back says of a write under a lease (C9).
type Proof int

// The proofs. Its zero is none of them.
const (
	_       Proof = iota
	Applied       // the write is stored
	NotYet        // it is not, but may still arrive: send it again under the ETag just read
	Fenced        // it never will be: the claim has another holder, or is finished
)

// ReadBack decides what became of a write under the lease of owner and fence.
// Only the nonces of that very write prove it: the owner may have written this
// record earlier.
func ReadBack(current *Claim, owner string, fence int64, mine func(w string) bool) Proof {
	switch {
	case current != nil && mine(current.W):
		return Applied
	case current != nil && current.Status == StatusInProgress && current.Owner == owner && current.Fence == fence:
		return NotYet
	}
	return Fenced
}

// AcquiredBy reports whether a record is the grant that a Take asked for. Its owner is
// new for that Take, so the record can be nobody else's, whatever became of the
// response (C9).
func AcquiredBy(current Claim, owner string) bool {
	return current.Owner == owner && current.Status == StatusInProgress && !current.Released
}
