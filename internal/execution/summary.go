package execution

import "time"

// Summary is an execution in a list. Its size does not depend on the payload or history.
type Summary struct {
	ExecutionID string    `json:"executionId"`
	Type        string    `json:"type"`
	Status      Status    `json:"status"`
	Run         int       `json:"run"`
	CreatedAt   time.Time `json:"createdAt"`
	RunAt       time.Time `json:"runAt,omitzero"`
	EndedAt     time.Time `json:"endedAt,omitzero"`
	Reason      string    `json:"reason,omitzero"` // of its failure
	ETag        ETag      `json:"etag"`
}

// Filter selects executions with any of the statuses and any of the types. An empty list
// matches all.
type Filter struct {
	Statuses []Status
	Types    []string
	Since    time.Time // a whole second; if set, only executions created then or later
}
