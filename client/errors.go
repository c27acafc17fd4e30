package client

import (
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/apiclient"
)

// Errors to match with [errors.Is].
var (
	ErrNotFound    = apiclient.ErrNotFound
	ErrKeyReused   = apiclient.ErrKeyReused   // the key was used for a different request
	ErrNotPossible = apiclient.ErrNotPossible // the current state does not allow the action
	ErrUnavailable = apiclient.ErrUnavailable

	ErrInvalidHeader   = apiclient.ErrInvalidHeader // the request was not sent
	ErrInvalidResponse = apiclient.ErrInvalidResponse
)

// Error is an error response, with its Status, its Detail, and its RFC 9457 problem Type, if any.
// Its method RetryAfter returns how long the response asked the client to wait.
type Error = apiclient.Error

// Fix is the type of Error.Fix.
type Fix = wire.Fix
