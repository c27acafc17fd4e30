package message

import "errors"

// The classes of errors from other systems. Adapters wrap their errors in one of these, and
// callers use errors.Is.
var (
	// ErrExists means that a create found a record under its key. Nothing was written.
	ErrExists = errors.New("already exists")
	// ErrNotFound means that the record does not exist, or is not yet visible on this replica.
	ErrNotFound = errors.New("not found")
	// ErrConflict means that the record's ETag has changed. Nothing was written.
	ErrConflict = errors.New("modified concurrently")
	// ErrTransient means that the operation was not applied and may be retried, as after
	// throttling.
	ErrTransient = errors.New("not applied, try again")
	// ErrUnknown means that the response was lost. The operation may have been applied, or may
	// still be.
	ErrUnknown = errors.New("outcome unknown")
	// ErrRefused means that the operation was not applied and a retry cannot help: a bad
	// request, missing rights or a record that is too large.
	ErrRefused = errors.New("refused")
	// ErrPoison means that the message can never be processed.
	ErrPoison = errors.New("poison message")
	// ErrUpgradeRequired means that the database has another version than Format, so either it or this program must be
	// upgraded. Nothing was written.
	ErrUpgradeRequired = errors.New("the database has another format version")
)
