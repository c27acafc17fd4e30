package oneeffect

import (
	"context"
	"reflect"

	"oneeffect/internal/core/handler"
)

// WithExclusive runs one task at a time for each key, such as "account:42", across all workers. Handlers of any type
// exclude each other if they return the same string.
//
// Suppose that two tasks each read an account's seats and write a new number. With this option, the second reads only
// after the first has finished, so it cannot overwrite the first with an outdated number. Either may run first, so use
// [WithOrdered] unless the changes commute. [WithConcurrency] is no substitute, because it limits only one worker.
//
// A task takes its key before its first step, and keeps it through retries, sleeps, signals, children, crashes and
// deployments. The key is free again when the task completes, is cancelled, or fails without leaving an effect. If it
// fails with a partial or unknown effect, the account may be half changed, so the task keeps the key. Replay, resolve
// or cancel it to let the others run.
//
// Those others wait without using a try or a slot. One that has waited its [WithDeadline], or 24 hours by default, for
// one holder fails as DeadlinePassed and names that holder. While the key keeps changing hands, it waits for 24 hours
// in all, or for its longer deadline. A replay starts a new wait.
//
// If a workflow reads in a [ReadOnly] step and then fails without an effect, another task may change what it read. A
// plain replay is therefore rejected. Start it again from its first step with "taskctl dead-letters replay KEY --queue
// QUEUE --new-key --reason TEXT".
//
// Undo an exclusive child with another one. [Workflow.Compensate] would lack the child's key, so it never starts.
//
// key receives the payload of the task's message, and must not block. If it returns the empty string or panics, the
// task fails as InvalidPayload. A task must not wait for another with its key, so the descendants of an exclusive
// workflow cannot be exclusive. The source must be an existing queue without sessions, or a subscription with
// [Config.RetryQueue]. See docs/reference/exclusive.md.
func WithExclusive[P any](key func(P) string) Option { return withKey(key, "WithExclusive", false) }

// WithOrdered is [WithExclusive], and the tasks of one key also start in the order in which Service Bus enqueued their
// messages. So "set 8 seats" never runs before an earlier "set 5 seats", through retries, outages, pauses, deployments and
// crashes. It needs no sessions, and no change to the producer.
//
// A task that fails and frees its key loses its place, and later tasks run. Its replay could overwrite them, so it requires
// "taskctl dead-letters replay --out-of-order". Every handler that returns the key must be ordered. Children get no order.
//
// Each worker peeks at the messages that the others receive, which costs Service Bus credits, and calls key for those
// messages too. The source must not be partitioned, and a topic needs SupportOrdering. See docs/reference/order.md.
func WithOrdered[P any](key func(P) string) Option { return withKey(key, "WithOrdered", true) }

func withKey[P any](key func(P) string, name string, ordered bool) Option {
	return func(o *options) {
		of := func(_ context.Context, c handler.Call) (string, error) {
			return fromPayload(c.Payload, o.task.zone, key)
		}
		o.require(o.task.exclusive == nil || o.task.exclusive.ordered == ordered, "WithOrdered includes WithExclusive, and a task has one key: remove one of them")
		o.task.exclusive = &exclusiveOption{of, reflect.TypeFor[P](), name, ordered}
		o.require(key != nil, "%s: the function is nil", name)
	}
}

type exclusiveOption struct {
	key     func(context.Context, handler.Call) (string, error)
	payload reflect.Type // what the user's function accepts
	name    string       // of the option
	ordered bool
}

// setExclusive applies WithExclusive or WithOrdered, if it was passed, to a handler with the given type of payload.
func (r *registration) setExclusive(payload reflect.Type) {
	if e := r.options.task.exclusive; e != nil {
		r.Exclusive, r.Ordered = e.key, e.ordered
		r.options.require(e.payload == payload, "%s: the function accepts %v: make it accept the handler's payload, %v", e.name, e.payload, payload)
	}
}
