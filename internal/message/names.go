package message

// Dead-letter reasons. A failed claim and its TaskFailed event have the same reason. An
// InvalidMessage has no claim, and a message that is TooOld may have none.
const (
	OutcomeUnknown       = "OutcomeUnknown"       // a non-idempotent call may have been applied
	DownstreamRejected   = "DownstreamRejected"   // the downstream rejected the request permanently
	InvalidPayload       = "InvalidPayload"       // the handler could not build a request from the payload, or a middleware rejected it
	AttemptsExhausted    = "AttemptsExhausted"    // too many interruptions or unknown outcomes
	DeadlinePassed       = "DeadlinePassed"       // the deadline passed while waiting for the downstream
	KeyWindowPassed      = "KeyWindowPassed"      // the idempotency key may have expired at the downstream
	TooOld               = "TooOld"               // the task's notAfter, the latest time at which an attempt may start, has passed
	IdempotencyKeyReused = "IdempotencyKeyReused" // the same execution id was used with two different payloads
	HandlerChanged       = "HandlerChanged"       // the handler changed after a step was or may have been applied
	StepResolved         = "StepResolved"         // an operator resolved a step, and the next run has not started
	WorkflowFailed       = "WorkflowFailed"       // a workflow function returned an error of its own
	WorkflowStopped      = "WorkflowStopped"      // a workflow function broke a rule or a limit, and nothing was compensated
	ClaimMissing         = "ClaimMissing"         // the message continues a task whose claim does not exist
	InvalidMessage       = "InvalidMessage"       // the message cannot be decoded
)

// Dead-letter reasons that occur only in standalone mode (on an existing queue) or in a projection.
const (
	UnknownTaskType  = "UnknownTaskType"  // the message's type has no handler
	MessageExpired   = "MessageExpired"   // the message's TTL expired before the task had any effect
	RepairRejected   = "RepairRejected"   // an edited message has another key or type than its claim
	Inherited        = "Inherited"        // the message has no claim, and a previous consumer may have applied it
	Restored         = "Restored"         // Cosmos DB was restored to a time before the task ended
	ProjectionFailed = "ProjectionFailed" // the projection's function returned an error or panicked
	StateTooLarge    = "StateTooLarge"    // the projection's new state exceeds a limit
	UnknownItem      = "UnknownItem"      // the event is for an item that was never created
	ReceiptConflict  = "ReceiptConflict"  // the event's key was recorded with other content
)

// Parts of the description of an InvalidMessage that may be a resend (worker/W17). Stored dead letters are recognised
// by these texts, so they must not change.
const (
	SamePayload  = "a task with this key and payload already exists"
	OtherPayload = "a task with this key and another payload already exists"
	IDInType     = "the message's type contains an id"
	// RejectedBecause separates the advice on the other task from the worker's objection.
	RejectedBecause = "; the worker has rejected it because "
)

// Reasons returns all the dead-letter reasons above.
func Reasons() []string {
	return []string{
		OutcomeUnknown, DownstreamRejected, InvalidPayload, AttemptsExhausted, DeadlinePassed, KeyWindowPassed, TooOld,
		IdempotencyKeyReused, HandlerChanged, StepResolved, WorkflowFailed, WorkflowStopped, ClaimMissing, InvalidMessage,
		UnknownTaskType, MessageExpired, RepairRejected, Inherited, Restored, ProjectionFailed, StateTooLarge, UnknownItem, ReceiptConflict,
	}
}

// The default Service Bus entities. A subscription is named after its consumer.
const (
	Tasks        = "tasks"        // the queue of Task messages
	TaskEvents   = "task-events"  // the topic of Completed and Failed events; it has no duplicate detection
	Orchestrator = "orchestrator" // the orchestrator's subscription to the TaskEvents topic
)
