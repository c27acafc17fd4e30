package worker

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// outcome is what is known about the last step that an attempt reached.
type outcome struct {
	message.Outcome
	step    message.Step
	running bool // the handler has not returned, although its context was cancelled

	lookup      string // what a lookup that did not find the effect reported
	retryLookup bool   // another lookup might still find it
}

// runSteps runs the steps that have no result, in order, until one is not applied.
func (w *Worker) runSteps(ctx context.Context, lease *claim.Lease, j *job) (o outcome) {
	j.granted = lease.Claim().Fence
	for i, step := range j.steps {
		if made, kept := lease.Claim().Steps[step.Name]; kept {
			o = outcome{Outcome: message.Outcome{Effect: message.EffectApplied, Ref: made.Ref, Value: made.Value}}
			continue
		}
		o = w.runStep(ctx, lease, j, step)
		o.step = step
		o = w.lookUp(ctx, lease, j, o)
		last := i == len(j.steps)-1
		if o.Effect == message.EffectAccepted && lease.Claim().Accepted == nil || o.Effect == message.EffectApplied && !last {
			j.extendDeadline(lease)
		}
		if o.Effect != message.EffectApplied || last {
			return o
		}
		if err := saveStep(ctx, lease, step, o); err != nil {
			// An idempotent step is repeated. For any other, callStarted is still set.
			return outcome{step: step, retryLookup: step.Lookup, Outcome: message.Outcome{
				Effect: message.EffectUnknown, Retry: true, Free: true, Description: "the step was applied, but its result may not be saved: " + err.Error(),
			}}
		}
	}
	return o
}

// saveStep stores a step's result, even during shutdown.
func saveStep(ctx context.Context, lease *claim.Lease, step message.Step, o outcome) error {
	ctx = context.WithoutCancel(ctx) // the lease limits the write
	r := message.StepResult{Ref: o.Ref, Value: o.Value}
	if len(r.Value) > claim.MaxStepValue || message.CheckCanonical(r.Value) != nil {
		r.Value = nil
	}
	return lease.StepDone(ctx, step.Name, r)
}

// runStep makes at most one request for the pending step.
func (w *Worker) runStep(ctx context.Context, lease *claim.Lease, j *job, step message.Step) outcome {
	switch current := lease.Claim(); {
	case current.Accepted != nil:
		return w.poll(ctx, lease, j, step)
	case current.CallStarted: // acquired for a lookup only (W5)
		return outcome{Outcome: message.Outcome{Effect: message.EffectUnknown, Description: "an earlier attempt started a non-idempotent call and recorded no result"}}
	}
	if o, held := j.heldBack(ctx, step); held {
		return o
	}
	if why := w.authorise(ctx, lease, j, step); why != "" {
		return skipped(why)
	}
	o := w.invoke(ctx, lease, j, step, "", j.handler.Call)
	return w.classify(ctx, lease, j, step, o)
}

// heldBack waits for the rate limit, and reports whether the request must be skipped.
func (j *job) heldBack(ctx context.Context, step message.Step) (o outcome, held bool) {
	if j.permit == nil {
		return o, false
	}
	wait := j.permit.Before(ctx, step)
	if wait <= 0 {
		return o, false
	}
	o = skipped("the task type is paused or rate-limited, or a downstream that the task needs is unavailable")
	o.After = wait
	return o, true
}

// authorise returns why the step must not be called now, or "" (W1, W2).
func (w *Worker) authorise(ctx context.Context, lease *claim.Lease, j *job, step message.Step) string {
	cover := w.cover(step)
	if err := lease.Ensure(ctx, cover+w.Claims.Timeout); err != nil {
		return "the lease could not be renewed: " + err.Error()
	}
	if why := j.barred(ctx, lease); why != "" {
		return why
	}
	if step.Keyed {
		if j.keyExpired(lease.Claim().FirstCallAt) {
			return "the idempotency key may expire during the call"
		}
		return ""
	}
	if err := lease.CallStarting(ctx); err != nil {
		return "could not confirm that callStarted was saved to the claim: " + err.Error()
	}
	// The write took time, and may have found a cancel request.
	why := j.barred(ctx, lease)
	if why == "" && lease.Remaining() < cover {
		why = "the lease became too short for the call"
	}
	if why != "" {
		w.withdraw(ctx, lease)
	}
	return why
}

// cover is how much of the lease must remain when a call starts. A short call is
// covered whole, and so survives an outage of Cosmos DB. A long one relies on renewals.
func (w *Worker) cover(step message.Step) time.Duration {
	return min(step.Timeout, (w.Claims.Lease-w.Claims.OwnerMargin)/2)
}

// interrupted returns why the attempt must make no more requests, or "".
func interrupted(ctx context.Context, lease *claim.Lease) string {
	switch {
	case lease.Claim().CancelRequested:
		return ErrCancelled.Error()
	case ctx.Err() != nil:
		return fmt.Sprint("the delivery was interrupted: ", context.Cause(ctx))
	}
	return ""
}

// barred returns why no call may start, or "". A stopping worker starts none, because
// the end of its grace period could cut the call off (W6).
func (j *job) barred(ctx context.Context, lease *claim.Lease) string {
	why := interrupted(ctx, lease)
	if why == "" && j.delivery.Stopping() {
		return "the worker is stopping, so another worker continues the task"
	}
	return why
}

// classify applies the retry rules to the outcome of a call.
func (w *Worker) classify(ctx context.Context, lease *claim.Lease, j *job, step message.Step, o outcome) outcome {
	free := j.permit != nil && j.permit.Observe(step, o.Outcome)
	switch current := lease.Claim(); {
	case o.Effect == message.EffectApplied, o.Effect == message.EffectAccepted:
	case !step.Keyed && o.NoCall:
		w.withdraw(ctx, lease)
	case !step.Keyed:
		o.Retry, o.Free = false, false // the first failure is final
	case o.Conflict && !o.StoredRejection && current.EffectIfNotApplied() == claim.EffectUnknown:
		o.Effect, o.Retry, o.Free = message.EffectUnknown, true, false
	case free:
		o.Retry, o.Free = true, true
	}
	if o.Effect == message.EffectUnknown {
		w.Counters.unknownOutcome(ctx, j.task.Type)
	}
	return o
}

// withdraw clears callStarted. If the write fails, the release that follows clears it.
func (w *Worker) withdraw(ctx context.Context, lease *claim.Lease) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.SettleTimeout)
	defer cancel()
	if err := lease.CallWithdrawn(ctx); err != nil {
		w.Log.LogAttrs(ctx, slog.LevelWarn, "could not clear callStarted after a skipped call", slog.String("task", lease.Claim().ID), slog.Any("err", err))
	}
}

// skipped is the outcome of a call that was not made. It costs no attempt.
func skipped(why string) outcome {
	return outcome{Outcome: message.Outcome{
		Effect: message.EffectNotApplied, NoCall: true, Retry: true, Free: true,
		Description: message.Line("downstream call skipped: " + why),
	}}
}
