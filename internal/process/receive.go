package process

import (
	"cmp"
	"context"

	"oneeffect/internal/constraints"
	"oneeffect/internal/servicebus"
)

// Receive runs a receiver until ctx is cancelled. The receiver observes the entity's lock
// duration, so LockDuration is only an upper limit and may be zero.
func Receive(ctx context.Context, r servicebus.Receiver, handle servicebus.Handle) error {
	r.LockDuration = cmp.Or(r.LockDuration, constraints.MaxLock)
	return r.Run(ctx, handle)
}
