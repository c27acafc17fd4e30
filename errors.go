package oneeffect

import (
	"errors"
	"net"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Permanent reports that the call was not applied and that a retry cannot succeed, as after a declined card. The task
// is dead-lettered; in a workflow, [RunStep] returns a [*StepError].
//
// Return Permanent only if the handler has changed nothing in the downstream, because the operator is then told that a
// replay is safe. After a timeout or a broken connection, the card may have been charged: return the plain error.
//
// The worker catches some mistakes, because it observes the requests sent through [Worker.HTTPClient]. If one POST gets
// 201 and a second gets 400, it records the effect "unknown" although you return Permanent. It cannot catch Permanent
// after a single 201, because some APIs reject with a 2xx. So after any request has succeeded, return a plain error.
//
// The worker accepts Permanent if every request was never sent or was rejected, with a 4xx other than 408. It also
// accepts your reading of a last 2xx or 5xx as a rejection. But it records the effect "unknown" if a request:
//
//   - got no response, or is still running;
//   - got a 404 or 405 with an HTML page, which a gateway may send after the effect;
//   - got a 2xx, 408 or 5xx, and another request followed it or ran at the same time; or
//   - got a 2xx, 408 or 5xx after a different request was rejected.
//
// GET, HEAD and OAuth token requests do not count. Any other POST does, even a search.
//
// The result is never nil, and it keeps its meaning when wrapped with %w.
func Permanent(err error) error {
	return classify(err, "the call was rejected", handler.Outcome{Kind: handler.NotApplied})
}

// RetryAfter reports that the call was not applied and should be retried after at least d, as after a 429. The call
// does not count towards the limit of [WithAttempts]. An [AtMostOnce] call is retried only with [RetryIfNotApplied].
// Otherwise it is dead-lettered as not applied, and an operator can replay it.
//
// As with [Permanent], the handler must have changed nothing. If one POST gets 201 and a second gets 429, return a
// plain error. The worker checks the requests in the same way, and records the effect "unknown" if one may have been
// applied.
//
// To poll, such as for an export that is not ready yet, return RetryAfter from a [ReadOnly] step or after a successful
// GET. The worker then logs no warning, unless the downstream has failed, as with a 401, 429 or 5xx.
//
// The result is never nil, and it keeps its meaning when wrapped with %w.
func RetryAfter(d time.Duration, err error) error {
	return classify(err, "the handler asked for a retry", handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: max(d, 0)})
}

// Class is what an error states about the effect of a call.
type Class string

// The values of Class. The class of a nil error is "".
const (
	ClassUnknown    Class = "unknown"     // the call may have been applied
	ClassPermanent  Class = "permanent"   // not applied, and a retry cannot succeed
	ClassRetryAfter Class = "retry-after" // not applied, and a retry may succeed
)

// ClassOf returns what a handler's error states about the effect of its call. If err is or wraps a [*CallError], the
// result is that error's class. Otherwise it is [ClassPermanent] for a [*StepError], "" for nil, and [ClassUnknown] for
// any other error. A step of package sqltx that has rolled back is never [ClassUnknown].
//
// ClassOf inspects only err, but the worker also observes the requests that the handler sends through
// [Worker.HTTPClient]. If one may have been applied, for example because it got no response, the worker treats the
// effect as unknown even if the class means "not applied"; see [Permanent].
func ClassOf(err error) Class {
	if err == nil {
		return ""
	}
	if _, ok := errors.AsType[*handler.NotAppliedError](err); ok {
		return (&CallError{outcome: failure(err)}).Class()
	}
	if e, ok := errors.AsType[*CallError](err); ok {
		return e.Class()
	}
	if _, ok := errors.AsType[*StepError](err); ok {
		return ClassPermanent
	}
	return ClassUnknown
}

// CallError is the error of [Permanent], [RetryAfter], [CheckResponse], [FromStatus] and
// [PostJSON] for a failed call. Find it with [errors.As].
type CallError struct {
	err     error
	text    string // if set, Error returns this instead of the text of err
	outcome handler.Outcome
	body    string
}

func (e *CallError) Error() string {
	if e.text != "" || e.err == nil {
		return e.text
	}
	return e.err.Error()
}

// Unwrap returns the error that was classified.
func (e *CallError) Unwrap() error { return e.err }

// Class returns whether the call may have been applied and, if it was not, whether a retry can succeed.
func (e *CallError) Class() Class {
	switch {
	case e.outcome.Kind != handler.NotApplied:
		return ClassUnknown
	case e.outcome.Retry == handler.Final:
		return ClassPermanent
	}
	return ClassRetryAfter
}

// Status returns the HTTP status, or 0 if there was no response.
func (e *CallError) Status() int { return e.outcome.Status }

// Body returns up to 64 KiB of the response body that [CheckResponse] read. For a YAML handler, it returns the stored
// excerpt of the body. The result may contain secrets and personal data.
func (e *CallError) Body() string { return e.body }

// RetryAfter returns the wait that the downstream or the handler requested, or zero.
func (e *CallError) RetryAfter() time.Duration { return e.outcome.After }

func classify(err error, fallback string, o handler.Outcome) error {
	if err == nil {
		err = errors.New(fallback)
	}
	var body string
	if inner, ok := errors.AsType[*CallError](err); ok {
		body = inner.body
		o.Status, o.Excerpt, o.Detail = inner.outcome.Status, inner.outcome.Excerpt, inner.outcome.Detail
		if o.Retry != handler.Final {
			o.Class = inner.outcome.Class
		}
	}
	return &CallError{err: err, outcome: o, body: body}
}

// failure converts a handler's error to an outcome, which tells the worker whether the call may have been applied and
// whether to retry. A plain error means that the effect is unknown, and normally counts as a try.
func failure(err error) handler.Outcome {
	o := handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
	if classified, ok := errors.AsType[*CallError](err); ok {
		o = classified.outcome
	} else if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		o.Class = message.FailureTimeout
	} else if _, ok := errors.AsType[*net.OpError](err); ok {
		o.Class = message.FailureConnection
	}
	if known, ok := errors.AsType[*handler.NotAppliedError](err); ok {
		o = known.Amend(o)
	} else if doubt, ok := errors.AsType[*handler.UnknownError](err); ok {
		o = doubt.Outcome()
	}
	o.Description, o.Err = err.Error(), err
	return o
}
