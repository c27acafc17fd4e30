package oneeffect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Idempotency declares how a downstream treats a repeated call. Create one with
// [Idempotent], [AtMostOnce], [AtLeastOnce] or [ReadOnly].
type Idempotency struct {
	window      time.Duration
	atMostOnce  bool
	atLeastOnce bool
	readOnly    bool
}

// Idempotent declares that the downstream applies calls with the same [Task.IdempotencyKey] only once, and retains a
// key for at least window. If a charge times out, the worker retries it with the same key, and the customer pays once.
// The handler must send that key, and the same request, on every attempt.
//
// Take window from the API's documentation, and do not round it up. If the API has forgotten the key, a retry charges
// the customer again. If the API has no keys, declare [AtMostOnce].
func Idempotent(window time.Duration) Idempotency { return Idempotency{window: window} }

// AtMostOnce declares that a repeated call could have a second effect, such as a second letter. The worker calls the
// handler once, and dead-letters the task on any failure, including a crash. After a timeout, an operator checks the
// downstream, and resolves the task if the letter exists. [WithLookup] lets the worker make that check, and
// [RetryIfNotApplied] lets it wait after a 429.
//
// Do not retry in the handler, and turn off the retries of its SDK: each could mail another letter. [Worker.HTTPClient]
// refuses to repeat a request whose outcome is unknown, but cannot recognise a retry with another URL or body.
func AtMostOnce() Idempotency { return Idempotency{atMostOnce: true} }

// AtLeastOnce declares a call without idempotency keys whose repeat is harmless, such as a notification. If it times
// out, the worker retries it, and the customer may get two. A replay needs no assertion either. The call may be a
// compensation, but cannot have one. If a second effect would do harm, declare [AtMostOnce].
//
// The call has at most 8 effects, also in an outage, until an operator replays the task. [WithAttempts] lowers that
// limit, and can raise it only for the one call of [Handle].
func AtLeastOnce() Idempotency { return Idempotency{atLeastOnce: true} }

// ReadOnly declares a step of a workflow that has no effect, such as reading a price, the time or a random value. The
// result is recorded, so the workflow sees the same price each time its function runs again.
//
// The step has no key, and is repeated until its result is recorded. Do not write in it, because the write could happen
// several times.
func ReadOnly() Idempotency { return Idempotency{readOnly: true} }

// Option configures a handler or a step.
type Option func(*options)

type options struct {
	task    taskOptions
	timeout time.Duration
	digest  string
	health  func(context.Context) error
	lookup  any // a lookupFunc[P, R]; stored as any, because options has no type parameters
	err     error

	unmetered         bool
	retryIfNotApplied bool
}

// taskOptions apply to a whole task and not to one step.
type taskOptions struct {
	retry     handler.RetryPolicy
	limits    message.Limits
	tenants   tenantOption
	exclusive *exclusiveOption
	labels    *labelsOption
	schedule  *message.Schedule
	zone      *time.Location // of schedule
	deadline  time.Duration
	previous  bool
}

