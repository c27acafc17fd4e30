package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// Waits that no handler declares. The first two double with every delivery in a row that
// came to nothing: an outage of an hour costs a task some twenty copies, and its end is
// noticed within five minutes.
const (
	unknownTypeDelay = time.Minute      // for a worker that knows the type
	retryDelay       = 10 * time.Second // after an error of claim store or topic
	longestDelay     = 4 * time.Minute  // before jitter
)

// publish sends the event of a completed or failed claim. Repeating it is harmless:
// the id and the result come from the claim.
func (w *Worker) publish(ctx context.Context, j *job, v claim.State) error {
	event, tell := eventFor(j, v)
	if !tell || w.Publish == nil {
		return nil
	}
	m, err := event.Message(j.delivery.BrokerNow())
	if err != nil {
		return err
	}
	if v.Kind == claim.Completed {
		j.delivery.Slot.Release()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.PublishTimeout)
	defer cancel()
	for {
		err := w.Publish(ctx, m)
		if err == nil || errors.Is(err, message.ErrRefused) {
			return err
		}
		if message.Pause(ctx, jitter(time.Second)) != nil {
			return fmt.Errorf("publish %s: %w", m.ID, err)
		}
	}
}

// eventFor is the event that a verdict stands for, if any.
func eventFor(j *job, v claim.State) (message.Event, bool) {
	c, t := v.Claim, j.task
	switch v.Kind {
	case claim.Completed:
		return message.Event{Completed: &message.Completed{
			ExecutionID: c.ID, Run: c.Run, Fence: c.Fence,
			ResultRef: c.Result.Ref, ResultDigest: c.Result.Digest, Warning: c.Warning, ExecutionETag: t.ExecutionETag, Orchestration: t.Orchestration, Fenced: j.fenced,
		}}, true
	case claim.Failed:
		return message.Event{Failed: &message.Failed{
			ExecutionID: c.ID, Run: c.Run, Fence: c.Fence,
			Reason: c.Failure.Reason, Description: c.Failure.Description, Outcome: c.Failure.Outcome, ExecutionETag: t.ExecutionETag, Orchestration: t.Orchestration, Fenced: j.fenced,
		}}, true
	}
	return message.Event{}, false
}

// settlementFor is the one place where verdicts and errors become what the
// broker is asked to do. left is the time to notAfter, inVain how many deliveries before
// this one came to nothing.
func settlementFor(v claim.State, err error, left time.Duration, inVain int) delivery.Settlement {
	if err != nil && left < 0 {
		// A store or a topic that refuses for ever must not be asked for ever (W3). What
		// became of the task stands in the claim, if anywhere, and is not said here (D1).
		return delivery.Reject(claim.TooOld, "past notAfter; last error: "+err.Error())
	}
	if err != nil {
		// Nothing is known to be wrong with the task: another delivery finds out, and
		// no delivery count is spent on an outage.
		return again(retryDelay, left, inVain)
	}
	switch v.Kind {
	case claim.Completed, claim.Cancelled:
		return delivery.Done()
	case claim.Busy:
		if v.Reason != "" { // the task waits for another worker
			return again(retryDelay, left, inVain)
		}
		return by(delivery.RetryAfter(v.Wait), left)
	case claim.Failed:
		s := delivery.Reject(v.Claim.Failure.Reason, v.Claim.Failure.Description)
		s.Private = true // a claim keeps the downstream's detail
		return s
	case claim.Rejected:
		return delivery.Reject(v.Reason, refusals[v.Reason])
	}
	return delivery.Settlement{} // a verdict without a row is a bug: the message's lock expires, and the log says why
}

// again schedules a retry after a delivery that made no progress, with backoff.
func again(first, left time.Duration, inVain int) delivery.Settlement {
	s := delivery.RetryAfter(jitter(min(first<<min(inVain, 16), longestDelay)))
	s.ConsecutiveFailures = inVain + 1
	return by(s, left)
}

// by schedules a retry no later than notAfter, which is left from now.
func by(s delivery.Settlement, left time.Duration) delivery.Settlement {
	if left >= 0 {
		s.Delay = max(min(s.Delay, left), time.Second)
	}
	return s
}

var refusals = map[string]string{
	claim.TooOld:               "past notAfter: no worker will run the task; start a new execution",
	claim.IdempotencyKeyReused: "this execution id is already used for another task type or payload; choose a new id",
}

// jitter spreads what would otherwise come back at the same moment: between
// three quarters of d and d and a quarter.
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d*3/4 + rand.N(d/2+1)
}
