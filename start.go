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

// Start describes a task for [Worker.Start].
type Start struct {
	Type string // the name of the handler
	// Key makes repeats count as one task. Use the id of the request or order, in at most 1,024 bytes.
	Key string
	// MessageType identifies the task, together with Key. It defaults to Type, and is empty if [Config.TypeFrom] is
	// "none". If [Config.Type] is set, it has no default, and is required as in a [Ref].
	//
	// If a producer sends the same work as messages, set it to their type, so that the two are one task. Otherwise, once
	// you have renamed the handler, set it to the old name, so that a repeat is not a second task. A new default
	// such as "order.v2" is rejected if earlier tasks have "order", or another version of it.
	MessageType string
	Payload     any // encoded with encoding/json; it must fit into one message
	// Again allows a start of a scheduled handler whose [Occurrence] has a time that may already have had an effect, under
	// another key than that time's. Every step and child then runs again.
	Again bool
}

// ErrStartRejected is wrapped by the errors of [Worker.Start] that a retry cannot fix: the key belongs to a task with another
// payload or handler, an argument is invalid, no worker has the handler of a new task, the task would repeat a scheduled
// time without [Start.Again], or the source requires sessions or is a subscription without [Config.RetryQueue].
var ErrStartRejected = errors.New("start rejected")

// Start starts a task on the worker's existing queue, for example from a route of your API, and does not wait for it.
// It works whatever [Config.Format] and [Config.Key] are. Once it has returned nil, [Worker.Get] and [Worker.Wait] find
// the task. For the orchestrator's tasks, use package client.
//
// Suppose that Start times out for the key "change-17". The task may run or not, so repeat the call with the same
// arguments, as after any error but [ErrStartRejected]. The change is made once, however late the repeat is, unless you
// set [Config.Forget]. Do not generate a new key for the repeat: that is a second task, and makes the change twice.
//
// A repeat returns nil even if the task has failed or was cancelled, and does not run it again. To run a failed task
// again, replay it. A repeat also returns nil if the task's handler has been removed, or is the one that
// [Start.MessageType] names. It then sends no message.
//
// Start returns an error to repeat if no worker reads [Config.RetryQueue]. It does so too if no worker has run for 30
// days, but then sends the message, which wakes a worker that has scaled to zero.
//
// Start also works on a Worker that is not running or has no handlers; see [Worker.Connect].
func (w *Worker) Start(ctx context.Context, s Start) (Ref, error) {
	payload, err := json.Marshal(s.Payload)
	if err != nil {
		return Ref{}, fmt.Errorf("%w: encode the payload of task %q as JSON: %w", ErrStartRejected, s.Key, err)
	}
	request := queues.StartRequest{Ref: tasks.Ref{Key: s.Key, MessageType: s.MessageType}, Type: s.Type, Payload: payload, Again: s.Again}
	started, err := w.tasks().Start(ctx, request)
	if err != nil {
		return Ref{}, markRejected(ErrStartRejected, err)
	}
	if started.Warning != "" {
		w.warnOfStart(ctx, s.Type, started.Warning)
	}
	return Ref{Key: started.Key, MessageType: started.MessageType}, nil
}

// warnOfStart logs the first warning about the starts of a handler.
func (w *Worker) warnOfStart(ctx context.Context, handler, warning string) {
	if _, warned := w.startWarnings.LoadOrStore(handler, nil); !warned {
		w.cfg.baseDeps().Log.WarnContext(ctx, "started task may not match a producer's message", "type", handler, "warning", warning)
	}
}

// Wait returns once the task has completed, failed or been cancelled. A failed task is no error, so check
// [TaskInfo.Status]. While an operator's replay of a failed task is queued, Wait continues.
//
// A failed task is not "not done": some of its effect may exist, and an operator may still replay it. So never start
// its work under a new key, which could make the change twice. Report it as pending, and call Wait or Get again later.
//
// If ctx expires or is cancelled first, Wait returns the last state that it has seen, and the context's error. The task
// continues, so do not report that it has failed: respond with 202, and call Wait or [Worker.Get] again later.
//
// Give ctx a deadline, because Wait also waits for a task that has no claim, as after a mistyped key, and through an
// outage of Cosmos DB. It works wherever Get does.
//
// Between two reads of the claim, Wait pauses for a quarter of the time that it has waited, and at most two seconds.
// For a claim under 1 KB, five seconds cost up to 30 request units, and a minute up to 80.
func (w *Worker) Wait(ctx context.Context, task Ref) (info TaskInfo, err error) {
	err = w.tasks().Await(ctx, task.address(), func(t tasks.Task) { info = infoOf(t) })
	return info, err
}

// Connect is for a program that uses tasks but does not call [Worker.Run], such as an API server. Give its Worker the
// same source, key settings and addresses as the workers that run; it needs no handlers.
//
// After Connect, [Worker.Start], Wait, Get, List, Signal, Cancel, Erase and EraseAll share their connections. Without it,
// each call connects anew, unless Run is running. Connect does no I/O. Call disconnect after the last call.
func (w *Worker) Connect() (disconnect func(context.Context) error, _ error) {
	conns, err := workersvc.Connect(w.cfg.service(), w.cfg.baseDeps())
	if err != nil {
		return nil, err
	}
	w.connected.Store(conns)
	return func(ctx context.Context) error {
		w.connected.CompareAndSwap(conns, nil)
		return workersvc.Disconnect(ctx, conns)
	}, nil
}
