package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// The backoffs of deliveries that make no progress. During a one-hour outage, a task is retried about twenty times.
// It runs within five minutes of the outage's end.
var (
	// handlerBackoff spaces a task's retries until it reaches a worker that has its handler.
	handlerBackoff = backoff.Policy{Min: time.Minute, Max: 4 * time.Minute, Early: 0.25, Late: 0.25}
	// handOnBackoff applies if another worker is known to have the handler, but hopLimit quick retries have not reached
	// that worker. Its first delays are short, because that worker may only be busy.
	handOnBackoff = backoff.Policy{Min: 2 * time.Second, Max: 4 * time.Minute, Factor: 3, Early: 0.25, Late: 0.25}
	// outageBackoff applies after a Cosmos DB error, or a failure to publish an event.
	outageBackoff = backoff.Policy{Min: 10 * time.Second, Max: 4 * time.Minute, Early: 0.25, Late: 0.25}
	// wakeUpBackoff applies if a wake-up message arrives before its signal is visible in the claim.
	wakeUpBackoff  = backoff.Policy{Min: time.Second, Max: 4 * time.Minute, Early: 0.25, Late: 0.25}
	publishBackoff = backoff.Policy{Min: time.Second, Max: time.Second, Early: 0.25, Late: 0.25}
)

// publishAndSettle publishes the claim's final state, if it has one, and chooses the settlement. err is the error,
// if any, from acquiring or writing the claim.
func (a *attempt) publishAndSettle(ctx context.Context, state claim.State, err error) delivery.Settlement {
	if state.Reason == claim.WaitAlone {
		return a.retryAlone(ctx)
	}
	if a.handler == nil && (err != nil || state.Kind == claim.Busy) {
		return a.postponeUnknownType(ctx, err)
	}
	if err == nil {
		err = a.publish(ctx, state)
		a.retire(ctx, &state)
	}
	s := a.settlement(state, err)
	if s.Reason == message.MessageExpired { // no delivery follows this dead letter, so the gates must free the task now
		for _, g := range a.gates() {
			err = cmp.Or(err, g.expire(ctx, &state.Claim))
		}
		s = a.settlement(state, err)
	}
	if s.Action == delivery.ScheduleRetry && a.needsClaim(&state.Claim) {
		s.NotAfter = a.times.notAfter
	}
	if s.Action == delivery.ScheduleRetry && err == nil && a.fenced == 0 {
		s.Watch = a.watch
	}
	if s.Action == delivery.ScheduleRetry && a.permit != nil {
		s = a.permit.Postpone(ctx, s)
	}
	a.measureDelivery(ctx, state, s, err)
	a.logDelivery(ctx, state, s, err)
	final := state.Kind == claim.Completed || state.Kind == claim.Failed
	// A delivery that did not acquire the claim is a duplicate, unless it is the retry of a delivery that failed, for
	// example while publishing the result.
	duplicate := a.lease == nil && a.delivery.ConsecutiveFailures == 0
	return s.WithResult(final && !duplicate, err)
}

// publish sends the event of a completed or failed claim. Sending it twice is harmless, because the event's id
// and outcome come from the claim.
func (a *attempt) publish(ctx context.Context, state claim.State) error {
	event, final := a.event(state)
	if !final || a.Publish == nil || a.outlivedWorkflow(&state.Claim) {
		return nil
	}
	m, err := event.Message(a.delivery.BrokerNow())
	if err != nil {
		return err
	}
	if state.Kind == claim.Completed {
		a.delivery.Slot.Release() // the next task can start while this one is published and settled
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.PublishTimeout)
	defer cancel()
	for retries := 0; ; retries++ {
		err := a.Publish(ctx, m)
		if err == nil || errors.Is(err, message.ErrRefused) {
			return err
		}
		if message.Pause(ctx, publishBackoff.Delay(retries)) != nil {
			return fmt.Errorf("publish %s: %w", m.ID, err)
		}
	}
}

