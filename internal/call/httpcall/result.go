package httpcall

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"oneeffect/internal/message"
)

// result is how a request ended. The zero value is a request that was not sent.
type result struct {
	sent        bool
	status      int  // 0 without a response
	page        bool // the response is an HTML page; see peekPage
	class       message.FailureClass
	after       time.Duration
	unreachable string   // the address that could not be connected to
	refusal     *Refusal // set if the server refused the client certificate
}

func newResult(r *request, resp *http.Response, sent bool, err error) result {
	got := result{sent: sent}
	if err != nil {
		if got.class = errorClass(r.Context(), err, sent); isDialError(err) {
			got.unreachable = net.JoinHostPort(r.URL.Hostname(), cmp.Or(r.URL.Port(), r.URL.Scheme))
		}
		return got
	}
	if got.status, got.class = resp.StatusCode, StatusClass(resp.StatusCode); got.status >= http.StatusBadRequest {
		got.after = RetryAfter(resp.Header, time.Now())
	}
	got.page = r.custom && r.effectful && peekPage(r.Request, resp)
	return got
}

// redirected reports whether the downstream requires the same request at another URL.
func (r result) redirected() bool {
	return r.status == http.StatusTemporaryRedirect || r.status == http.StatusPermanentRedirect
}

func (r result) mayBeApplied() bool {
	rejected := r.status/100 == 4 && r.status != http.StatusRequestTimeout && !r.page
	return r.sent && !rejected && !r.redirected()
}

type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// Timeout reports whether the wrapped error is a timeout. This method is needed because url.Error.Timeout does not
// unwrap errors.
func (e unsentError) Timeout() bool {
	network, ok := errors.AsType[net.Error](e.error)
	return ok && network.Timeout()
}

// unsent reports whether a [Transport] failed with err before the request left this process. No other error proves
// that. Even a dial error can occur after the request was sent, while net/http follows a redirect or resends it.
func unsent(err error) bool {
	_, marked := errors.AsType[unsentError](err)
	return marked
}

// isDialError reports whether err is a failure to connect.
func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// errorClass classifies the failure of a request that got no response. It returns "" if the request was cancelled.
func errorClass(ctx context.Context, err error, sent bool) message.FailureClass {
	network, _ := errors.AsType[net.Error](err)
	timedOut := errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), ErrTimeout) || network != nil && network.Timeout()
	switch {
	case timedOut && sent:
		return message.FailureTimeout
	case timedOut || ctx.Err() == nil && !errors.Is(err, context.Canceled):
		return message.FailureConnection
	}
	return ""
}

// ErrTimeout is the cause of a context that is cancelled when a call's time is up.
var ErrTimeout = errors.New("the call took longer than its timeout")