func (o options) with(opts []Option) options {
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

func (o *options) require(valid bool, format string, args ...any) {
	if !valid {
		o.err = errors.Join(o.err, fmt.Errorf(format, args...))
	}
}

// WithTimeout limits one call. The default is 20 seconds. A call that times out may still be applied, so allow for the
// API's slowest response: each timeout of an [AtMostOnce] call has an unknown outcome. The timeout may exceed the
// queue's lock duration, because the worker renews the lock.
func WithTimeout(d time.Duration) Option {
	return func(o *options) {
		o.timeout = d
		o.require(d > 0, "WithTimeout(%v): the timeout must be positive", d)
	}
}

// WithAttempts sets how many calls may have an unknown outcome before the task fails as AttemptsExhausted. Each such
// call is a try, and the default is 50. With WithAttempts(3), a charge that gets a 429 and then times out three times
// fails after its fourth call, because the 429 applied nothing. A [Middleware] that fails before any call spends a try
// too.
//
// With the default backoff, 8 tries last about four minutes, and 50 over three hours. The tries of an [Idempotent] call
// also end with its key window.
//
// A call during an outage or a crash normally spends no try. Nor does an [Idempotent] or [ReadOnly] call that returns a
// driver's dial error, unless the host name is unknown. To limit the wait for an outage, use [WithDeadline].
//
// An [AtLeastOnce] call is the exception: each unknown outcome spends a try, because it may be another notification. Such
// a step has the smaller of n and 8 tries. The one call of [Handle] has n, or 8 by default.
func WithAttempts(n int) Option {
	return func(o *options) {
		o.task.retry.Attempts, o.task.retry.Declared = n, true
		o.require(n > 0, "WithAttempts(%d): there must be at least 1 attempt", n)
	}
}

// WithBackoff sets the wait between attempts, which doubles from first up to limit. The
// defaults are 2 seconds and 5 minutes. Jitter then makes each wait up to 25% shorter or longer,
// so a wait can exceed limit by a quarter. The worker waits at least one second.
func WithBackoff(first, limit time.Duration) Option {
	return func(o *options) {
		o.task.retry.BackoffMin, o.task.retry.BackoffMax = first, limit
		o.require(first > 0 && first <= limit, "WithBackoff(%v, %v): the first wait must be positive and at most the limit", first, limit)
	}
}

// maxDeadline is the longest deadline. It leaves a day to replay a failed task before its lifetime (notAfter) ends.
const maxDeadline = message.TaskLifetime - 24*time.Hour

// WithDeadline sets how long a task may wait for its downstream without spending tries, from 1 second to 20 days.
// Suppose that the deadline is an hour, and the payment API is down for two. The task fails as DeadlinePassed at the
// end of the backoff that passes the hour, or at once if a Retry-After ends after it. Replay the task when the API is
// back.
//
// On an existing queue, the deadline counts from when the message was first enqueued, or from the first attempt of a
// replay, and is 21 days by default. With the orchestrator, it counts from when the execution was due or replayed, and
// is 24 hours by default. The deadline also limits the wait for each holder of a [WithExclusive] key.
//
// Do not use the deadline to prevent a late effect. A task that arrives late still charges the customer if the API
// works, so compare the time in the handler. Nor does the deadline cancel a running call, or extend the window of
// [Idempotent].
//
// An execution that needs a previous version of its handler waits at least 24 hours for it, even if d is shorter. After 24
// hours, the orchestrator may resend a task that still waits; that causes no second effect.
func WithDeadline(d time.Duration) Option {
	return func(o *options) {
		o.task.deadline = d
		o.require(d >= time.Second && d <= maxDeadline, "WithDeadline(%v): the deadline must be from 1 second to 20 days, because no task runs after 21 days", d)
	}
}

// WithConcurrency limits how many tasks of this type one worker runs at once. Ten workers run ten times as many, so a
// limit of 1 does not keep two changes to an account apart: use [WithExclusive] for that.
func WithConcurrency(n int) Option {
	return func(o *options) {
		o.task.limits.Concurrency = n
		o.require(n > 0, "WithConcurrency(%d): the limit must be at least 1", n)
	}
}

// WithRate limits one worker to n calls per period for this task type. Ten workers make
// ten times as many: for a vendor's limit, use [WithFleetRate].
func WithRate(n int, period time.Duration) Option {
	return func(o *options) {
		o.task.limits.Rate = float64(n) / period.Seconds()
		o.require(n > 0 && period > 0, "WithRate(%d, %v): both values must be positive", n, period)
	}
}

// WithFleetRate limits all workers together to n calls and polls per period for this task type,
// spaced evenly. The limit is approximate, but no period has more than 1.2*n + 1 calls and polls.
// Workers reserve their calls in Cosmos DB, which can delay a task by about a second even below the limit.
func WithFleetRate(n int, period time.Duration) Option {
	return func(o *options) {
		o.task.limits.FleetRate = message.Rate{Calls: float64(n), Period: period}
		o.require(n > 0 && period > 0, "WithFleetRate(%d, %v): both values must be positive", n, period)
	}
}

// Unmetered exempts a step or a compensation from [WithRate] and [WithFleetRate]. Suppose that a vendor allows 40 calls
// a second, and a workflow calls it and then writes to your own database. Only 20 tasks a second run, unless the write
// is Unmetered.
//
// A task still waits for the limit whenever it starts or resumes. You can add or remove the option while tasks run.
func Unmetered() Option {
	return func(o *options) { o.unmetered = true }
}

// RetryIfNotApplied lets an [AtMostOnce] call wait after a failure that has applied nothing, as an [Idempotent] call
// does. Suppose that the email API responds with 429 for a minute. Without the option, the emails that get a 429 are
// dead-lettered. With it, each is retried until its [WithDeadline], and is sent once.
//
// The worker retries after an error of [ClassRetryAfter]: that of [RetryAfter], or of [CheckResponse] for a 425, a 429,
// a 401 or a refused connection. A timeout, a 5xx, a plain error or a crash still dead-letters the task. Do not use the
// option if the API can respond with 429 or 401 after it has sent the email, because the retry would send another.
//
// For [HandleSteps] and [HandleWorkflow], it applies to all AtMostOnce steps and compensations, but to no [TryStep].
// You can add or remove the option while tasks run.
func RetryIfNotApplied() Option {
	return func(o *options) { o.retryIfNotApplied = true }
}

// WithVersion labels how a handler builds its request. Change it when a deployment changes the endpoint, the body or
// the way the key is sent.
//
// Suppose that a charge times out, and you then deploy a handler that calls another endpoint. That endpoint may not
// know the key, so a retry could charge the customer again. With a new version, only the original handler retries a
// task that may already have called. Keep it registered with [Previous] until those tasks have finished.
//
// Without a new version, the worker still stops a retry whose first request with a key goes to another host or path
// through [Task.HTTPClient]. It compares neither the body nor a step's later requests. It has nothing to compare with if
// a worker was killed during the step's first call, or if release 0.8.0 made the call.
func WithVersion(version string) Option {
	return func(o *options) { o.digest = message.PlanDigest(version) }
}

// Previous keeps a handler for the tasks that it has started, beside the changed handler of the same name:
//
//	oneeffect.Handle(w, "order", idempotent, chargeV2, oneeffect.WithVersion("2"))
//	oneeffect.Handle(w, "order", idempotent, chargeV1, oneeffect.Previous())
//
// Leave its code and its [WithVersion] as they were, and give the current handler another version. New tasks and the
// new rounds of a workflow get the current handler, whose limits, deadline, labels, schedule and exclusive key apply to
// all tasks of the type. To roll back, move Previous to the other handler.
//
// "taskctl doctor" reports when no task needs the previous handler any more.
func Previous() Option {
	return func(o *options) { o.task.previous = true }
}

// WithHealthCheck sets a read-only check of the downstream, such as a GET of its status route. Before its first
// [AtMostOnce] call, and during an outage, the worker waits for the check to return nil.
//
// Without a check, the worker can probe only a host that [Task.HTTPClient] failed to reach. If the print shop responds
// with 503, the worker must try a real letter to see whether it is back, and each one that fails is dead-lettered.
//
// Return the error of [CheckResponse] from the check, so that a 401 is reported as a rejected credential.
func WithHealthCheck(check func(context.Context) error) Option {
	return func(o *options) { o.health = check }
}

type lookupFunc[P, R any] func(context.Context, Task[P]) (R, bool, error)

// WithLookup sets a read-only function that searches the downstream for the call's effect. The worker calls it when the
// outcome is unknown and a retry is not safe.
//
// Suppose that an [AtMostOnce] letter times out. If lookup finds the letter, its result completes the call, and no
// operator is needed. Otherwise the task is dead-lettered, because the original request may still arrive. A later
// "taskctl dead-letters replay" with --if-not-found runs the lookup again, and repeats the call if it returns false.
//
// So return false only if the downstream has confirmed that the effect is missing. If you return false when the search
// itself has failed, that replay mails a second letter. Return an error instead.
func WithLookup[P, R any](lookup func(context.Context, Task[P]) (result R, found bool, err error)) Option {
	return func(o *options) {
		o.lookup = lookupFunc[P, R](lookup)
		o.require(lookup != nil, "WithLookup: the function is nil")
	}
}
