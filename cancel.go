package oneeffect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// Ref identifies a task of an existing queue, such as Ref{Key: "1042", MessageType: "order.placed"}. [Worker.Start]
// returns one, and [Worker.List] yields one with each task.
type Ref struct {
	// Key is the key of the task's message: the result of [Config.Key] or [Config.KeyFunc].
	// For a child of [RunChildren], it is the child's key or id, and MessageType is not needed.
	Key string
	// MessageType is the type of that message, such as its Subject or the result of [Config.TypeFrom]. Do not pass the
	// handler's name if that differs: a task is identified by its message type and key. Leave it empty only if TypeFrom
	// is "none", or if the workers have received messages and none of them had a type.
	MessageType string
}

func (r Ref) address() tasks.Ref {
	return tasks.Ref{Key: r.Key, MessageType: r.MessageType}
}

// markRejected also wraps rejected in an error that a retry cannot fix.
func markRejected(rejected, err error) error {
	if tasks.IsFinal(err) {
		return fmt.Errorf("%w: %w", rejected, err)
	}
	return err
}

var (
	// ErrCancelRejected is wrapped by the errors of [Worker.Cancel] that a retry cannot fix: the Ref is invalid or
	// ambiguous, the task has completed, or it is a child whose effect is unknown.
	ErrCancelRejected = errors.New("cancel rejected")
	// ErrTaskCompleted is wrapped, together with [ErrCancelRejected] or [ErrSignalRejected], if the cancel or signal
	// came too late. That includes a task that taskctl mark-done has recorded.
	ErrTaskCompleted = tasks.ErrCompleted
)

// Cancel stops a task of the worker's existing queue for good, whether it is running, waiting or failed. For the
// orchestrator's tasks, use package client.
//
// Suppose that order 1042 has been charged, and waits to be shipped. Once Cancel returns nil, no further call starts,
// and workers drop every resend of the order. But Cancel runs no compensation, so the customer stays charged: call
// [Worker.Get] to see which steps stay applied. If the workflow should refund the charge itself, do not cancel it. Send
// it a [Signal], to which it responds with a step that refunds, and then returns no error.
//
// Cancel waits while a worker holds the task. If a call in progress completes the task, the error wraps
// [ErrTaskCompleted]. After any error but [ErrCancelRejected], repeat the call. A call that the cancel interrupts may
// still be applied, and a warning in the log shows until when.
//
// Cancel also succeeds if the task's message has not arrived. That blocks the key for 387 days and cannot be undone, so
// check the key first: a later order with that number is dropped. Before you finish such an order by hand, run
// "taskctl mark-done 1042 --queue orders --message-type order.place --reason TEXT" instead, which blocks the key for good.
//
// Cancel also stops the children for which the task waits. Do not call it from the handler of the task or of one of
// those children, because it would wait for its own caller.
//
// To cancel one child, pass its key or id, and not its [Child.Name]. A replay of the parent then does not run that
// child again. The cancel is rejected if a replay has already done so, or if the child's effect is unknown and its
// parent is not cancelled. See docs/reference/operating-children.md.
//
// Finally, Cancel removes the task's dead letters, which needs the right to receive from the queue. Unless the task has
// failed, it searches only the oldest 200. A dead letter that remains can no longer run, so a failure to remove it is
// only a warning in the log.
//
// Cancel also works on a Worker that is not running or has no handlers; see [Worker.Connect].
func (w *Worker) Cancel(ctx context.Context, task Ref) error {
	return markRejected(ErrCancelRejected, w.tasks().Use(ctx, "cancel", func(source *queues.Source) error {
		done, err := source.Cancel(ctx, task.address(), tasks.CancelRequest{Early: true})
		if err == nil {
			w.logCancelled(ctx, done)
		}
		return err
	}))
}

func (w *Worker) logCancelled(ctx context.Context, done tasks.Cancellation) {
	t := done.Task
	log := w.cfg.baseDeps().Log.With("task", t.ID, "type", t.Type)
	if !done.Repeated {
		log.InfoContext(ctx, "task cancelled", "messageType", t.MessageType, "effect", t.Effect)
	}
	// An early cancel is routine here, so it causes a warning only if its message type is doubtful.
	if cautions := done.Cautions(time.Now()); len(cautions) > 0 && (t.Effect != "" || done.Warning != "") {
		log.WarnContext(ctx, "a cancelled task needs a check", "detail", strings.Join(cautions, "; "))
	}
	if done.Leftover != nil { // no error, because they cannot run
		log.WarnContext(ctx, "dead letters of a cancelled task may remain", "err", done.Leftover)
	}
}
