package worker

import (
	"cmp"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// times are an attempt's time limits. Read them here: attempt.task has only what the message's body states.
type times struct {
	stated   claim.Deadlines // by the message and the handler; see attempt.deadline for the deadline that applies
	notAfter time.Time       // the last time at which the task may start; only follow changes it
}

// newTimes starts from the times that a message states. If d is a retry, it may carry a later notAfter.
func newTimes(deadline, notAfter time.Time, d *delivery.Delivery) times {
	return times{claim.Deadlines{Deadline: deadline, NotAfter: notAfter, QueuedAt: d.OriginalEnqueuedAt}, message.Latest(notAfter, d.NotAfter)}
}

// follow adopts the claim's notAfter, if a workflow's wait has made it the later one.
func (t *times) follow(c *claim.Claim) { t.notAfter = c.LastsUntil(t.notAfter) }

func (a *attempt) untilNotAfter() time.Duration { return a.times.notAfter.Sub(a.delivery.BrokerNow()) }

// deadline returns when the task stops waiting for its downstream, such as during an outage.
// c is nil before the claim is acquired.
func (a *attempt) deadline(c *claim.Claim) time.Time {
	return a.PausedDeadlines().DeadlineFor(claim.WaitRetrying, c, a.delivery.BrokerNow())
}

// PausedDeadlines returns the inputs for computing the task's deadline, including an operator's last pause or resume of
// its type.
func (a *attempt) PausedDeadlines() claim.Deadlines {
	s := a.times.stated
	if a.permit != nil {
		s.Pause = a.permit.Pause()
	}
	return s
}

// extendDeadline is called after the downstream has applied or accepted a step. If the task has used more than half of
// its allowed time, it gets a new deadline, so that it can finish its remaining work (worker/W7).
func (a *attempt) extendDeadline() {
	now, current := a.delivery.BrokerNow(), a.lease.Claim()
	enqueued, length := cmp.Or(a.delivery.OriginalEnqueuedAt, now), a.handler.DeadlineLength()
	if deadline := a.deadline(&current); deadline.Before(a.times.notAfter) && deadline.Sub(now) < min(now.Sub(enqueued), length/2) {
		a.lease.Extend(now.Add(min(length, a.untilNotAfter())))
	}
}

// restartDeadline gives a replayed task on an existing queue a new deadline. The replayed message keeps the
// original's enqueue time, so a deadline that counts from then may already have passed.
func (a *attempt) restartDeadline() {
	if a.lease == nil || a.handler.Deadline == 0 || a.task.Source.HasExecution {
		return
	}
	if current := a.lease.Claim(); current.Run > 1 && current.Starts == 1 && current.Pending.Retries == 0 { // the replay's first attempt
		a.lease.Extend(a.delivery.BrokerNow().Add(min(a.handler.Deadline, a.untilNotAfter())))
	}
}
