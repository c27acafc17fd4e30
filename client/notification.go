package client

import "time"

// Notification is the JSON body of a message on the orchestrator's -notify-topic.
// Delivery is at least once and unordered: deduplicate by ID.
type Notification struct {
	ID   string `json:"id"`
	Type string `json:"type,omitzero"` // ExecutionCompleted, ExecutionFailed or ExecutionCancelled
	Data struct {
		ExecutionID     string    `json:"executionId,omitzero"`
		OrchestrationID string    `json:"orchestrationId,omitzero"`
		Type            string    `json:"type,omitzero"`
		Status          Status    `json:"status,omitzero"`
		Run             int       `json:"run,omitzero"`
		EndedAt         time.Time `json:"endedAt,omitzero"`
		ResultRef       string    `json:"resultRef,omitzero"`
		Reason          string    `json:"reason,omitzero"`
	} `json:"data"`
}
