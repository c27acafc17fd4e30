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

// WithRequestStart marks ctx as that of a request that starts now, to which outageWait applies.
func WithRequestStart(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestStartKey{}, time.Now())
}

// sendTask sends the task of an execution, as a scheduled message if it has a RunAt. The
// broker's clock therefore decides when it starts, however often it is sent. If ctx belongs
// to an HTTP request, outageWait applies.
func (o *Orchestrator) sendTask(ctx context.Context, e execution.Execution, m message.Message) error {
	start, inRequest := ctx.Value(requestStartKey{}).(time.Time)
	if inRequest && (o.sendFailing.Load() || o.Attached != nil && o.Attached(ctx) != nil) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, start.Add(outageWait))
		defer cancel()
		if ctx.Err() != nil {
			return fmt.Errorf("%w: Service Bus is unavailable", message.ErrTransient)
		}
	}
	var err error
	if !e.RunAt.IsZero() {
		err = o.SendLater(ctx, m, e.RunAt)
	} else {
		err = o.Send(ctx, m)
	}
	o.sendFailing.Store(errors.Is(err, message.ErrUnknown))
	return err
}