func (a *attempt) event(state claim.State) (event message.Event, final bool) {
	c, t := &state.Claim, &a.task
	switch state.Kind {
	case claim.Completed:
		return message.Event{Completed: &message.Completed{
			ExecutionID: c.ID, Run: c.Run, Fence: c.Fence, Fenced: a.fenced, ExecutionETag: t.ExecutionETag, Orchestration: t.Orchestration,
			ResultRef: c.Result.Ref, ResultDigest: c.Result.Digest, Warning: c.Warning, Origin: a.eventOrigin(c),
		}}, true
	case claim.Failed:
		return message.Event{Failed: &message.Failed{
			ExecutionID: c.ID, Run: c.Run, Fence: c.Fence, Fenced: a.fenced, ExecutionETag: t.ExecutionETag, Orchestration: t.Orchestration,
			Reason: c.Failure.Reason, Description: c.Failure.Description, Outcome: c.Failure.Outcome, Origin: a.eventOrigin(c),
		}}, true
	}
	return event, false
}

// eventOrigin names a task of an existing queue for the subscribers of its event.
func (a *attempt) eventOrigin(c *claim.Claim) (o message.Origin) {
	if c.Origin == nil {
		return o
	}
	if o.MessageType, o.TaskType = c.Origin.Type, c.TaskType; c.Erasure == nil {
		o.Key, o.CorrelationID = c.Origin.Key, strings.ToValidUTF8(a.delivery.CorrelationID, "\uFFFD") // or the event could never be encoded
	}
	return o
}

// settlement maps the claim's state, or an error, to what Service Bus does with the message.
func (a *attempt) settlement(state claim.State, err error) delivery.Settlement {
	switch {
	case err != nil && a.untilNotAfter() < 0:
		// Retries must end even if Cosmos DB or the topic never recovers (worker/W3). The claim may hold a result,
		// so this dead letter does not say that the task has failed (worker/D1).
		return a.deadLetter(message.TooOld, "past notAfter; last error: "+err.Error())
	case err != nil:
		return a.retryWith(outageBackoff) // a scheduled retry, so that an outage does not raise the delivery count
	case state.Kind == claim.Completed, state.Kind == claim.Cancelled, state.Kind == claim.Replaced, a.superseded(state):
		return delivery.Done()
	case state.Kind == claim.Busy && state.Reason == "" && state.Claim.SignalCount() < a.task.Signals:
		// The message announces a signal that the claim lacks, so the read came from a lagging replica. Retry soon:
		// a workflow must not keep waiting for a stored signal (claim/C17).
		return a.retryWith(wakeUpBackoff)
	case state.Kind == claim.Failed:
		s := a.deadLetter(state.Claim.Failure.Reason, state.Claim.Failure.Description)
		s.Private = true // keeps the description out of logs, because it may quote the downstream's response
		a.mark(&s, &state.Claim)
		return s
	case state.Kind == claim.Rejected:
		return a.deadLetter(state.Reason, rejections[state.Reason])
	case state.Kind != claim.Busy:
		// Only a bug leads here. The receiver logs an empty Settlement, and lets the message's lock expire.
		return delivery.Settlement{}
	case a.redundant() && state.Reason != claim.WaitHandlerChanged:
		// This message is an extra copy from the reconciler, so drop it. WaitHandlerChanged is excluded because such a
		// task may need several deliveries to reach a worker that still has its previous handler.
		return delivery.Done()
	case state.Reason != "": // this worker's handler does not match the claim, so wait for another worker
		return a.retryWith(outageBackoff)
	}
	return a.unlessExpired(&state.Claim, a.beforeNotAfter(delivery.RetryAfter(a.untilNextPoll(state))))
}

var rejections = map[string]string{
	message.TooOld:               "past notAfter: no worker will run the task; it may have been applied, so check its effect and the downstream before you submit it again",
	message.ClaimMissing:         "the message continues a task whose claim does not exist, so what it has applied is not known: check the downstreams before you replay it",
	message.IdempotencyKeyReused: "this execution id is already used for another task type or payload, which may have been applied; use a new id only for a separate task",
}

