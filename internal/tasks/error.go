package tasks

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Error rejects a request for a reason that its caller can act on. It is the only error that a front end translates:
// any other is a failure of Cosmos DB, Service Bus or the orchestrator. wire.FixOf returns the fields to change, if any.
type Error struct {
	Kind Kind
	Err  error
	// IDs are the tasks that the error is about, or that the caller may have meant.
	IDs []string
	// State is set if Err quotes a failure of Azure. It is what the action has done so far, without that failure.
	State string
}

func (e Error) Error() string { return e.Err.Error() }
func (e Error) Unwrap() error { return e.Err }

// Kind classifies an Error.
type Kind int

// The kinds of Error. Only after Incomplete may something have changed.
const (
	Invalid         Kind = iota + 1 // the request is malformed
	InvalidTask                     // the request is well-formed, but no worker could run its task
	TooLarge                        // a task does not fit into a message, or a signal into its claim
	UnexpectedValue                 // a signal's value does not fit what its workflow expects
	KeyReused                       // the key belongs to another request
	NotPermitted
	NotFound
	Ambiguous // the request may mean several tasks or dead letters
	Refused   // the task's state does not allow the action
	Changed   // the task has changed since the caller read it

	Later      // the same request may succeed later
	Incomplete // the action is partly applied, and a repeat finishes it
)

// Of returns err as an Error of this kind, or nil for nil.
func (k Kind) Of(err error) error {
	if err == nil {
		return nil
	}
	return Error{Kind: k, Err: err}
}

// New returns an Error of this kind.
func (k Kind) New(text string) error { return k.Of(errors.New(text)) }

// Errorf returns an Error of this kind.
func (k Kind) Errorf(format string, args ...any) error { return k.Of(fmt.Errorf(format, args...)) }

// ErrorOf returns the outermost Error in err, with the whole of err as its Err. It also classifies the rejections of
// the packages below this one. The Kind is 0 for nil, and for a failure.
func ErrorOf(err error) Error {
	e, _ := errors.AsType[Error](err)
	switch e.Err = err; {
	case e.Kind != 0:
	case errors.Is(err, message.ErrUpgradeRequired):
		e.Kind = Later
	case errors.As(err, new(deadletter.EmptyFieldError)), errors.As(err, new(deadletter.InvalidIDError)):
		e.Kind = Invalid
	case errors.Is(err, ErrLabelsNotIndexed), errors.As(err, new(claim.ResolveError)), errors.As(err, new(deadletter.ReusedError)):
		e.Kind = Refused
	}
	return e
}

// KindOf returns the Kind of ErrorOf.
func KindOf(err error) Kind { return ErrorOf(err).Kind }

// IsFinal reports whether err is an Error that a repeat of the request cannot fix.
func IsFinal(err error) bool {
	e, ok := errors.AsType[Error](err)
	return ok && e.Kind < Later
}

// The causes for which a front end has advice of its own. An Error may wrap one.
var (
	ErrNoTask           = errors.New("it has no claim")
	ErrChildName        = errors.New("it is the name of a workflow's child, and only a child's key or claim id selects one")
	ErrCompleted        = claim.ErrCompleted
	ErrUnfinished       = claim.ErrUnfinished
	ErrHalfDone         = claim.ErrHalfDone
	ErrParentUnfinished = errors.New("it is a child that its parent, or a replay of that parent, still needs")
	ErrUnconfirmed      = errors.New("the effect is partial or unknown, and the action was not confirmed") // deadletter/O11
	ErrLabelsNotIndexed = claim.ErrLabelsNotIndexed
)

// CheckReason validates the reason that an operator gives for an action.
func CheckReason(reason string, required bool) error {
	switch {
	case required && strings.TrimSpace(reason) == "":
		return Invalid.New("reason is required: it is recorded with the action")
	case utf8.RuneCountInString(reason) > execution.MaxOperatorReason:
		return Invalid.Errorf("the reason has more than %d characters", execution.MaxOperatorReason)
	}
	return nil
}

// SomeOf joins the first ten IDs, and adds the number of the remaining ones.
func SomeOf(ids []string) string {
	const shown = 10
	text := strings.Join(ids[:min(len(ids), shown)], ", ")
	if len(ids) > shown {
		text += fmt.Sprintf(" and %d more", len(ids)-shown)
	}
	return text
}
