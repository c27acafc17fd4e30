package worker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// Worker runs tasks. Set its fields before the first delivery.
type Worker struct {
	Claims   *claim.Manager
	Handlers map[string]message.Handler                         // by task type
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

// Wait returns when every handler has returned, or when ctx ends: a handler that
// does not end with its context may outlive its delivery.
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

// Handle is one delivery of the sequence diagram; the numbers are its arrows.
func (w *Worker) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement { // 1, 6
	task, err := message.ParseTask(d.Body)
	var fingerprint string
	if err == nil {
		fingerprint, err = claim.Fingerprint(task.Type, task.Payload)
	}
	if err != nil {
		s := delivery.Reject(message.InvalidMessage, message.Line(err.Error()))
		w.notTaken(ctx, slog.LevelWarn, d, s)
		return s
	}
	return w.Process(ctx, d, Input{Task: task, Fingerprint: fingerprint})
}

// Input is a decoded message.
type Input struct {
	Task        message.Task
	Fingerprint string        // identifies the payload
	Origin      *claim.Origin // stored in a new claim; may be nil
}

// Process is Handle for a message that the caller has decoded.
func (w *Worker) Process(ctx context.Context, d delivery.Delivery, in Input) delivery.Settlement {
	job := w.newJob(d, in)
	job.began(ctx)
	switch {
	case job.handler == nil:
		return w.unhandled(ctx, job)
	case job.polls() && !w.upgraded(ctx):
		// A version 1 worker would miss the accepted operation and call again.
		return w.postpone(ctx, job, "UpgradeRequired", fmt.Sprintf("the handler of %q declares poll, which requires database format 2: stop all older processes, then run taskctl upgrade", job.task.Type))
	case w.Admission != nil && job.left() >= 0:
		var deferral delivery.Settlement
		if job.permit, deferral = w.Admission.Admit(ctx, job.task, d); job.permit == nil {
			w.notTaken(ctx, slog.LevelDebug, d, deferral)
			if deferral.Delay > job.left() {
				return by(deferral, job.left())
			}
			return deferral
		}
	}
	lease, verdict, err := w.acquire(ctx, job, d.Count > 1) // 2, 7
	w.observeClaim(ctx, verdict, err)
	var o outcome
	if lease != nil {
		o = w.runSteps(ctx, lease, job) // 3 4, 8 9
	}
	if job.permit != nil {
		job.permit.Done()
	}
	if lease != nil {
		verdict, err = w.conclude(ctx, lease, job, o) // 10
	}
	return w.finish(ctx, job, o, verdict, err)
}

// finish publishes the claim's final state, if it has one, and chooses the settlement.
func (w *Worker) finish(ctx context.Context, job *job, o outcome, verdict claim.State, err error) delivery.Settlement {
	if err == nil {
		err = w.publish(ctx, job, verdict) // 11
	}
	settlement := settlementFor(verdict, err, job.left(), job.delivery.ConsecutiveFailures)
	// After a handler change, only retries reach the one worker that may still fit.
	if err == nil && verdict.Kind == claim.Busy && verdict.Reason != claim.WaitHandlerChanged && job.superfluous() {
		settlement = delivery.Done()
	}
	w.observeDelivery(ctx, verdict, settlement, err)
	w.logDelivery(ctx, job, o, verdict, settlement, err)
	return settlement
}

// unhandled leaves a task to a worker that has its handler, and records that in the
// claim. It records nothing while version 1 workers may run: they would treat such a
// claim as non-idempotent.
func (w *Worker) unhandled(ctx context.Context, j *job) delivery.Settlement {
	description := fmt.Sprintf("no handler for task type %q here: declare one, or wait for a worker that has it", j.task.Type)
	if j.left() >= 0 && w.upgraded(ctx) {
		ask := j.ask(ctx)
		ask.ReadFirst = true
		switch _, verdict, err := w.Claims.Acquire(ctx, ask); {
		case err != nil:
			description = message.Line(description + "; " + err.Error())
		case verdict.Kind != claim.Busy:
			return w.finish(ctx, j, outcome{}, verdict, nil)
		}
	}
	return w.postpone(ctx, j, "UnknownTaskType", description)
}

// postpone retries a task that this worker cannot run, until its notAfter (W3).
func (w *Worker) postpone(ctx context.Context, j *job, reason, description string) delivery.Settlement {
	s := again(unknownTypeDelay, j.left(), j.delivery.ConsecutiveFailures)
	if j.superfluous() {
		s = delivery.Done()
	}
	s.Reason, s.Description = reason, description
	if j.left() < 0 {
		s = delivery.Reject(claim.TooOld, description)
	}
	w.notTaken(ctx, slog.LevelWarn, j.delivery, s)
	return s
}

func (w *Worker) upgraded(ctx context.Context) bool { return w.Upgraded == nil || w.Upgraded(ctx) }

// duplicateWait is how long a duplicate waits for its original in the same process.
const duplicateWait = 2 * time.Second

// acquire requests the claim, and waits up to BusyWait for it: a redelivery arrives
// shortly before the dead worker's lease expires. Set readFirst if a claim is likely to exist.
func (w *Worker) acquire(ctx context.Context, j *job, readFirst bool) (*claim.Lease, claim.State, error) {
	ask := j.ask(ctx)
	ask.ReadFirst, ask.Patience = readFirst, min(duplicateWait, w.BusyWait)
	for waited := time.Duration(0); ; {
		lease, verdict, err := w.Claims.Acquire(ctx, ask)
		if err != nil || verdict.Kind != claim.Busy || verdict.Reason != "" || waited+verdict.Wait > w.BusyWait {
			return lease, verdict, err
		}
		if !j.delivery.Slot.Wait(ctx, verdict.Wait) {
			return nil, verdict, nil // busy: a scheduled retry takes over
		}
		waited += max(verdict.Wait, time.Millisecond)
		ask.ReadFirst, ask.Waited, ask.Patience = true, waited, 0
	}
}
