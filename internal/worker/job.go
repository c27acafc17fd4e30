package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// job is the state of one delivery.
type job struct {
	delivery    delivery.Delivery
	task        message.Task
	fingerprint string
	origin      *claim.Origin

	handler   message.Handler // nil if this worker has none for the type
	declared  message.Declaration
	steps     []message.Step
	keyWindow time.Duration // the shortest of the idempotent steps; 0 if there is none
	keyMargin time.Duration // Worker.KeyMargin plus the longest idempotent call
	permit    Permit

	granted int64 // the fence of its attempt, or 0
	fenced  int64 // the fence under which a write was rejected, or 0
}

func (w *Worker) newJob(d delivery.Delivery, in Input) *job {
	j := &job{delivery: d, task: in.Task, fingerprint: in.Fingerprint, origin: in.Origin, handler: w.Handlers[in.Task.Type]}
	if j.handler == nil {
		return j
	}
	j.declared = j.handler.Declaration()
	j.steps = j.declared.Calls()
	for _, step := range j.steps {
		if step.Keyed {
			j.keyWindow = min(cmp.Or(j.keyWindow, j.declared.KeyWindow, step.KeyWindow), step.KeyWindow)
			j.keyMargin = max(j.keyMargin, w.KeyMargin+step.Timeout)
		}
	}
	return j
}

func (j *job) ask(ctx context.Context) claim.Request {
	return claim.Request{
		ID: j.task.ExecutionID, TaskType: j.task.Type, Fingerprint: j.fingerprint, Digits: message.Digits(j.task.Payload), Origin: j.origin,
		Run: j.task.Run, Deadline: j.runDeadline(), NotAfter: j.task.NotAfter, Asserted: j.task.Asserted, NewKey: j.task.NewKey,
		NoHandler: j.handler == nil, Plan: claim.PlanOf(j.steps), Keyed: j.declared.Keyed, KeylessStep: j.declared.KeylessStep(),
		KeyWindow: j.keyWindow, KeyMargin: j.keyMargin, Timeout: j.declared.Timeout,
		Now: j.delivery.BrokerNow, Trace: traceOf(ctx),
	}
}

// left is the time until the task's notAfter.
func (j *job) left() time.Duration { return j.task.NotAfter.Sub(j.delivery.BrokerNow()) }

// deadline ends the free retries of the claim's run. A leftover message of an earlier
// run does not know that deadline, so notAfter applies.
func (j *job) deadline(c *claim.Claim) time.Time {
	if j.task.Run < c.Run {
		return j.task.NotAfter
	}
	return message.Latest(j.runDeadline(), c.Deadline)
}

// runDeadline is the task's deadline, as a pause of its type has moved it.
func (j *job) runDeadline() time.Time {
	if j.permit == nil {
		return j.task.Deadline
	}
	return j.permit.Deadline()
}

// extendDeadline gives a task that has had an effect the time to finish, if it has spent
// more than half of its time waiting (W7).
func (j *job) extendDeadline(lease *claim.Lease) {
	now, current := j.delivery.BrokerNow(), lease.Claim()
	enqueued := cmp.Or(j.delivery.OriginalEnqueuedAt, now)
	if deadline := j.deadline(&current); deadline.Before(j.task.NotAfter) && deadline.Sub(now) < min(now.Sub(enqueued), message.DeadlineAfter/2) {
		lease.Extend(now.Add(min(message.DeadlineAfter, j.left())))
	}
}

// superfluous reports whether the message is a copy from the reconciler that has just
// arrived. It is not retried if it cannot run at once: the original is probably still
// scheduled, and otherwise the reconciler sends another copy (W3).
func (j *job) superfluous() bool {
	d := j.delivery
	return j.task.Resent && j.granted == 0 && d.OriginalID == d.MessageID && d.Count == 1 && d.Retries == 0
}

// keyExpired reports whether the downstream may forget the key before a call that
// starts now has finished.
func (j *job) keyExpired(firstCall time.Time) bool {
	return claim.WindowPassed(firstCall, j.delivery.BrokerNow(), j.keyWindow, j.keyMargin)
}

func (j *job) polls() bool {
	return slices.ContainsFunc(j.steps, func(s message.Step) bool { return s.Polls })
}
