package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// ErrOtherRetryQueue is returned by Worker.Peers, with the counts, if none of the workers that have the handler reads
// the queue to which this worker sends its retries.
var ErrOtherRetryQueue = errors.New("the workers of this source have different retry queues")

// hopLimit returns how many times in a row workers that lack a task's handler pass the task on before they back off.
// A limit is needed because the worker with the handler may have crashed or be postponing the type, and each retry
// spends Service Bus credits. Any worker may receive the retry, most often an idle one, so the limit grows with
// the number of live workers.
func hopLimit(live int) int {
	const perWorker, most = 5, 30
	return min(perWorker*max(live-1, 1), most)
}

// handOn passes on a task for which this worker has no handler. It requests a retry after a second, which a worker that
// has the handler may receive. It does not touch the claim.
func (a *attempt) handOn(ctx context.Context, maxHops int) delivery.Settlement {
	description := fmt.Sprintf("no handler for task type %q here: the task waits for a worker that has it, and is live or has just stopped", a.task.Type)
	// Back off once the task has been passed on maxHops times, unless retries wait in place. There the message would
	// stay locked during the backoff, so the worker with the handler could not receive it.
	if a.delivery.Hops >= maxHops && !a.delivery.InPlace {
		return a.postpone(ctx, handOnBackoff, message.UnknownTaskType, description)
	}
	s := delivery.RetryAfter(time.Second)
	s.Yield, s.Hops, s.ConsecutiveFailures = true, a.delivery.Hops+1, a.delivery.ConsecutiveFailures
	s.Reason, s.Description = message.UnknownTaskType, description
	a.reportNotRun(ctx, slog.LevelDebug, a.task.Type, a.delivery, s, description)
	return s
}

// handOnMessage leaves a message of an existing queue to a worker that has the message's handler. Without the
// handler, this worker cannot even decode the message. If no live worker with the handler can receive the message,
// it is dead-lettered.
func (w *Worker) handOnMessage(ctx context.Context, d delivery.Delivery, e *DecodeError) delivery.Settlement {
	s := e.DeadLetter
	a := &attempt{Worker: w, delivery: d, times: newTimes(time.Time{}, e.NotAfter, &d)}
	if w.Peers == nil || a.untilNotAfter() < 0 {
		return s
	}
	name, live, err := w.peerWith(ctx, e.Handlers, time.Time{})
	// The cached registrations may lack a worker that has just started. So try again with registrations that were read
	// after this message was received.
	if name == "" || errors.Is(err, ErrOtherRetryQueue) && !d.InPlace {
		name, live, err = w.peerWith(ctx, e.Handlers, d.Received)
	}
	switch a.task.Type = name; {
	case name == "" && err != nil:
		description := message.Line("no handler here, and the other workers' handlers cannot be read: " + err.Error())
		return a.postpone(ctx, outageBackoff, message.UnknownTaskType, description).WithResult(false, err)
	case name == "":
		return s
	case !d.InPlace && errors.Is(err, ErrOtherRetryQueue): // a message that waits in place returns to the source itself
		s.Description = fmt.Sprintf("another worker has the handler %q, but cannot receive the message from this one, because %v: give all of them the same -retry-queue, then replay the message", name, err)
		return s
	case d.InPlace && !d.Releasable():
		s.Description = fmt.Sprintf("a live or restarting worker has the handler %q, but this one does not, and delivery %d is too late to hand the message on: give the subscription a retry queue (-retry-queue), then replay the message", name, d.Count)
		return s
	}
	return a.handOn(ctx, hopLimit(live))
}

// peerWith returns the first of the given handler names that some live worker has registered, or "" if there is none.
// It also returns the number of live workers. See Worker.Peers for the argument "since".
func (w *Worker) peerWith(ctx context.Context, handlers []string, since time.Time) (name string, live int, err error) {
	for _, name := range handlers {
		if name == "" {
			continue
		}
		var having int
		if having, live, err = w.Peers(ctx, name, since); having > 0 {
			return name, live, err
		}
	}
	return "", live, err
}
