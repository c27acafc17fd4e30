package client

import (
	"context"

	"oneeffect/internal/wire"
)

// Workers lists the registered workers, and the work that none of them can run.
type Workers = wire.Workers

// Worker is a live worker or projector, or the last one that had its configuration.
type Worker = wire.Worker

// WorkerProjection is one of a worker's projections.
type WorkerProjection = wire.WorkerProjection

// Unserved is a task type or source that has work and no live worker.
type Unserved = wire.Unserved

// Workers lists the workers that have registered in the last 30 days.
func (c *Client) Workers(ctx context.Context) (Workers, error) {
	return call[Workers](ctx, c, request{path: "/v1/workers", retry: true})
}
