package oneeffect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/workersvc"
)

// Signal is a value that is sent to a workflow whose task came from an existing queue.
type Signal struct {
	// Key is the key of the task's message: the result of [Config.Key] or [Config.KeyFunc].
	// For a child of [RunChildren], it is the child's key or id, and MessageType is not needed.
	Key string
	// MessageType is the type of that message, and is required as in a [Ref].
	MessageType string

	Name  string // as passed to [WaitForSignal] or [OnSignal]
	Value any    // encoded with encoding/json, in at most 16 KiB

	// IdempotencyKey makes repeats of a signal with the same Name count as one. Use the id of a webhook's event, for
	// example. Without it, every call of [Worker.Signal] sends another signal.
	IdempotencyKey string
}

// ErrSignalRejected is wrapped by the errors of [Worker.Signal] that a retry cannot fix: the signal is invalid, or
// its task will read no more signals. Nothing was stored. If the task has completed, they also wrap [ErrTaskCompleted].
var ErrSignalRejected = errors.New("signal rejected")

// Signal sends a value to a workflow of the worker's existing queue, such as the approval for which order 1042 waits in
// [WaitForSignal]. For the orchestrator's tasks, use package client.
//
// It returns nil once the task's claim has the signal and a waiting workflow has been woken. After any error but
// [ErrSignalRejected], repeat the call with the same IdempotencyKey. That repeat returns nil even if the task has
// finished meanwhile. Without the key, it stores a second approval, which a later wait for that name would accept.
//
// If the task's message has not arrived yet, the signal waits up to 387 days for it. So nil does not prove that the key
// is right: [Worker.Get] shows whether the task still waits for its message.
//
// Pass a Value of the type that the workflow reads. If the workflow is already waiting, a Value with the wrong JSON
// types is rejected. The workflow ignores any other value that it cannot decode, and its task then shows a warning.
//
// Signal is safe for concurrent use once the handlers are registered. It also works on a Worker that is not running or
// has no handlers; see [Worker.Connect].
func (w *Worker) Signal(ctx context.Context, s Signal) error {
	value, err := json.Marshal(s.Value)
	if err != nil {
		return fmt.Errorf("%w: encode the value of signal %q as JSON: %w", ErrSignalRejected, s.Name, err)
	}
	request := tasks.SignalRequest{Name: s.Name, Value: value, Key: s.IdempotencyKey, Force: true, MustDecode: true}
	err = w.tasks().Use(ctx, workersvc.Signal, func(source *queues.Source) error {
		_, err := source.Signal(ctx, tasks.Ref{Key: s.Key, MessageType: s.MessageType}, request)
		return err
	})
	if errors.Is(err, queues.ErrNoTarget) {
		return errors.New("a workflow of a subscription is woken through its retry queue: use the workers' -retry-queue, and repeat the signal")
	}
	return markRejected(ErrSignalRejected, err)
}
