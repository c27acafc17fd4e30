package orchestrator

// A Rejection is the error of a command that was refused for a reason that its caller can act on.
type Rejection struct {
	Kind   RejectionKind
	Detail string // the cause and the fix, written for the caller
}

func (r Rejection) Error() string { return r.Detail }

// RejectionKind classifies a Rejection.
type RejectionKind int

// The kinds of Rejection.
const (
	InvalidArgument RejectionKind = iota + 1
	InvalidTask                   // a submission that cannot be executed
	TaskTooLarge                  // for the task queue
	IDReused                      // the ID belongs to an execution of another request
	StaleVersion                  // the Precondition does not hold
	WrongState                    // the execution's state does not allow the command
	Incomplete                    // partly applied: the caller should repeat the command
)

// BrokerError marks a failure of Service Bus. Unmarked failures are those of Cosmos DB.
type BrokerError struct{ error }

func (e BrokerError) Unwrap() error { return e.error }