// postponeUnknownType postpones a task for which this worker has no handler, so that a worker with one can run it.
func (a *attempt) postponeUnknownType(ctx context.Context, err error) delivery.Settlement {
	description := fmt.Sprintf("no handler for task type %q here: declare one, or wait for a worker that has it", a.task.Type)
	if err != nil {
		description = message.Line(description + "; " + err.Error())
	}
	return a.postpone(ctx, handlerBackoff, message.UnknownTaskType, description)
}

// postpone schedules a retry of a task that this worker cannot run. Retries end at the task's notAfter
// (worker/W3).
func (a *attempt) postpone(ctx context.Context, p backoff.Policy, reason, description string) delivery.Settlement {
	s := a.retryWith(p)
	if a.redundant() {
		s = delivery.Done()
	}
	s.Reason, s.Description = reason, description
	if a.untilNotAfter() < 0 {
		s = a.deadLetter(message.TooOld, description)
	}
	a.reportNotRun(ctx, slog.LevelWarn, a.task.Type, a.delivery, s, description)
	return s
}

// redundant reports whether this is the first delivery of a message that the reconciler has resent, and it has not
// acquired the claim. Such a message is not retried. The task's original message is probably still scheduled, and
// otherwise the reconciler resends the task again (worker/W3).
func (a *attempt) redundant() bool {
	return a.task.Resent && a.lease == nil && a.delivery.Fresh() && a.delivery.Count == 1
}

// superseded reports whether another message now continues the workflow, so that this message can be dropped. For
// example, the message for a wait's timeout is superseded once a signal has ended that wait.
func (a *attempt) superseded(state claim.State) bool {
	waits := state.Kind == claim.Busy && state.Reason == ""
	return (waits || state.Kind == claim.Failed) && a.task.Run <= state.Claim.Run &&
		state.Claim.Superseded(a.delivery.OriginalID, a.task.Signals, a.delivery.BrokerNow())
}

// outlivedWorkflow reports whether this message was scheduled for the timeout of a wait, but arrives long after another
// message finished the workflow. The caller then publishes no event, because the execution that the event would update
// may have expired.
func (a *attempt) outlivedWorkflow(c *claim.Claim) bool {
	if c.Workflow == nil || c.Workflow.Carrier == a.delivery.OriginalID || a.delivery.NotAfter.IsZero() || len(c.Attempts) == 0 {
		return false
	}
	return a.task.Source.HasExecution && a.delivery.BrokerNow().Sub(c.Attempts[len(c.Attempts)-1].At) > message.TaskLifetime
}

// retryWith schedules a retry after a delivery that made no progress.
func (a *attempt) retryWith(p backoff.Policy) delivery.Settlement {
	s := delivery.RetryAfter(p.Delay(a.delivery.ConsecutiveFailures))
	s.ConsecutiveFailures = a.delivery.ConsecutiveFailures + 1
	return a.beforeNotAfter(s)
}

// beforeNotAfter shortens a retry's delay, so that the retry is due by notAfter, the last time at which the task
// may start.
func (a *attempt) beforeNotAfter(s delivery.Settlement) delivery.Settlement {
	if left := a.untilNotAfter(); left >= 0 {
		s.Delay = max(min(s.Delay, left), time.Second)
	}
	return s
}

func (a *attempt) deadLetter(reason, description string) delivery.Settlement {
	s := delivery.Reject(reason, cmp.Or(a.task.Advice[reason], description))
	if !a.task.Source.HasExecution {
		s.Claim = a.task.ExecutionID
	}
	return s
}

// mark records on a dead letter which run has failed. If that dead letter is resubmitted, the mark makes the worker
// start the next run (claim/C22). Only dead letters of an existing queue are marked, because only the orchestrator
// starts the runs of an execution.
func (a *attempt) mark(s *delivery.Settlement, c *claim.Claim) {
	if a.task.Source.HasExecution {
		return
	}
	s.Failed = delivery.FailedRun{Claim: c.ID, Run: c.Run, Consumer: a.task.Origin.Consumer}
	s.Run = c.Run // the dead letter names the claim's run, even if the message belongs to an earlier run (claim/C24)
}
