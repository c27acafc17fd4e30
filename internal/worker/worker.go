package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// Worker runs tasks. Its fields must not change after the first delivery.
type Worker struct {
	Decode   func(context.Context, delivery.Delivery) (Task, error) // DecodeTask, or the decoder of an existing queue
	Claims   *claim.Manager
	Handlers map[string]*handler.Handler                        // by task type
	Publish  func(ctx context.Context, m message.Message) error // nil: no events are published

	// Admission may defer a task before its claim is acquired; nil admits every task.
	Admission Admission
	// Upgraded reports whether the database has format version 2; nil means it has.
	Upgraded func(ctx context.Context) bool

	BusyWait       time.Duration // how long a delivery waits for another worker's lease to expire
	PublishTimeout time.Duration // budget of all tries to publish one event
	SettleTimeout  time.Duration // limit for clearing callStarted, and for a cancelled handler to return
	KeyMargin      time.Duration // safety margin at the end of a key window

	Log      *slog.Logger
	Counters Counters // zero: nothing is counted

	calls sync.WaitGroup // running handlers, abandoned ones included
}

// Handle processes one delivery and returns how to settle it. The numbers are the arrows of
// the sequence diagram in the README.
func (w *Worker) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement { // 1, 6
	task, err := w.Decode(ctx, d)
	if err != nil {
		return w.Reject(ctx, d, err)
	}
	a := w.newAttempt(ctx, d, task)
	if deferral, admitted := a.admit(ctx); !admitted {
		return deferral
	}
	state, err := a.acquire(ctx) // 2, 7
	if state.Kind == claim.Acquired {
		decision := a.run(ctx)               // 3–4, 8–9
		state, err = a.record(ctx, decision) // 10
	}
	return a.publishAndSettle(ctx, state, err) // 11
}

// Wait returns when every handler has returned, or when ctx is cancelled. A handler that
// ignores its context may outlive its delivery.
func (w *Worker) Wait(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		w.calls.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("handlers are still running: %w", context.Cause(ctx))
	}
}

// Task is a decoded message. Nothing after decoding depends on which queue it came from.
type Task struct {
	message.Task
	Fingerprint string // identifies the payload

	// Origin is set if the id was derived from the message. It is stored in a new claim, and
	// a dead letter then carries the id, because its body does not.
	Origin *claim.Origin
	// Advice replaces the description of a dead letter, by reason.
	Advice map[string]string
}

// DecodeTask decodes a message of the orchestrator's task queue.
func DecodeTask(_ context.Context, d delivery.Delivery) (Task, error) {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return Task{}, err
	}
	fingerprint, err := claim.Fingerprint(task.Type, task.Payload)
	return Task{Task: task, Fingerprint: fingerprint}, err
}

// DecodeError lets a decoder choose the dead letter of a message.
type DecodeError struct {
	DeadLetter delivery.Settlement
	Summary    string // logged instead of the description, which may quote the message
}

func (e *DecodeError) Error() string { return e.Summary }

// Reject dead-letters a message that could not be decoded. Retrying it would not help.
func (w *Worker) Reject(ctx context.Context, d delivery.Delivery, err error) delivery.Settlement {
	summary := message.Line(err.Error())
	s := delivery.Reject(message.InvalidMessage, summary)
	if chosen, ok := errors.AsType[*DecodeError](err); ok {
		s = chosen.DeadLetter
	}
	w.reportNotRun(ctx, slog.LevelWarn, d, s, summary)
	return s
}
