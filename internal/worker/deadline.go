package worker

import (
	"cmp"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// deadline ends the free retries of the claim's run. A leftover message of an earlier
// run does not know that deadline, so notAfter applies.
func (a *attempt) deadline(c *claim.Claim) time.Time {
	if a.task.Run < c.Run {
		return a.task.NotAfter
	}
	return message.Latest(a.runDeadline(), message.Latest(c.Deadline, a.replayDeadline))
}

// runDeadline is the task's deadline, as a pause of its type has moved it.
func (a *attempt) runDeadline() time.Time {
	if a.permit == nil {
		return a.task.Deadline
	}
	return a.permit.Deadline()
}

// extendDeadline gives a task that has had an effect the time to finish, if it has spent
// more than half of its time waiting (W7).
func (a *attempt) extendDeadline() {
	now, current := a.delivery.BrokerNow(), a.lease.Claim()
	enqueued, length := cmp.Or(a.delivery.OriginalEnqueuedAt, now), a.handler.DeadlineLength()
	if deadline := a.deadline(&current); deadline.Before(a.task.NotAfter) && deadline.Sub(now) < min(now.Sub(enqueued), length/2) {
		a.lease.Extend(now.Add(min(length, a.untilNotAfter())))
	}
}

// ownDeadline returns the deadline of a task whose handler sets its length. The orchestrator does
// not know that length, and sends the start of the run plus the default. A deadline that has
// reached notAfter, as on an existing queue, does not show the start.
func ownDeadline(t message.Task, enqueued time.Time, length time.Duration) time.Time {
	start := t.Deadline.Add(-message.DefaultDeadline)
	if !t.Deadline.Before(t.NotAfter) {
		start = enqueued
	}
	return start.Add(min(length, t.NotAfter.Sub(start)))
}

// restartDeadline starts the deadline of a replay on an existing queue, whose message is as old
// as the original.
func (a *attempt) restartDeadline() {
	if a.lease == nil || a.handler.Deadline == 0 || a.task.Source.HasExecution {
		return
	}
	if current := a.lease.Claim(); current.Run > 1 && current.Starts == 1 && current.Pending.Retries == 0 { // its first attempt
		a.replayDeadline = a.delivery.BrokerNow().Add(min(a.handler.Deadline, a.untilNotAfter()))
		a.lease.Extend(a.replayDeadline)
	}
}

// forDeployment returns when a task stops waiting for a worker with its previous handler. A
// short deadline is meant for the downstream, and must not fail tasks during a deployment.
func (a *attempt) forDeployment(deadline time.Time) time.Time {
	return deadline.Add(max(message.DefaultDeadline-a.handler.DeadlineLength(), 0))
}
