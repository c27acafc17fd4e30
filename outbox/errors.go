package outbox

import (
	"errors"
	"fmt"
	"net/http"
)

// Every error from [Batch.Commit] wraps exactly one of these.
var (
	// ErrRejected means that nothing was written, and no message will be sent.
	ErrRejected = errors.New("outbox: the batch was rejected, and nothing was written")

	// ErrOutcomeUnknown means that the batch may have been applied, or may still be. If so, its
	// messages will be sent.
	ErrOutcomeUnknown = errors.New("outbox: the batch may have been applied")
)

// OperationError names the operation for which Cosmos DB rolled a batch back.
type OperationError struct {
	Index      int // the failed operation's position in the batch, from 0, not counting calls of Send
	StatusCode int // such as 409 for an item that exists, or 412 for an ETag that has changed
}

func (e *OperationError) Error() string {
	return fmt.Sprintf("operation %d failed with %d %s", e.Index, e.StatusCode, http.StatusText(e.StatusCode))
}
