package delivery

import "time"

// Dead is a message in a dead-letter queue. It is only a hint about its execution: a worker or
// Service Bus wrote the reason, and the body may be invalid.
type Dead struct {
	Metadata
	Sequence      int64 // its sequence number in the dead-letter queue
	MessageID     string
	CorrelationID string
	Body          []byte
	Reason        string
	Description   string
	EnqueuedAt    time.Time // when the message was enqueued, not when it was dead-lettered
	DeliveryCount int
}
