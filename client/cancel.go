package client

import (
	"context"

	"oneeffect/internal/core/wire"
)

// Cancellation selects the running executions that [Client.CancelAll] cancels, by task type and time of submission.
type Cancellation = wire.Cancellation

// CancellationPage holds the results of a bulk cancel for up to 200 executions.
type CancellationPage = wire.CancellationPage

// CancelResult is the outcome of cancelling one execution. It shows the execution as it was before the cancel.
type CancelResult = wire.CancelResult

// CancelAll cancels one page of the selected executions. To cancel the rest, call it again with the
// returned page's Next, until Next is nil.
func (c *Client) CancelAll(ctx context.Context, selection Cancellation) (CancellationPage, error) {
	return call[CancellationPage](ctx, c, request{Path: "/v1/cancellations", Body: selection, Retry: true})
}
