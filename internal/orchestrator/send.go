package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// outageWait is how long an HTTP request waits for Service Bus while that is failing.
// The message is in the outbox, so the relay sends it later.
const outageWait = 3 * time.Second

type requestStartKey struct{}

// sendTask sends the task of an execution, as a scheduled message if it has a RunAt. The
// broker's clock therefore decides when it starts, however often it is sent.
func (o *Orchestrator) sendTask(ctx context.Context, e execution.Execution, m message.Message) error {
	return o.toBroker(ctx, func(ctx context.Context) error {
		if !e.RunAt.IsZero() {
			return o.SendLater(ctx, m, e.RunAt)
		}
		return o.Send(ctx, m)
	})
}

// toBroker calls send, and applies outageWait if ctx belongs to an HTTP request.
func (o *Orchestrator) toBroker(ctx context.Context, send func(context.Context) error) error {
	start, inRequest := ctx.Value(requestStartKey{}).(time.Time)
	if inRequest && (o.sendFailing.Load() || o.Attached != nil && o.Attached(ctx) != nil) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, start.Add(outageWait))
		defer cancel()
		if ctx.Err() != nil {
			return fmt.Errorf("%w: Service Bus is unavailable", message.ErrTransient)
		}
	}
	err := send(ctx)
	o.sendFailing.Store(errors.Is(err, message.ErrUnknown))
	return err
}
