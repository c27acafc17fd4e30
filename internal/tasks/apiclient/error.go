// Package apiclient sends requests to the orchestrator's HTTP API, for package client and package executions. It also
// declares the API's error response and batch result, to which the compatibility rules of package wire apply. They are
// not in that package because they need net/http.
package apiclient

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
)

// TypePrefix is the prefix of every Error.Type.
const TypePrefix = "urn:oneeffect:problem:"

// The errors that Error.Unwrap can return.
var (
	ErrNotFound    = errors.New("not found")
	ErrKeyReused   = errors.New("key already used for a different request")
	ErrNotPossible = errors.New("action not possible in the current state")
	ErrUnavailable = errors.New("orchestrator unavailable")
)

var causes = map[string]error{"no-such-resource": ErrNotFound, "key-reused": ErrKeyReused, "not-possible": ErrNotPossible}

// Error is an error response. Type is its RFC 9457 problem type, if any.
type Error struct {
	Type   string `json:"type,omitzero"`
	Title  string `json:"title,omitzero"`
	Status int    `json:"status,omitzero"`
	Detail string `json:"detail,omitzero"`
	// Fix names the request's fields to change, if that would make a rejected replay or resolve acceptable.
	Fix wire.Fix `json:"fix,omitzero"`

	retryAfter time.Duration
}

func (e *Error) Error() string {
	text := cmp.Or(e.Detail, http.StatusText(e.Status))
	if e.Fix.Set != "" {
		text += "; to do that, set " + e.Fix.Set
	}
	if e.Fix.Omit != "" {
		text += "; omit " + e.Fix.Omit
	}
	return fmt.Sprintf("%s (HTTP %d)", text, e.Status)
}

// RetryAfter returns the wait that the response requested, up to a minute, or zero.
func (e *Error) RetryAfter() time.Duration { return e.retryAfter }

// Unwrap returns the matching error variable, such as ErrNotFound, or nil.
func (e *Error) Unwrap() error {
	switch e.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ErrUnavailable
	}
	return causes[strings.TrimPrefix(e.Type, TypePrefix)]
}

// Of returns the error of a response whose status is not a success.
func Of(resp *http.Response, body []byte) *Error {
	e := &Error{}
	_ = json.Unmarshal(body, e) // the body may be a proxy's error page, which leaves only the status
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
	e.Status, e.retryAfter = resp.StatusCode, time.Duration(min(seconds, 60))*time.Second
	return e
}

// BatchResult is the outcome of one of the submissions in a batch request.
type BatchResult struct {
	Status      int    `json:"status,omitzero"` // 201 if created, 200 if it existed
	ExecutionID string `json:"executionId,omitzero"`
	Problem     *Error `json:"problem,omitzero"`
	Warning     string `json:"warning,omitzero"`
	// PreviousKey is set if the execution already exists under an earlier idempotency key, which the submission listed
	// in "previousKeys".
	PreviousKey string `json:"previousKey,omitzero"`
}
