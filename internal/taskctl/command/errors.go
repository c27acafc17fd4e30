package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Exit codes. Scripts rely on them.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3
)

// ExitHelp describes the exit codes.
const ExitHelp = `Exit codes:
  0  success
  1  a check failed, or the request was rejected
  2  invalid arguments or environment
  3  an endpoint did not respond`

// Error is an error with its exit code and advice.
type Error struct {
	Code int
	Err  error
	Next string // what the operator should do next
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Usage reports an invalid argument, variable or file. It returns nil for nil.
func Usage(err error, next string) error {
	if err == nil {
		return nil
	}
	return &Error{ExitUsage, err, next}
}

// Failed returns the error for a failed check or a rejected request. next tells the operator what to do.
func Failed(err error, next string) error { return &Error{ExitFailed, err, next} }

// Unreachable returns the error for an endpoint that did not respond, and whose state is therefore unknown.
// next tells the operator what to do.
func Unreachable(err error, next string) error { return &Error{ExitUnreachable, err, next} }

// WithSummary lists failures under the summary line of a check.
func WithSummary(summary string, failures []error) error {
	return errors.Join(errors.New(summary), errors.Join(failures...))
}

// EndpointError adds an exit code and advice to an error from Service Bus or Cosmos DB. It returns nil for nil.
func EndpointError(endpoint string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return Failed(err, "the command was interrupted: run it again")
	case errors.Is(err, message.ErrUpgradeRequired):
		return Failed(err, FormatAdvice)
	case errors.Is(err, delivery.ErrDeadLettersForwarded):
		return Failed(err, "the entity's settings name the destination; see Forwarding and partitioning in docs/reference/queue-rules.md")
	case servicebus.WhyUnavailable(err) != "":
		return Unreachable(err, servicebus.WhyUnavailable(err)+"; then run the command again")
	case errors.Is(err, cosmos.ErrThrottled):
		return Unreachable(err, cosmos.ThrottledAdvice+"; then run the command again")
	case NoResponse(err):
		return Unreachable(fmt.Errorf("no response from %s: %w", endpoint, err), "run the command again; if that fails too, check the service's health and its address (see taskctl help connection), or start the emulators with oneeffect dev")
	}
	return Failed(err, "check your permissions, the resource name and the key for "+endpoint)
}

// FormatAdvice follows the error for a database of another format version, which itself names the fix.
const FormatAdvice = "see Database formats in docs/reference/upgrading.md"

// NoResponse reports whether err means that an endpoint did not respond.
func NoResponse(err error) bool {
	return errors.Is(err, message.ErrTransient) || errors.Is(err, message.ErrUnknown) || errors.Is(err, context.DeadlineExceeded)
}

// FileError reports a problem with a file named on the command line.
func FileError(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return Usage(err, "specify an existing file")
	}
	return Usage(err, "specify a readable file or a writable directory")
}

// Exit prints err with its advice, and returns its exit code.
func (a *App) Exit(err error) int {
	if err == nil {
		return ExitOK
	}
	e, ok := errors.AsType[*Error](err)
	if !ok { // any other error comes from cobra, for an unknown command
		e = &Error{ExitUsage, err, "run taskctl --help to list the commands"}
	}
	paint := Painter(a.Stderr, a.Env)
	fmt.Fprintf(a.Stderr, "%s %s\n", paint(Red, "taskctl:"), strings.ReplaceAll(err.Error(), "\n", "\n  "))
	if e.Next != "" {
		fmt.Fprintf(a.Stderr, "%s %s\n", paint(bold, "next:"), e.Next)
	}
	return e.Code
}
