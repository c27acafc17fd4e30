package worker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
)

// run runs the handler's workflow or its list of steps as far as this attempt can, unless a gate prevents that. It
// returns the decision to complete the task, fail it or wait.
func (a *attempt) run(ctx context.Context) (d journal.Decision) {
	for _, g := range slices.Backward(a.gates()) {
		d = g.start(ctx)
		if d.Action != journal.Continue {
			return d
		}
	}
	if a.handler.Workflow != nil {
		return a.runWorkflow(ctx)
	}
	defer a.returnPermit() // before the write that records the decision
	at := position{keyWindow: a.keyWindow, longestCall: a.handler.Timeout()}
	for i, step := range a.handler.Steps {
		at.last = i == len(a.handler.Steps)-1
		if d = a.runStep(ctx, step, at); d.Action != journal.Continue {
			break
		}
	}
	return d
}

// position describes a step's place in its handler. With it, runStep does not need the handler's list of steps.
type position struct {
	last        bool              // this is the last step, so its result is the task's result
	keyWindow   journal.KeyWindow // the step's key window; outside a workflow, all steps share it
	longestCall time.Duration     // the longest call timeout, which must fit before the end of the key window
}

// runStep advances one step as far as this attempt can. Outside a workflow, it stores the step's result before it
// returns journal.Continue. The last step's result is stored later by attempt.record, in the write that completes the
// claim.
func (a *attempt) runStep(ctx context.Context, step handler.Step, at position) journal.Decision {
	var o journal.Observation
	before := a.lease.Claim().Journal
	step.Previous = a.handler.IsPrevious
	if r, finished := before.Steps[step.Name]; finished {
		if d := a.loadValue(ctx, step.Name, r.Large); d.Action != journal.Continue {
			return d
		}
		o.Kind, o.Result = handler.Applied, handler.Result{Ref: r.Ref, Value: a.withValue(r).Value}
		return a.decide(step, at, o)
	}
	polling, called := before.Pending.Accepted != nil, false
	switch {
	case polling:
		o = a.poll(ctx, step)
	case before.Pending.IfNotFound:
		o, called = a.callIfNotFound(ctx, step, at.keyWindow)
	case before.Pending.CallStarted: // the call must not be repeated, so only a lookup can complete the step (worker/W5)
		o = a.earlierCall(step)
	case before.LostLastTry(step, a.handler.Retry, a.lease.Claim().Starts-1):
		o = unknown(handler.Counted, "an attempt that was interrupted may have made the last call that the handler's number of attempts allows")
	case before.Moved(step):
		o.Outcome = handler.Moved(step.Route.Downstream)
	default:
		o, called = a.call(ctx, step, at.keyWindow), true
	}
	if o.Moved {
		return a.awaitSamePlace(o.Sent.Downstream)
	}
	d := a.decide(step, at, o)
	if d.Outcome == handler.Unknown && called {
		a.lease.NotePlaces(o.Places)
		observe.Count(ctx, a.Counters.unknown, attrType.String(a.task.Type))
	}
	if step.Try && endsTry(o, d) {
		return a.finishTry(ctx, step, o)
	}
	if d.LookUp {
		d = a.decide(step, at, a.lookUp(ctx, step, o))
	}
	if justAccepted := d.Pause.Accepted != nil && !polling; justAccepted || d.Action == journal.Continue {
		a.extendDeadline()
	}
	if d.Action == journal.Continue {
		var err error
		if d.Stored, err = a.saveResult(ctx, step, d.Result); err != nil {
			// Retrying is safe: an idempotent step can be repeated, and callStarted prevents a second call of a
			// non-idempotent step.
			o = unknown(handler.Free, "the step was applied, but its result may not be saved: "+err.Error())
			o.RetryLookup = step.Lookup != nil
			return a.decide(step, at, o)
		}
	}
	return d
}

// decide returns what to do after a step's outcome o, given the current journal, time and limits.
func (a *attempt) decide(step handler.Step, at position, o journal.Observation) journal.Decision {
	current := a.lease.Claim()
	return journal.Decide(&current.Journal, step, o, journal.Conditions{
		Now: a.delivery.BrokerNow(), Deadline: a.deadline(&current).Add(message.ClockStep), NotAfter: a.times.notAfter,
		LastStep: at.last, Retry: a.handler.Retry, KeyWindow: at.keyWindow, LastCallLead: a.lastCallLead(at.longestCall),
		LostLeases: current.Starts - 1, Stopping: a.delivery.Stopping(), Random: rand.Float64(),
	})
}

// call makes the step's downstream call, unless the task is held back (as by a pause) or authorise forbids the call.
func (a *attempt) call(ctx context.Context, step handler.Step, window journal.KeyWindow) journal.Observation {
	if o, held := a.heldBack(ctx, step); held {
		return o
	}
	if o, ready := a.prepare(ctx, step); !ready {
		return o
	}
	if why := a.authorise(ctx, step, window); why != "" {
		return skipped(why)
	}
	o := a.invoke(ctx, step, claim.KindCall, step.Call)
	o.Excused = a.permit != nil && a.permit.Observe(step, o.Outcome)
	a.polled = isPoll(step, o)
	if o.Kind == handler.NotApplied && o.Cause == handler.NeverApplied {
		a.lease.RuleOutEarlierCalls() // worker/W16
	}
	if current := a.lease.Claim(); o.Definite() && o.Status == http.StatusConflict && current.DoubtsOnlyConflict() {
		a.lease.RuleOutEarlierCalls() // worker/W19
		if o.Cause == handler.Conflict {
			o.Cause = 0 // or it would count as a first 409 again
		}
	}
	if !step.Idempotent && (o.Cause == handler.NotSent || step.Waits(o.Outcome)) {
		a.withdrawCall(ctx)
	}
	return o
}

