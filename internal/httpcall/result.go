package httpcall

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// result is how a request ended. The zero value is a request that was not sent.
type result struct {
	sent        bool
	status      int // 0 without a response
	class       message.FailureClass
	after       time.Duration
	unreachable string // the address that refused a connection
}

func newResult(r *request, resp *http.Response, sent bool, err error) result {
	got := result{sent: sent}
	if err != nil {
		if got.class = ErrorClass(r.Context(), err, sent); IsDialError(err) {
			got.unreachable = net.JoinHostPort(r.URL.Hostname(), cmp.Or(r.URL.Port(), r.URL.Scheme))
		}
		return got
	}
	if got.status, got.class = resp.StatusCode, StatusClass(resp.StatusCode); got.status >= http.StatusBadRequest {
		got.after = RetryAfter(resp.Header, time.Now())
	}
	return got
}

// redirected reports whether the downstream asked for the same request at another URL.
func (r result) redirected() bool {
	return r.status == http.StatusTemporaryRedirect || r.status == http.StatusPermanentRedirect
}

func (r result) mayBeApplied() bool {
	rejected := r.status/100 == 4 && r.status != http.StatusRequestTimeout
	return r.sent && !rejected && !r.redirected()
}

type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// Timeout lets a *url.Error report a timeout: it does not unwrap.
func (e unsentError) Timeout() bool {
	network, ok := errors.AsType[net.Error](e.error)
	return ok && network.Timeout()
}

// Unsent reports whether a [Transport] failed with err before the request left this
// process. No other error proves that: even a dial error can follow a redirect or a resend.
func Unsent(err error) bool {
	_, unsent := errors.AsType[unsentError](err)
	return unsent
}

// IsDialError reports whether err is a failure to connect.
func IsDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// ErrorClass classifies a request without a response. It is empty for a cancellation.
func ErrorClass(ctx context.Context, err error, sent bool) message.FailureClass {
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

// StatusText returns a status with its name, such as "404 Not Found".
func StatusText(status int) string {
	return strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status))
}

// StatusClass is empty unless the status concerns the downstream as a whole.
func StatusClass(status int) message.FailureClass {
	switch status {
	case http.StatusUnauthorized:
		return message.FailureUnauthorized
	case http.StatusTooManyRequests:
		return message.FailureThrottled
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return message.FailureUnavailable
	}
	return ""
}

// longestAfter limits Retry-After. The task's deadline and key window also apply.
const longestAfter = 30 * 24 * time.Hour

// RetryAfter reads Retry-After (RFC 9110 §10.2.3): seconds, or a date, which is
// compared with the Date of the same response, so that our clock stays out of it.
func RetryAfter(header http.Header, now time.Time) time.Duration {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if value == "" {
		return 0
	}
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(longestAfter/time.Second))) * time.Second
	}
	if n, err := strconv.ParseFloat(value, 64); err == nil { // not standard, but some servers send it
		if math.IsNaN(n) || n <= 0 {
			return 0
		}
		return time.Duration(min(math.Ceil(n), longestAfter.Seconds())) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		now = date
	}
	return min(max(until.Sub(now), 0), longestAfter)
}
