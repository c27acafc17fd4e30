package httpcall

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// Meaning is what a response implies for the effect, and whether to retry.
type Meaning struct {
	Kind  handler.Kind
	Retry handler.Retry
}

// The meanings of a response or an error.
var (
	Succeeded    = Meaning{Kind: handler.Applied}
	Rejected     = Meaning{handler.NotApplied, handler.Final}
	Deferred     = Meaning{handler.NotApplied, handler.Free}
	UnknownFinal = Meaning{handler.Unknown, handler.Final}
	UnknownRetry = Meaning{handler.Unknown, handler.Counted}
	unknownWait  = Meaning{handler.Unknown, handler.Free}
)

// Outcome returns an outcome with this meaning.
func (m Meaning) Outcome(description string) handler.Outcome {
	return handler.Outcome{Kind: m.Kind, Retry: m.Retry, Report: handler.Report{Description: description}}
}

// Rules adapt the status rules to one downstream.
type Rules struct {
	InProgress     int    // the status for "the first call is still running", or 0
	ReplayedHeader string // the header that marks a stored response, if any
	Repeatability  bool   // the downstream implements OASIS Repeatable Requests
}

// meaning is the table of status rules for a response that is not a 2xx. A replayed
// response is one that the downstream stored under the key.
func (rules Rules) meaning(status int, replayed bool) Meaning {
	switch {
	case rules.InProgress != 0 && status == rules.InProgress:
		return unknownWait // the first call with this key is still running
	case status >= 500 && replayed:
		return UnknownFinal // a retry would get the same stored response
	case status == http.StatusTooEarly, status == http.StatusTooManyRequests:
		return Deferred // rejected before processing
	case status == http.StatusUnauthorized && !replayed:
		return Deferred // wait for a valid credential
	case status == http.StatusServiceUnavailable:
		return unknownWait // usually not processed, but a proxy can also send it afterwards
	case status == http.StatusRequestTimeout, status >= 500 && status <= 599:
		return UnknownRetry
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return Rejected // not processed, and redirects are not followed
	case status >= 400 && status <= 499:
		return Rejected // includes a key that was reused for another request
	}
	return UnknownFinal // other redirects (303 often follows a success) and undefined statuses
}

// Failure classifies a response that is not a 2xx.
func (rules Rules) Failure(r *Response, description string) handler.Outcome {
	replayed := rules.replayed(r)
	m := rules.meaning(r.Status, replayed)
	o := r.Failed(m, description)
	switch {
	case m == Rejected && r.Status == http.StatusConflict && !replayed:
		o.Cause = handler.Conflict
	case m == Rejected && rules.Stored(r), m == UnknownFinal && replayed:
		o.Cause = handler.Stored
	}
	return o
}

func (rules Rules) replayed(r *Response) bool {
	value := r.Header.Get(rules.ReplayedHeader)
	return value != "" && !strings.EqualFold(value, "false")
}

// Stored reports whether the downstream will repeat a rejection for every call with its key.
func (rules Rules) Stored(r *Response) bool {
	return rules.replayed(r) || rules.Repeatability && strings.EqualFold(r.Header.Get("Repeatability-Result"), "accepted")
}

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

// RetryAfter parses Retry-After (RFC 9110 §10.2.3), which is seconds or a date. A date is
// compared with the response's Date header, so that clock skew does not matter.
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
