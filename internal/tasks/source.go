package tasks

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Source is a queue, a subscription or an orchestrator. Every action can be repeated.
type Source interface {
	Find(ctx context.Context, task Ref, depth Depth) (Task, error)
	Timeline(ctx context.Context, task Ref) (Timeline, error)
	// List returns a page of the tasks that match, newest first.
	List(ctx context.Context, f Filter) (Page, error)

	Signal(ctx context.Context, task Ref, r SignalRequest) (wire.SignalReceipt, error)
	Cancel(ctx context.Context, task Ref, r CancelRequest) (Cancellation, error)
	// Erase continues after a task that it cannot erase. It returns an error if the messages of erased tasks may remain.
	Erase(ctx context.Context, r EraseRequest, all ...Ref) (Erasure, error)

	// DeadLetters returns up to limit matching dead letters. cursor is empty for the first page, and next is empty after
	// the last. Any page may be short or empty.
	DeadLetters(ctx context.Context, f deadletter.Filter, cursor string, limit int) (page []Letter, next string, err error)
	// Groups counts the matching dead letters by type, reason and cause.
	Groups(ctx context.Context, f deadletter.Filter) (deadletter.Summary, error)
	// Replay, Resolve and Discard pass each result to Action.Report. They return an error only if they stop early.
	Replay(ctx context.Context, a Action, o deadletter.ReplayOptions) (deadletter.Progress, error)
	Resolve(ctx context.Context, a Action, r ResolveRequest) (deadletter.Progress, error)
	Discard(ctx context.Context, a Action) (deadletter.Progress, error)
}

// Ref names a task, by its ID or by its Key.
type Ref struct {
	ID string // of a claim or an execution

	// Key is that of the task's message, which may not have arrived yet, or the idempotency key of a submission.
	Key         string
	MessageType string // not needed if the workers run with -type-from none, or have recorded only messages without a type
	Untyped     bool   // MessageType is empty because the message has no type, and not because the caller omitted it
	// Search is set if a person has typed Key. It may then be an id, MessageType may be omitted, and a costly query may run.
	Search bool
}

// Name returns the id or key.
func (r Ref) Name() string { return cmp.Or(r.ID, r.Key) }

// Depth is how much Source.Find reads about a task of an existing queue. An execution always has everything.
type Depth int

// Each depth includes those before it.
const (
	Alone      Depth = iota // the claim, and the holder of the key that it waits for; does not use Service Bus
	WithFamily              // its parent and children, and whether the message of a start is a dead letter
	ForAdvice               // its dead letters and the Conditions of its source
)

// Actor is who takes an action, and why.
type Actor = execution.Operator

// ResolveRequest records that a step was applied. The adapter fills in who has done that, why and when.
type ResolveRequest = claim.ResolveRequest

// CheckResolve validates the fields of a resolve that an operator supplies.
func CheckResolve(r ResolveRequest) error {
	if r.Ref == "" || len(r.Ref) > message.MaxRef {
		return Invalid.Errorf("the result reference has %d bytes: use 1 to %d to identify the effect, such as its URL", len(r.Ref), message.MaxRef)
	}
	return Invalid.Of(r.Validate())
}

// SignalRequest describes a signal to send to a task's workflow.
type SignalRequest struct {
	Name  string
	Value jsontext.Value // an empty Value is sent as null
	Key   string         // optional idempotency key
	Force bool           // accept a value that sets none of the fields that the workflow expects

	// MustDecode rejects a value that the waiting workflow could not decode and would ignore, and without Force an empty
	// one. Such a value is otherwise accepted with a warning, so set MustDecode if the caller does not show warnings.
	MustDecode bool
	Strict     bool // reject as UnexpectedValue every value that would get a warning

	Early  bool   // with Ref.Search: also signal a key that has no claim, so that its task gets the signal when its message arrives
	Repeat string // the id of a stored signal; if set, only its wake-up is sent again
}

// ErrSignalTooLate is wrapped by the error of a signal whose task has finished, or will end without reading another.
var ErrSignalTooLate = errors.New("the task reads no more signals")
