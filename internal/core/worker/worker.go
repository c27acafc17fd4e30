package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// Worker runs tasks. Its fields must not change after the first delivery.
type Worker struct {
	Decode        func(context.Context, delivery.Delivery) (Task, error) // DecodeTask, or the decoder of an existing queue
	Claims        *claim.Manager
	ExclusiveKeys *exclusive.Keys                                    // for tasks that exclude each other
	Handlers      map[string]*handler.Handler                        // the current ones, by task type
	Publish       func(ctx context.Context, m message.Message) error // nil: no events are published

	// Middleware surrounds every call, poll and lookup. The first is the outermost.
	Middleware []handler.Middleware
	// Admission may postpone a task before its claim is acquired; nil admits every task.
	Admission Admission
	// StoreMessage stores the message of a workflow that waits for a signal on an existing queue.
	StoreMessage func(ctx context.Context, id string, encoded []byte, retention time.Duration) error
	// IndexBusinessKey records a workflow's claim id under its message key, where the sender of a signal finds it (claim/C30).
	IndexBusinessKey func(ctx context.Context, consumer, key string, entry claim.BusinessKeyEntry, retention time.Duration) error
	// RecordConsumption decides which of several tasks with one type and key consumes a signal (claim/C31).
	RecordConsumption func(ctx context.Context, task claim.BusinessKeyEntry, s journal.Signal) (claim.Consumption, error)
	// SendChildren sends the first children, in one transfer, to the queue from which this worker receives its retries.
	// It returns how many it has sent, which is at least one, or an error. Any of the others may have arrived too.
	SendChildren func(ctx context.Context, children []delivery.Child) (sent int, err error)
	// TypeStates reads the pauses, breakers and limits that may explain why a child is late.
	TypeStates func(ctx context.Context) (typestate.States, error)
	// Peers returns how many live workers of the same queue or subscription have a handler for taskType, and how many
	// are live in total. A worker that may be restarting is included. The counts come from cached registrations, which
	// are read again if the cache is older than the time "since". If that read fails, Peers returns its last counts and
	// an error. If Peers is nil, no other worker is assumed to have the handler.
	Peers func(ctx context.Context, taskType string, since time.Time) (having, live int, err error)

	// StoresSecrets saves a step of package sqltx the write that would store its claim's secret (claim/C60).
	StoresSecrets bool

	// ReceivingSince is when the consumer's workers began to receive from the source, or zero. See W23.
	ReceivingSince time.Time

	BusyWait        time.Duration // how long a delivery waits for another worker's lease to expire
	PublishTimeout  time.Duration // the total time allowed for publishing one event, including retries
	CleanupTimeout  time.Duration // limits two waits: for a cancelled handler, and for the write that clears callStarted
	KeyWindowMargin time.Duration // safety margin at the end of a key window

	Log      *slog.Logger
	Counters Counters // zero: nothing is counted

	calls     sync.WaitGroup // running handlers, abandoned ones included
	ancestors ancestorReads
}

// Handle processes one delivery and returns how to settle it. The numbers are the arrows of the
// README's sequence diagram, in which a first worker (1–4) dies and a second (6–11) takes over.
// The orchestrator's event.go continues with 12 to 14.
func (w *Worker) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement { // 1, 6: deliver
	task, err := w.Decode(ctx, d)
	if err != nil {
		return w.Reject(ctx, d, err)
	}
	if s, refused := w.refuseTask(ctx, d, task.Refusal); refused {
		return s
	}
	a := w.newAttempt(ctx, d, task)
	if a.handler != nil { // a pointer into the attempt would keep it in memory while the message waits
		d.TaskType.Set(&a.handler.Type)
	}
	if s, refused := a.refuseInherited(ctx); refused {
		return w.ExclusiveKeys.Hold(&d, s)
	}
	later, admitted := a.passGates(ctx) // may this delivery run now?
	if !admitted {
		return a.keepPlace(ctx, later)
	}
	defer a.close()
	state, err := a.acquire(ctx)       // 2, 7: create the claim, or take it over
	for state.Kind == claim.Acquired { // repeats only if a signal arrives just as a workflow starts to wait for it
		decision := a.run(ctx)               // 3–4, 8–9: call the downstream
		state, err = a.record(ctx, decision) // 10: complete, fail or release the claim
	}
	state = a.leaveGates(ctx, state, err)
	return a.keepPlace(ctx, a.publishAndSettle(ctx, state, err)) // 11: publish the event; the receiver then settles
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
		return fmt.Errorf("middleware or handlers are still running: %w", context.Cause(ctx))
	}
}

