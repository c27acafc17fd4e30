package claim

import (
	"cmp"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// Deadlines holds the inputs, other than the claim, for computing a run's deadline.
type Deadlines struct {
	Deadline, NotAfter time.Time     // as the execution or the message states them
	QueuedAt           time.Time     // when the run's message was first enqueued
	Length             time.Duration // the handler's own deadline; zero for the default
	Pause              typestate.Pause
}

// DeadlineOf returns when a task stops waiting. Workers enforce this deadline, and the API shows it. c is the
// task's claim, or nil.
func (d Deadlines) DeadlineOf(c *Claim, now time.Time) time.Time {
	if c.Excluded() {
		return d.Pause.Deadline(c.Exclusion.Wait.Until, now, cmp.Or(d.Length, message.DefaultDeadline))
	}
	if c != nil && c.WaitingFor() != nil {
		return d.DeadlineFor(c.WaitingFor().Reason, c, now)
	}
	return d.DeadlineFor(WaitRetrying, c, now)
}

// DeadlineFor returns a task's deadline, which depends on the reason why the task waits. A handler's own deadline is
// meant for outages of the downstream. A task that waits because its handler is missing or has changed gets more time,
// so that a short deadline does not fail it during a deployment.
func (d Deadlines) DeadlineFor(reason string, c *Claim, now time.Time) time.Time {
	deadline, length := d.Deadline, cmp.Or(d.Length, message.DefaultDeadline)
	if d.Length > 0 {
		deadline = d.start().Add(min(d.Length, message.TaskLifetime))
	}
	deadline = d.Pause.Deadline(deadline, now, length)
	if c != nil {
		deadline = message.Latest(deadline, c.Deadline)
	}
	if reason == WaitHandlerChanged {
		deadline = deadline.Add(max(message.DefaultDeadline-length, 0))
	}
	if notAfter := c.LastsUntil(d.NotAfter); notAfter.Before(deadline) || reason == WaitNoHandler {
		return notAfter
	}
	return deadline
}

// start returns when the run started. The orchestrator always sets Deadline to the start plus message.DefaultDeadline,
// because it does not know a handler's own deadline. So the start is Deadline minus that default. The exception is a
// Deadline that is as late as NotAfter, as on an existing queue. It does not reveal the start, so QueuedAt is used
// instead.
func (d Deadlines) start() time.Time {
	if d.Deadline.Before(d.NotAfter) {
		return d.Deadline.Add(-message.DefaultDeadline)
	}
	return d.QueuedAt
}
