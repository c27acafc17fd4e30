package wire

import (
	"encoding/json"
	"time"
)

// Status is the state of an execution.
type Status string

// Summary is the short form of an execution that list responses contain.
type Summary struct {
	Key         string    `json:"key,omitzero"` // the idempotency key of the submission, unless it was generated
	ExecutionID string    `json:"executionId"`
	Type        string    `json:"type"`
	Status      Status    `json:"status"`
	Run         int       `json:"run"`
	CreatedAt   time.Time `json:"createdAt"`
	RunAt       time.Time `json:"runAt,omitzero"`
	EndedAt     time.Time `json:"endedAt,omitzero"`

	// These fields are set only in a list of executions.
	Reason string `json:"reason,omitzero"` // why the execution failed
	ETag   ETag   `json:"etag"`
}

// ETag identifies a version of an execution.
type ETag string

// Repair is a replacement of an execution's payload.
type Repair struct {
	Run    int             `json:"run"` // the first run with the new payload
	At     time.Time       `json:"at"`
	By     string          `json:"by,omitzero"`
	Reason string          `json:"reason"`
	Before json.RawMessage `json:"before"`
	After  json.RawMessage `json:"after"`
}

// Cause explains why an execution failed or is waiting.
type Cause struct {
	Reason      string    `json:"reason"`
	Description string    `json:"description,omitzero"`
	Until       time.Time `json:"until,omitzero"` // the next attempt, or the end of a workflow's wait, if known
}

// Attempt is one worker's attempt at a task.
type Attempt struct {
	Fence  int64     `json:"fence"`                 // its fencing token
	Owner  string    `json:"owner"`                 // the worker, as three parts: pod/random process ID/random attempt ID
	At     time.Time `json:"at"`                    // when the attempt started, by the clock of Service Bus
	End    string    `json:"end"`                   // how it ended; empty while it runs
	Trace  string    `json:"trace,omitzero"`        // W3C traceparent of the delivery, if it is sampled
	Busy   int       `json:"busySeconds,omitzero"`  // how long the delivery waited for the previous lease to expire
	Lease  int       `json:"leaseSeconds,omitzero"` // its lease duration, if the next attempt had a different one
	KeyRun int       `json:"keyRun,omitzero"`       // the run in which a replay or repair chose new idempotency keys, if any

	Wait  string `json:"wait,omitzero"`  // the sleep or wait for a signal with which the attempt ended
	Calls []Call `json:"calls,omitzero"` // the attempt's requests to the downstream, oldest first
}

// Call is one request to the downstream.
type Call struct {
	Step    string `json:"step,omitzero"`    // empty for a handler without steps
	Kind    string `json:"kind,omitzero"`    // "poll", "lookup", or empty for the step's own call
	Status  int    `json:"status,omitzero"`  // HTTP status, if there was a response
	Ms      int64  `json:"ms"`               // the duration in milliseconds
	Effect  string `json:"effect"`           // applied, accepted, not applied or unknown
	Error   string `json:"error,omitzero"`   // a summary of the failure
	Excerpt string `json:"excerpt,omitzero"` // up to 512 bytes of the error body: never log or trace it
	Sent           // empty for a poll or lookup, and if nothing was sent
}

// Finished is the data of the notification that an execution has reached a final state. It carries no payload, result
// value or error text: subscribers read those from the API.
type Finished struct {
	ExecutionID     string    `json:"executionId,omitzero"`
	OrchestrationID string    `json:"orchestrationId,omitzero"`
	Type            string    `json:"type,omitzero"`
	Status          Status    `json:"status,omitzero"`
	Run             int       `json:"run,omitzero"`
	EndedAt         time.Time `json:"endedAt,omitzero"`
	ResultRef       string    `json:"resultRef,omitzero"`
	Reason          string    `json:"reason,omitzero"`
}
