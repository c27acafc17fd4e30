package oneeffect

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// sendWindow is how long Workflow.Send may repeat a message. A consumer recognises a repeat only while it remembers the
// key, which may be just 30 days if it has -forget. That is long enough for a repeat that is sent after 7 days, and then
// waits in the consumer's queue for a task's whole lifetime of 21 days.
const sendWindow = 7 * 24 * time.Hour

// Send is a step that sends m to a queue or topic of the worker's namespace, such as the message that tells the
// warehouse to ship. After a crash it may send m twice, with the same MessageID, so the consumer must deduplicate by
// that id.
//
// Usually, leave MessageID unset, and Send derives one from the step's idempotency key. If you set it, it must be the
// same in every run of the workflow function, so do not generate a UUID there. Send does not modify m.
//
// An error is a [*StepError]: the message is too large, and was not sent. As with [RunStep], Send does not return after
// any other failure. The task waits, at most until its deadline, while:
//
//   - Service Bus is unavailable;
//   - the queue or topic is missing, full or disabled; or
//   - the worker lacks the role Azure Service Bus Data Sender.
//
// Each queue or topic has its own circuit breaker. Repeats end after 7 days. An invalid message stops the workflow. A
// message that lacks a required SessionID is retried until the step has no attempts left.
func (wf *Workflow[P]) Send(name, queueOrTopic string, m *azservicebus.Message) error {
	encoded, err := outgoing.Encode(queueOrTopic, m)
	if err != nil {
		wf.stop(name, err)
		return err // wf.stop ends the workflow function, and returns only if Send was called from a deferred function
	}
	own := ownID(m)
	route := handler.Route{Sent: handler.StorableSent(handler.Sent{Key: own, KeyIn: handler.KeyInMessageID, Downstream: queueOrTopic})}
	if own == "" {
		route.Form = handler.Hashed
	}
	return stepError(name, wf.ask(handler.Request{Kind: handler.AskStep, Step: handler.Step{
		Name: name, Idempotent: true, KeyWindow: sendWindow, Timeout: wf.registration.StepTimeout, Body: new(m.Body), Entity: queueOrTopic, Route: route,
		// With the caller's MessageID in the digest, a worker does not repeat the step if that ID has changed. A repeat
		// under another ID would be a second message.
		Digest: message.PlanDigest("send", queueOrTopic, own),
		Call: func(ctx context.Context, c handler.Call) handler.Outcome {
			m := encoded
			m.ID = cmp.Or(own, message.DeriveID(c.Key))
			return sendOutcome(m.ID, wf.registration.worker.send(ctx, m))
		},
	}}))
}

func (w *Worker) send(ctx context.Context, encoded outgoing.Message) error {
	service := w.running.Load()
	if service == nil {
		return errors.New("the worker is not running")
	}
	return service.Send(ctx, encoded)
}

// sendOutcome classifies the result of sending a workflow's message. The only final rejection is for a
// message that is too large and never reached Service Bus. An operator can correct every other failure, so those
// must not start the workflow's compensations.
func sendOutcome(id string, err error) handler.Outcome {
	if err == nil {
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: id}}
	}
	o := handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Err: err, Report: handler.Report{Description: err.Error()}}
	if errors.Is(err, message.ErrUnknown) {
		o.Kind = handler.Unknown
	}
	switch {
	case errors.Is(err, delivery.ErrTooLarge) && o.Kind == handler.NotApplied:
		o.Retry = handler.Final
	case errors.Is(err, servicebus.ErrUnauthorized):
		o.Class = message.FailureUnauthorized
	case errors.Is(err, message.ErrNotFound):
		o.Class, o.Description = message.FailureUnavailable, "create the queue or topic, or correct its name: "+o.Description
	case errors.Is(err, message.ErrRefused): // such as a missing SessionID
		o.Retry = handler.Counted
	case errors.Is(err, servicebus.ErrUnavailable):
		o.Kind, o.Class = handler.Unknown, message.FailureUnavailable
	default:
		o.Kind, o.Class = handler.Unknown, message.FailureConnection
	}
	return o
}
