package message

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"time"
)

// ErrNoProbe is returned by a handler.Step.Probe that has no way to check whether the downstream has recovered from the
// given class of failure.
var ErrNoProbe = errors.New("no health probe is declared")

// Limits restrict one task type. Zero means no limit.
type Limits struct {
	Concurrency int     // the most tasks that run at once in one worker process
	Rate        float64 // calls per second of one worker process
	FleetRate   Rate    // the limit for all workers together
}

// Rate is a number of calls per period.
type Rate struct {
	Calls  float64
	Period time.Duration
}

// PlanDigest returns a value for handler.Step.Digest from everything that identifies a request
// to the downstream: key placement and form, method, and URL and body templates.
func PlanDigest(parts ...string) string { return hex.EncodeToString(hashParts(parts)[:8]) }

func hashParts(parts []string) []byte {
	h := sha256.New()
	for _, part := range parts {
		h.Write(fmt.Appendf(nil, "%d:%s", len(part), part))
	}
	return h.Sum(nil)
}

// Call is the input with which a handler makes one downstream request.
type Call struct {
	// Places, if any, are where an earlier call with an unknown outcome has sent its idempotency keys. The first request
	// with a key must go to one of them.
	Places []string

	Key     string // the idempotency key; empty for a non-idempotent step
	Task    string // the execution id, for logs and traces; do not use it as an idempotency key
	Type    string
	Step    string // empty for a task that is one call
	Payload jsontext.Value
	Results map[string]StepResult // the results of the earlier steps, by name

	// FirstCallAt is the start of the key window, by the clock of Service Bus. Once a call may have been applied, all
	// later attempts get the same value.
	FirstCallAt time.Time
	Operation   string // for Poll: Operation.Ref of the accepted call
	OriginalKey string // standalone mode: the key found in the message
	// NewKey is an idempotency key for a step that is not declared idempotent, but sends a key anyway. It is set only
	// if Key is empty and an operator's replay or repair has chosen new keys.
	NewKey string

	// OperationDigest is for Poll: Operation.Digest of the accepted call. It is empty if a worker of an older
	// release stored the operation.
	OperationDigest string

	Attempt int    // counts the acquisitions of the task's claim, from 1
	Round   int    // the workflow's round, from 1; each Continue adds 1
	Source  Source // standalone mode: the task's message

	// Trial is set if the call tests whether a failed downstream has recovered. It should use a new connection, because
	// the downstream's name may now point at another server.
	Trial bool

	// Barred, if set, returns why the call must no longer start, or "". A handler that has waited before its request,
	// such as for an access token, calls Barred just before it sends the request.
	Barred func() string

	// Progress, if set, receives the values that a Go handler reports.
	Progress Progress

	// Owner, if set, is the task's claim.
	Owner Owner
}

// Owner lets a step tell its own record in a downstream from that of an earlier task with the same idempotency key.
type Owner interface {
	// Secret returns a random text that only the task's claim stores, until it is erased.
	Secret(context.Context) (string, error)
	// Attempted reports whether an earlier attempt may have called the pending step with this FirstCallAt, in Unix seconds.
	Attempted(firstCall int64) bool
}

// Progress receives a task's progress, as a value for encoding/json. Any goroutine may use it.
type Progress interface{ Set(value any) }

// Source provides a task's original Service Bus message. It builds the message on demand, because few handlers
// read it.
type Source interface{ Original() Original }

// Original is a message of an existing queue as its producer sent it, without the changes made by a retry or
// replay.
type Original struct {
	Body          []byte
	Payload       []byte // JSON
	Properties    map[string]any
	MessageID     string
	Subject       string
	CorrelationID string
	SessionID     string
	EnqueuedAt    time.Time
}

// Original makes a message its own Source.
func (m Original) Original() Original { return m }

// StepResult is the stored result of a finished step.
type StepResult struct {
	Ref   string         `json:"resultRef"`      // the id or URL of the effect
	Value jsontext.Value `json:"value,omitzero"` // the JSON that later steps read
	Large LargeValue     `json:"large,omitzero"` // set if the claim does not contain Value
}

// FailureClass is a kind of downstream failure that counts towards opening a circuit breaker.
type FailureClass string

// The failure classes. The empty class means a success, or an error that concerns only one task and so does not
// indicate an outage.
const (
	FailureConnection   FailureClass = "connection"
	FailureTimeout      FailureClass = "timeout"
	FailureUnauthorized FailureClass = "unauthorized" // 401
	FailureThrottled    FailureClass = "throttled"    // 429
	FailureUnavailable  FailureClass = "unavailable"  // 502, 503, 504
)

// Size limits of the texts in a claim, an event and a dead letter, in bytes.
const (
	MaxRef         = 2048
	MaxDescription = 1024
	MaxExcerpt     = 512
	MaxOperation   = 8192
)

// DefaultTimeout limits a call whose handler declares no timeout.
const DefaultTimeout = 20 * time.Second

// DefaultDeadline is how long a task may wait for a downstream, for example during an outage. Such waiting does not
// count against the task's retry limit.
const DefaultDeadline = 24 * time.Hour
