package oneeffect

import (
	"errors"
	"net"
	"time"

	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// Permanent reports that the call was not applied and that a retry cannot succeed. The
// task is dead-lettered. Do not use it for a timeout or a broken connection, after which
// the downstream may have applied the call.
//
// The handler may interpret the last response that it received. If a request through
// [Worker.HTTPClient] received no response, or another one may have been applied, the task
// still ends, but its effect is unknown. Once a request has had an effect, return a plain
// error instead.
//
// The result is never nil, and it keeps its meaning when wrapped with %w.
func Permanent(err error) error {
	return classify(err, "the call was rejected", handler.Outcome{Kind: handler.NotApplied})
}

// RetryAfter reports that the call was not applied and should be retried after at least d.
// The wait does not count as an attempt. An [AtMostOnce] task is not retried: it is
// dead-lettered as not applied. As with [Permanent], the call's requests can make its effect
// unknown. Once a request has had an effect, return a plain error instead.
//
// The result is never nil, and it keeps its meaning when wrapped with %w.
func RetryAfter(d time.Duration, err error) error {
	return classify(err, "the handler asked for a retry", handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: max(d, 0)})
}

// classifiedError carries what is known about the effect of a failed call.
type classifiedError struct {
	err     error
	outcome handler.Outcome
}

func (e *classifiedError) Error() string { return e.err.Error() }
func (e *classifiedError) Unwrap() error { return e.err }

func classify(err error, fallback string, o handler.Outcome) error {
	if err == nil {
		err = errors.New(fallback)
	}
	if inner, ok := errors.AsType[*classifiedError](err); ok {
		o.Status, o.Excerpt, o.Detail = inner.outcome.Status, inner.outcome.Excerpt, inner.outcome.Detail
		if o.Retry != handler.Final {
			o.Class = inner.outcome.Class
		}
	}
	return &classifiedError{err: err, outcome: o}
}

// failure converts a handler's error to an outcome.
func failure(err error) handler.Outcome {
	o := handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
	if classified, ok := errors.AsType[*classifiedError](err); ok {
		o = classified.outcome
	} else if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		o.Class = message.FailureTimeout
	} else if _, ok := errors.AsType[*net.OpError](err); ok {
		o.Class = message.FailureConnection
	}
	o.Description = err.Error()
	return o
}