// prepare waits for what the step's call needs, such as an access token, by running step.Prepare. It treats a failure
// like a call that sent nothing.
func (a *attempt) prepare(ctx context.Context, step handler.Step) (o journal.Observation, ready bool) {
	if step.Prepare == nil || a.barred(ctx) != "" { // if no call may start, authorise reports why
		return o, true
	}
	start := time.Now()
	if o.Outcome, ready = step.Prepare(ctx); !ready {
		o.Outcome = o.Storable(step)
		a.recordRequest(ctx, step, claim.KindCall, start, o.Outcome)
		o.Excused = a.permit != nil && a.permit.Observe(step, o.Outcome)
	}
	return o, ready
}

// authorise returns why the step must not be called now, or "". Every call needs a valid lease. For a non-idempotent
// step, authorise first saves callStarted (worker/W1). An idempotent call must fit in its key window (worker/W2).
func (a *attempt) authorise(ctx context.Context, step handler.Step, window journal.KeyWindow) string {
	if why := a.checkAncestors(ctx); why != "" {
		return why
	}
	// Make sure that the lease outlasts the call, so that the call can finish during an outage of Cosmos DB. Require at
	// most about half a lease for that. A call with a longer timeout relies on renewals.
	cover := min(step.Timeout, (a.Claims.Lease-a.Claims.OwnerMargin)/2)
	if err := a.lease.Ensure(ctx, cover+a.Claims.Timeout); err != nil {
		return "the lease could not be renewed: " + err.Error()
	}
	if step.Idempotent {
		if why := a.overRate(ctx, step); why != "" {
			return why
		}
	}
	if why := cmp.Or(a.barred(ctx), a.TooLate()); why != "" {
		return why
	}
	if step.Idempotent {
		if step.HasKey() && window.Passed(a.lease.Claim().Pending.FirstCallAt, a.delivery.BrokerNow()) {
			return "the idempotency key may expire during the call"
		}
		return ""
	}
	if err := a.lease.StartCall(ctx); err != nil {
		return "could not confirm that callStarted was saved to the claim: " + err.Error()
	}
	// Check again: saving callStarted took time, and may have revealed a cancel request.
	why := cmp.Or(a.checkAncestors(ctx), a.overRate(ctx, step), a.barred(ctx), a.TooLate())
	if why == "" && a.lease.Remaining() < cover {
		why = "the lease became too short for the call"
	}
	if why != "" {
		a.withdrawCall(ctx)
	}
	return why
}

// interrupted returns why the attempt must make no more requests, or "".
func (a *attempt) interrupted(ctx context.Context) string {
	switch {
	case a.lease.Claim().CancelRequested:
		return ErrCancelled.Error()
	case ctx.Err() != nil:
		return fmt.Sprint("the delivery was interrupted: ", context.Cause(ctx))
	}
	return ""
}

// barred returns why no call may start, or "". A stopping worker starts none, because
// the end of its grace period could cut the call off (W6).
func (a *attempt) barred(ctx context.Context) string {
	why := a.interrupted(ctx)
	if why == "" && a.delivery.Stopping() {
		return "the worker is stopping, so another worker continues the task"
	}
	return why
}

// withdrawCall clears the claim's callStarted flag. If that write fails, the flag is cleared when the claim
// is released.
func (a *attempt) withdrawCall(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.CleanupTimeout)
	defer cancel()
	if err := a.lease.WithdrawCall(ctx); err != nil {
		a.logTask(ctx, slog.LevelWarn, "could not clear callStarted after a skipped call", slog.Any("err", err))
	}
}

// poll reads the state of the operation that the downstream has accepted, instead of repeating the call (worker/W4).
// The type's rate limits and the step's circuit breaker apply.
func (a *attempt) poll(ctx context.Context, step handler.Step) journal.Observation {
	if why := a.interrupted(ctx); why != "" {
		return skipped(why)
	}
	if step.Poll == nil {
		return skipped("the downstream accepted the call, but this worker's handler declares no poll")
	}
	if o, held := a.heldBack(ctx, step); held {
		return o
	}
	if why := a.overRate(ctx, step); why != "" {
		return skipped(why)
	}
	o := a.invoke(ctx, step, claim.KindPoll, step.Poll)
	if a.permit != nil {
		a.permit.ObservePoll(step, o.Outcome)
	}
	return o
}

// saveResult stores a step's result, even during shutdown. A workflow's next write adds it to the claim.
func (a *attempt) saveResult(ctx context.Context, step handler.Step, r handler.Result) (message.StepResult, error) {
	ctx = context.WithoutCancel(ctx)
	stored, err := a.storeResult(ctx, step, r)
	if err != nil || a.flow != nil {
		return stored, err
	}
	return stored, a.lease.FinishStep(ctx, step.Name, stored)
}

// skipped returns the outcome of a request that was not made. It does not count towards the retry limit.
func skipped(why string) (o journal.Observation) {
	o.Kind, o.Cause, o.Retry = handler.NotApplied, handler.NotSent, handler.Free
	o.Description = message.Line("downstream call skipped: " + why)
	return o
}

func unknown(retry handler.Retry, description string) (o journal.Observation) {
	o.Kind, o.Retry, o.Description = handler.Unknown, retry, description
	return o
}
