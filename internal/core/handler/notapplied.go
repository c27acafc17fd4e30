package handler

import (
	"context"

	"oneeffect/internal/message"
)

// NotAppliedError is the error of a Go handler that knows that its call had no effect, as after a rollback.
type NotAppliedError struct {
	Err error

	Outage  bool // the downstream was not available, so the call spends no try
	Timeout bool // the downstream was too slow, which counts towards the circuit breaker
	Never   bool // no earlier call with this idempotency key was applied either, and none can still be (worker/W16)
}

func (e *NotAppliedError) Error() string { return e.Err.Error() }

func (e *NotAppliedError) Unwrap() error { return e.Err }

// Amend returns the outcome of the call, given o, the outcome that Err alone has. The call spends a try, unless Err is
// a rejection or a request to wait, or there is an outage.
func (e *NotAppliedError) Amend(o Outcome) Outcome {
	switch {
	case e.Outage:
		o.Retry, o.Class = Free, message.FailureUnavailable
	case o.Kind != NotApplied && e.Timeout:
		o.Retry, o.Class = Counted, message.FailureTimeout
	case o.Kind != NotApplied:
		o.Retry, o.Class = Counted, ""
	}
	if o.Kind = NotApplied; e.Never {
		o.Cause = NeverApplied
	}
	return o
}

// UnknownError is the error of a Go handler that cannot prove its call's effect. It wraps no error, because a
// rejection in that would deny the effect.
type UnknownError struct {
	Text string

	Outage     bool // the downstream was not available, so the call spends no try
	Obstructed bool // see the Cause of that name
}

func (e *UnknownError) Error() string { return e.Text }

// Outcome returns the outcome of the call.
func (e *UnknownError) Outcome() Outcome {
	switch {
	case e.Obstructed:
		return Outcome{Kind: Unknown, Retry: Final, Cause: Obstructed}
	case e.Outage:
		return Outcome{Kind: Unknown, Retry: Free, Report: Report{Class: message.FailureUnavailable}}
	}
	return Outcome{Kind: Unknown, Retry: Counted}
}

type ownerKey struct{}

// WithOwner passes a call's Owner on to package sqltx.
func WithOwner(ctx context.Context, o message.Owner) context.Context {
	return context.WithValue(ctx, ownerKey{}, o)
}

// OwnerOf returns the value of WithOwner, or nil if the call has no claim, as in a unit test.
func OwnerOf(ctx context.Context) message.Owner {
	o, _ := ctx.Value(ownerKey{}).(message.Owner)
	return o
}

type beforeCommitKey struct{}

// WithBeforeCommit lets the crash test roll back a step's transaction, by returning an error from f.
func WithBeforeCommit(ctx context.Context, f func() error) context.Context {
	return context.WithValue(ctx, beforeCommitKey{}, f)
}

// BeforeCommit calls the function of WithBeforeCommit, if there is one.
func BeforeCommit(ctx context.Context) error {
	if f, ok := ctx.Value(beforeCommitKey{}).(func() error); ok {
		return f()
	}
	return nil
}
