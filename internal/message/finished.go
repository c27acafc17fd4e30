package message

import "time"

// Finished is the notification that an execution has reached a final state. It carries
// no payload, result value or error text: subscribers read those from the API.
type Finished struct {
	ExecutionID   string    `json:"executionId"`
	Type          string    `json:"type"`
	Status        string    `json:"status"`
	Run           int       `json:"run"`
	EndedAt       time.Time `json:"endedAt"`
	Orchestration string    `json:"orchestrationId,omitzero"`
	ResultRef     string    `json:"resultRef,omitzero"`
	Reason        string    `json:"reason,omitzero"`
}

var finishedTypes = map[string]string{
	"COMPLETED": "ExecutionCompleted", "FAILED": "ExecutionFailed", "CANCELLED": "ExecutionCancelled",
}

// Message returns the notification as a CloudEvent.
func (f Finished) Message(id string) (Message, error) {
	return SealEvent(id, "/oneeffect/orchestrator", finishedTypes[f.Status], f.ExecutionID, f.EndedAt, f)
}
