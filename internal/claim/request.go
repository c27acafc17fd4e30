package claim

import (
	"time"

	"oneeffect/internal/journal"
)

// Request is one delivery's request for a claim. Its times are broker time.
type Request struct {
	ID          string
	TaskType    string
	Fingerprint string
	Digits      string // message.Digits of the payload
	Origin      *Origin
	Run         int
	Deadline    time.Time // ends the wait for a worker with the claim's plan
	NotAfter    time.Time
	Asserted    bool // an operator asserts that nothing was applied
	NewKey      bool // an operator requests a new idempotency key

	// What the worker's handler declares.
	NoHandler bool // there is none: the claim is never acquired, but records the reason
	Plan      journal.Plan
	Key       journal.KeyWindow
	Timeout   time.Duration // of the longest call

	Now           func() time.Time
	ReadFirst     bool          // a redelivery: a create would conflict anyway
	DuplicateWait time.Duration // how long to wait for another delivery of the task in this process

	Waited time.Duration // since the claim was first found busy, for display
	Trace  string        // W3C traceparent of the delivery, if it is sampled
}

// Policy is the same for every claim of a process.
type Policy struct {
	Lease            time.Duration // whole seconds
	OwnerMargin      time.Duration // the holder stops this long before its lease expires
	ChallengerMargin time.Duration // another worker waits this long after it
	MaxAttempts      int           // limit of Claim.Starts
	Retention        time.Duration // retention of a claim after its last write
}

func (p Policy) leaseSeconds() int { return int(p.Lease / time.Second) }
func (p Policy) ttl() int          { return int(p.Retention / time.Second) }

// State is a claim as one delivery finds or leaves it.
type State struct {
	Kind   Kind
	Wait   time.Duration // Busy: when to request the claim again
	Reason string        // Rejected: why. Busy: WaitNoHandler or WaitHandlerChanged, if this worker cannot run the task
	Claim  Claim
}

// Kind tells a delivery what to do about its task.
type Kind int

// The zero value is no kind.
const (
	_         Kind = iota
	Acquired       // the caller holds the claim: run the task
	Completed      // publish the stored result, perhaps again
	Cancelled      // drop the message
	Busy           // the claim is leased, not yet due, or waiting for another handler
	Failed         // publish the stored failure, perhaps again
	Rejected       // dead-letter the message; the execution is unaffected
)

// String returns the value of the verdict attribute in logs and metrics.
func (k Kind) String() string {
	return [...]string{"undecided", "granted", "done", "withdrawn", "busy", "over", "refused"}[k]
}
