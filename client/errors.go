package client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// Errors to match with [errors.Is].
var (
	ErrNotFound    = errors.New("not found")
	ErrKeyReused   = errors.New("key already used for a different request")
	ErrNotPossible = errors.New("action not possible in the current state")
	ErrUnavailable = errors.New("orchestrator unavailable")

	ErrInvalidHeader   = errors.New("invalid request header") // the request was not sent
	ErrInvalidResponse = errors.New("invalid response from the orchestrator")
)

var problems = map[string]error{"no-such-resource": ErrNotFound, "key-reused": ErrKeyReused, "not-possible": ErrNotPossible}

// Error is an error response. Type is its RFC 9457 problem type, if any.
type Error struct {
	Status int    `json:"status,omitzero"`
	Type   string `json:"type,omitzero"`
	Detail string `json:"detail,omitzero"`

	retryAfter time.Duration
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s (HTTP %d)", cmp.Or(e.Detail, http.StatusText(e.Status)), e.Status)
}

// RetryAfter returns the wait that the response requested, up to a minute, or zero.
func (e *Error) RetryAfter() time.Duration { return e.retryAfter }

// Unwrap returns the matching error variable of this package, or nil.
func (e *Error) Unwrap() error {
	switch e.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ErrUnavailable
	}
	return problems[strings.TrimPrefix(e.Type, "urn:oneeffect:problem:")]
}
