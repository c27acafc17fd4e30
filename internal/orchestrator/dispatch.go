package orchestrator

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"

	"go.opentelemetry.io/otel/propagation"
)

// taskFor is the message that an outbox entry stands for.
func taskFor(e execution.Execution, entry execution.Entry, ticket execution.ETag) (message.Message, error) {
	return e.Task(entry.Run, ticket).Message(entry.MessageID, time.Now())
}

// dispatch sends a task and forgets its outbox entry. In this order: an entry
// forgotten first would be a task that a crash loses (E6). A child's later run is
// sent only once its parent records it, and never after the parent's cancel.
func (o *Orchestrator) dispatch(ctx context.Context, e execution.Execution, entry execution.Entry, ticket execution.ETag) error {
	m, err := taskFor(e, entry, ticket)
	if err != nil {
		return err
	}
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	if e.Orchestration != "" && entry.Run > 1 {
		cancelled, err := o.reopenParent(ctx, e)
		if err != nil {
			return err
		}
		if cancelled {
			return o.Store.Sent(ctx, entry)
		}
	}
	if err := o.sendTask(ctx, e, m); err != nil {
		return fmt.Errorf("send task %s: %w", m.ID, err)
	}
	if err := o.Store.Sent(ctx, entry); err != nil {
		return fmt.Errorf("delete outbox entry %s: %w", entry.ID, err) // the relay will send it twice, which is harmless
	}
	return nil
}

// followUp is for what follows a write: it goes on when whoever asked for the write
// has gone, and not for long.
func (o *Orchestrator) followUp(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), o.SendTimeout)
}

// resendFor sends an entry under the execution's current ETag. A run that has finished
// or was replaced needs no task. An execution at an earlier run than its entry was read
// from a replica that lags: the entry stays, since it may be all that is left of the
// dispatch (E6).
func (o *Orchestrator) resendFor(ctx context.Context, entry execution.Entry, stands execution.Stored) error {
	e := stands.Execution
	switch {
	case entry.Notice != nil:
		return o.relayNotice(withTraceparent(ctx, e.TraceParent), e, entry)
	case entry.Child != "":
		return o.begin(withTraceparent(ctx, e.TraceParent), e, entry)
	case e.Run < entry.Run:
		return fmt.Errorf("relay run %d of %s: %w: read a stale version at run %d", entry.Run, entry.ExecutionID, message.ErrTransient, e.Run)
	case e.Run > entry.Run || e.Status != execution.Running:
		return o.Store.Sent(ctx, entry)
	}
	return o.dispatch(withTraceparent(ctx, e.TraceParent), e, entry, stands.ETag)
}

// traceparent is the W3C header of the request's trace, kept with the execution
// so that what a relay sends later belongs to it too.
func traceparent(ctx context.Context) string {
	header := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, header)
	return header["traceparent"]
}

func withTraceparent(ctx context.Context, traceparent string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}
