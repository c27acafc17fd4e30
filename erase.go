package oneeffect

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/workersvc"
)

var (
	// ErrEraseRejected is wrapped by the errors of [Worker.Erase] that a retry alone cannot fix: the Ref is invalid or
	// ambiguous, the task is unknown, unfinished or half done, or its parent still needs it. [Worker.EraseAll] wraps it if its labels
	// are missing or invalid.
	ErrEraseRejected = errors.New("erase rejected")
	// ErrTaskUnfinished is wrapped, together with [ErrEraseRejected], if the task is running or waiting.
	ErrTaskUnfinished = tasks.ErrUnfinished
	// ErrTaskNotFound is wrapped by [Worker.Get], and together with [ErrEraseRejected], if the task has no claim: its
	// message has not arrived, or its claim was lost or forgotten. To remove the messages of such a key, cancel it and
	// then erase it.
	ErrTaskNotFound = tasks.ErrNoTask
)

// Erase removes the data of a finished or failed task of the worker's existing queue: its payload, results, signals,
// labels, error text, key, timers and dead letters. For the orchestrator's tasks, use package client.
//
// Suppose that a customer asks you to delete the completed order 1042. After Erase, its claim retains the task's id,
// type, effect and fingerprint, so a resend of the order still charges nothing. The claim records [Config.ID] as the
// author of the erase. The data in your downstreams is unchanged.
//
// Erase cancels a failed task, which can then no longer be replayed. It rejects one with [EffectPartial] or
// [EffectUnknown], such as an order that is charged and not shipped: finish that task, or undo its steps and call
// [Worker.Cancel] first. A [TryStep] alone needs no cancel. If the task is running or waiting, the error wraps
// [ErrTaskUnfinished]: cancel that first too.
//
// After any error but [ErrEraseRejected], some data may remain, so repeat the call. It continues where the last one
// stopped, in any process. A warning in the log names the messages that Erase cannot reach.
//
// Erase covers the task's children, and cancels those that can still run. To erase one child, pass its key or id, and
// not its [Child.Name]. That is rejected while the parent, or a replay of the parent, may still read the child's claim.
// A warning in the log reports a copy of the child's result in its parent; erase the parent to remove it.
//
// Erase peeks at every message of the queue, and needs the rights to receive from it and to send to it. To erase many
// tasks, use [Worker.EraseAll], or make concurrent calls on one Worker, which share their peeks. See docs/reference/erase.md.
//
// Erase also works on a Worker that is not running or has no handlers; see [Worker.Connect].
func (w *Worker) Erase(ctx context.Context, task Ref) error {
	_, err := w.erase(ctx, "Erase", func(source *queues.Source, r tasks.EraseRequest) (tasks.Erasure, error) {
		done, err := source.Erase(ctx, r, task.address())
		if err = done.One(err); err != nil {
			done.Warnings = nil // the repeat that finishes the erase has all of them
		}
		return done, err
	})
	return err
}

// EraseAll erases a person's tasks: those of the worker's existing queue that have every one of the labels, such as
// patient=42. It needs at least one label; see [WithLabels]. It erases each task as [Worker.Erase] does, and peeks at
// the queue once for all of them.
//
// It erases the tasks that have completed, are cancelled, or have failed with [EffectNone], with [EffectCompensated] or
// after only [TryStep]s, and returns their number. It returns the others in left, with the cause as the last of their
// [TaskInfo.Warnings]: running tasks, failed ones that may be half done, and children that a parent still needs. Finish
// each, or undo and cancel it, and call EraseAll again.
//
// After a crash, or any error but [ErrEraseRejected], repeat the same call. An erased task retains its labels until its
// children and messages are gone, so the repeat finds it. With an error, erased and left are zero.
//
// Like [Worker.List], EraseAll misses a task without labels, such as a producer's message that is still queued. A
// warning in the log reports a copy of an erased child's result in a parent that is not erased. See
// docs/reference/erase.md.
//
// EraseAll also works on a Worker that is not running or has no handlers; see [Worker.Connect].
func (w *Worker) EraseAll(ctx context.Context, labels map[string]string) (erased int, left []TaskInfo, err error) {
	all, err := w.erase(ctx, "EraseAll", func(source *queues.Source, r tasks.EraseRequest) (tasks.Erasure, error) {
		return source.EraseAll(ctx, r, labels, false)
	})
	if err != nil {
		return 0, nil, err
	}
	for _, l := range all.Left {
		info := infoOf(l.Task)
		info.Warnings = append(info.Warnings, "not erased: "+l.Cause.Error())
		left = append(left, info)
	}
	return len(all.Erased), left, nil
}

// erase makes the request of the given method, and logs its result.
func (w *Worker) erase(ctx context.Context, method string, act func(*queues.Source, tasks.EraseRequest) (tasks.Erasure, error)) (done tasks.Erasure, _ error) {
	log := w.cfg.baseDeps().Log
	request := tasks.EraseRequest{Reason: "the application called Worker." + method, OnProgress: func(peeked int) {
		log.InfoContext(ctx, "searching for the messages of an erased task", "peeked", peeked)
	}}
	err := w.tasks().Use(ctx, workersvc.Erase, func(source *queues.Source) (err error) {
		source.Removals, source.Warn = &w.removals, func(text string) { log.WarnContext(ctx, "an erase needs a check", "detail", text) }
		done, err = act(source, request)
		return err
	})
	remains := log
	if len(done.Erased) == 1 {
		remains = log.With("task", done.Erased[0].Task.ID, "type", done.Erased[0].Task.Type)
	}
	for _, warning := range done.Warnings { // also after an error, because a repeat cannot derive all of them again
		remains.WarnContext(ctx, "data of an erased task may remain", "detail", warning)
	}
	if errors.Is(err, tasks.ErrHalfDone) {
		err = fmt.Errorf("%w; Worker.Cancel cancels it", err)
	}
	if err != nil {
		return done, markRejected(ErrEraseRejected, err)
	}
	for _, e := range done.Erased {
		log.InfoContext(ctx, "task erased", "task", e.Task.ID, "type", e.Task.Type, "effect", e.Task.Effect)
	}
	return done, nil
}
