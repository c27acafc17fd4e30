package client

import (
	"context"

	"oneeffect/internal/core/wire"
)

// Workers lists the registered workers, and the work that none of them can run.
type Workers = wire.Workers

// Worker describes a worker or projector. One that has stopped is listed only if it was the last to run with its
// configuration.
type Worker = wire.Worker

// WorkerProjection describes a projection that a worker runs.
type WorkerProjection = wire.WorkerProjection

// Unserved is a task type, queue or subscription that has work and no live worker.
type Unserved = wire.Unserved

// UnsentRows describes one consumer's stored starts and signals, in a table of package sqltx, that no worker sends.
type UnsentRows = wire.UnsentRows

// Workers lists the workers that have registered in the last 30 days.
func (c *Client) Workers(ctx context.Context) (Workers, error) {
	return call[Workers](ctx, c, request{Path: "/v1/workers", Retry: true})
}