// Task is a decoded message. It includes everything that differs between the task queue and an existing queue.
type Task struct {
	message.Task
	Fingerprint string // identifies the payload
	// Digits distinguishes payloads whose numbers Fingerprint rounds to the same value (see message.Digits). It is set
	// only if the payload is a string that contains JSON, such as "{\"n\":1}", and Fingerprint was computed from the
	// JSON inside that string.
	Digits string

	Source claim.Source

	// Origin records what the claim's id was derived from, if it was derived from the message. A new claim stores it.
	Origin *claim.Origin
	// BusinessKey is set together with Origin, which may shorten it.
	BusinessKey string
	// Body is the message's body, decompressed and unwrapped. It is set only if Origin is.
	Body []byte
	// Formers is set if an earlier release or configuration derived another id or payload from this message.
	Formers Formers
	// Refusal is set if the message may only continue a claim of its own.
	Refusal *Refusal
	// Repair is set if an operator or another tool has edited the payload, which may then replace that of a failed
	// claim (claim/C20).
	Repair *claim.Repair
	// Replayed is set if an operator has replayed the message on an existing queue.
	Replayed *claim.Replayed
	// NeedsClaim is set if the message continues a failed run, so it must not create the claim.
	NeedsClaim bool
	// Queued is set if the message's sender creates the claim, so that a create would usually conflict (claim/C42).
	Queued bool
	// Resubmitted is set if the message is a failed run's dead letter that another tool has sent again (claim/C22).
	Resubmitted bool
	// WakeUp is the id of the wake-up message that resumed the workflow after a signal (claim/C27). It is set only on
	// an existing queue, together with the embedded field Task.Signals.
	WakeUp string
	// Advice maps a dead-letter reason to the text that replaces the dead letter's usual description.
	Advice map[string]string
}

// PayloadDigits returns the value that distinguishes payloads which have the same Fingerprint but differ in long decimals. It
// must come from the same JSON as Fingerprint. If that JSON is not t.Payload itself, t.Digits has the value.
func (t *Task) PayloadDigits() string { return cmp.Or(t.Digits, message.Digits(t.Payload)) }

// DecodeTask decodes a message of the orchestrator's task queue.
func DecodeTask(_ context.Context, d delivery.Delivery) (Task, error) {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return Task{}, err
	}
	fingerprint, err := claim.Fingerprint(task.Type, task.Payload)
	t := Task{Task: task, Source: claim.TaskQueue, Fingerprint: fingerprint, NeedsClaim: task.RepairedIn > 0}
	if task.RepairedIn > 0 {
		t.Repair = &claim.Repair{Run: task.RepairedIn} // only Run is needed: the execution stores the repair's details
	}
	return t, err
}

// DecodeError is the error with which a decoder rejects a message and specifies how to dead-letter it.
type DecodeError struct {
	DeadLetter delivery.Settlement
	Summary    string // logged instead of DeadLetter.Description, which may quote the message
	// Formers is set if the message has former ids. Reject sets DeadLetter.Claim to the first of them that has a claim.
	Formers Formers
	// Refusal is set if the message also has one. It takes precedence over DeadLetter and Handlers.
	Refusal *Refusal

	// Handlers is set if the only problem is a missing handler, and lists the names that the handler may have.
	// Until NotAfter, the message is left to a live worker that has one of them.
	Handlers []string
	NotAfter time.Time
}

func (e *DecodeError) Error() string { return e.Summary }

// DecoderFault is an error in the decoder itself. It does not mean that the message is invalid.
type DecoderFault struct {
	Summary  string    // the text to log; it must not quote the Service Bus message
	NotAfter time.Time // the message is retried until this time
}

func (e *DecoderFault) Error() string { return e.Summary }

// Reject dead-letters a message that could not be decoded, unless another worker can run it
// or err is a DecoderFault.
func (w *Worker) Reject(ctx context.Context, d delivery.Delivery, err error) delivery.Settlement {
	summary := message.Line(err.Error())
	s, level := delivery.Reject(message.InvalidMessage, summary), slog.LevelWarn
	if fault, ok := errors.AsType[*DecoderFault](err); ok {
		s, level = w.ExclusiveKeys.Hold(&d, delivery.Hold(d.Count+d.ConsecutiveFailures)), slog.LevelError
		s.ConsecutiveFailures = d.ConsecutiveFailures + 1
		if d.BrokerNow().After(message.Latest(fault.NotAfter, d.NotAfter)) {
			s = delivery.Reject(message.TooOld, summary)
		}
	}
	if chosen, ok := errors.AsType[*DecodeError](err); ok {
		if s, refused := w.refuseTask(ctx, d, chosen.Refusal); refused {
			return s
		}
		if s = w.handOnMessage(ctx, d, chosen); s.Action != delivery.DeadLetter {
			return s
		}
		if s.Description != chosen.DeadLetter.Description { // another worker has the handler, but is out of reach
			summary = s.Description
		}
		id, err := w.existingID(ctx, chosen.Formers)
		if err != nil {
			return delivery.Hold(d.Count) // retry later, rather than dead-letter the message with the wrong claim id
		}
		s.Claim = cmp.Or(id, s.Claim)
	}
	// If the message is an operator's repair, its dead letter keeps the original claim's id, so that the next repair
	// can be checked against that claim.
	s.Claim = cmp.Or(d.RepairedClaim(), s.Claim)
	w.reportNotRun(ctx, level, "", d, s, summary)
	return s
}
