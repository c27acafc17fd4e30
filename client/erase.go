package client

import (
	"context"
	"net/http"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/apiclient"
)

// Erasure records who has erased an execution's data, and why.
type Erasure = wire.Erasure

// Erase removes the payload, results, signals, error text, key and messages of a finished or failed execution, and of
// its children. The id, type, effect and fingerprint stay, so a repeated submit makes no call. The reason is required and
// stays too, so keep personal data out of it.
//
// It cancels a failed execution. It returns [ErrNotPossible] for a running one, and for a failed one whose effect is
// partial or unknown: finish that, or undo its steps and call [Client.Cancel] with its ETag first.
//
// After [ErrUnavailable], some data may remain: repeat the call.
func (c *Client) Erase(ctx context.Context, id, reason string) (Execution, error) {
	return c.execution(ctx, request{Method: http.MethodDelete, Path: apiclient.ExecutionPath(id) + "/data", Body: wire.Action{Reason: reason}, Retry: true})
}
