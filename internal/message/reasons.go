package message

// Why a message is in the dead-letter queue, for machines. A claim and a TaskFailed
// say the same, except for the last two, which say nothing of an execution; and a
// message that is TooOld may have no claim.
const (
	OutcomeUnknown       = "OutcomeUnknown"       // a call without a key may have been made
	DownstreamRejected   = "DownstreamRejected"   // the downstream said no, finally
	InvalidPayload       = "InvalidPayload"       // the handler could not build a request from the payload
	AttemptsExhausted    = "AttemptsExhausted"    // too many starts, or too many unknown answers
	DeadlinePassed       = "DeadlinePassed"       // free waiting for a downstream is over
	KeyWindowPassed      = "KeyWindowPassed"      // the downstream may have forgotten the key
	TooOld               = "TooOld"               // past notAfter: nobody runs it any more
	IdempotencyKeyReused = "IdempotencyKeyReused" // one execution id, two payloads
	HandlerChanged       = "HandlerChanged"       // the handler changed after a step was or may have been applied
	StepResolved         = "StepResolved"         // an operator resolved a step, and the next run has not started
	InvalidMessage       = "InvalidMessage"       // nobody can read it
)

// Dead-letter reasons that occur only on an existing queue or in a projection.
const (
	UnknownTaskType  = "UnknownTaskType"  // the message's type has no handler
	ProjectionFailed = "ProjectionFailed" // its function returned an error or panicked
	StateTooLarge    = "StateTooLarge"    // its new state exceeds a limit
	ReceiptConflict  = "ReceiptConflict"  // the event's key was recorded with other content
)
