package claim

import (
	"slices"
	"time"

	"oneeffect/internal/core/handler"
)

// Attempt records one acquisition of the claim. It is for display only.
type Attempt struct {
	Fence  int64     `json:"fence"`                 // its fencing token
	Owner  string    `json:"owner"`                 // the worker, as three parts: pod/random process ID/random attempt ID
	At     time.Time `json:"at"`                    // when the attempt started, by the clock of Service Bus
	End    string    `json:"end"`                   // how it ended; empty while it runs
	Trace  string    `json:"trace,omitzero"`        // W3C traceparent of the delivery, if it is sampled
	Busy   int       `json:"busySeconds,omitzero"`  // how long the delivery waited for the previous lease to expire
	Lease  int       `json:"leaseSeconds,omitzero"` // its lease duration, if the next attempt had a different one
	KeyRun int       `json:"keyRun,omitzero"`       // the run in which a replay or repair chose new idempotency keys, if any

	Wait  string       `json:"wait,omitzero"`  // the sleep or wait for a signal with which the attempt ended
	Calls []CallRecord `json:"calls,omitzero"` // the attempt's requests to the downstream, oldest first
}

// The ways in which an attempt ends.
const (
	EndCompleted = "completed"
	EndReleased  = "released"
	EndExpired   = "lease expired" // recorded by the process that took over the claim
	EndCancelled = "cancelled"
	EndResolved  = "resolved" // an operator resolved the task; no worker ran this attempt
	EndFailed    = "failed: " // followed by the reason
)

// CallRecord describes one request to the downstream, for display.
type CallRecord struct {
	Step         string `json:"step,omitzero"`    // empty for a handler without steps
	Kind         string `json:"kind,omitzero"`    // "poll", "lookup", or empty for the step's own call
	Status       int    `json:"status,omitzero"`  // HTTP status, if there was a response
	Ms           int64  `json:"ms"`               // the duration in milliseconds
	Effect       string `json:"effect"`           // applied, accepted, not applied or unknown
	Error        string `json:"error,omitzero"`   // a summary of the failure
	Excerpt      string `json:"excerpt,omitzero"` // up to 512 bytes of the error body: never log or trace it
	handler.Sent        // empty for a poll or lookup, and if nothing was sent
}

// The kinds of downstream request that a claim's history records.
const (
	KindCall   = ""
	KindPoll   = "poll"
	KindLookup = "lookup"
)

// MaxAttempts limits the history to the first attempt and the newest 31.
const MaxAttempts = 32

// AttemptNumber returns the number of the newest attempt, from 1. Once c.Attempts is full, it returns the fence
// instead. That can be higher, because some writes raise the fence without running a handler.
func (c *Claim) AttemptNumber() int {
	if len(c.Attempts) < MaxAttempts {
		return len(c.Attempts)
	}
	return int(c.Fence)
}

// UnknownCall returns the error of the step's last call, if the history shows that its outcome is unknown. It returns ""
// if a later attempt may have made a call that is not recorded.
func (c *Claim) UnknownCall(step string) string {
	attempts := c.Attempts
	if len(attempts) == MaxAttempts {
		attempts = attempts[1:] // attempts are missing after the first
	}
	for _, a := range slices.Backward(attempts) {
		for _, call := range slices.Backward(a.Calls) {
			if call.Kind == KindCall && call.Step == step && call.Effect == handler.Unknown.String() {
				return call.Error
			}
			if call.Kind == KindCall {
				return ""
			}
		}
		if a.End == EndExpired {
			break
		}
	}
	return ""
}

// MaxWorkflowCalls is how many downstream requests the history lists for one attempt of a workflow. Older requests
// are dropped.
const MaxWorkflowCalls = 8

// addAttempt and endAttempt copy c.Attempts before they change it, because other copies of the claim share the
// slice.
func (c *Claim) addAttempt(a Attempt) {
	c.Attempts = append(slices.Clip(c.Attempts), a)
	if len(c.Attempts) > MaxAttempts {
		c.Attempts = append(c.Attempts[:1:1], c.Attempts[len(c.Attempts)-MaxAttempts+1:]...)
	}
}

func (c *Claim) endAttempt(how string) {
	c.Attempts = slices.Clone(c.Attempts)
	if n := len(c.Attempts); n > 0 && c.Attempts[n-1].End == "" {
		c.Attempts[n-1].End = how
	}
}
