package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// ErrCancelled is what context.Cause returns for a handler's context when the execution is cancelled.
var ErrCancelled = errors.New("the execution was cancelled")

// errTimeout is the context.Cause of a handler's context once the step's timeout has passed.
type errTimeout time.Duration

func (e errTimeout) Error() string { return fmt.Sprintf("no response within %v", time.Duration(e)) }

// invoke runs a step's Call, Poll or Lookup, and adds the request to the claim's history. The
// function's context is cancelled by a lost lease, the timeout, shutdown or a cancel request.
func (a *attempt) invoke(ctx context.Context, step handler.Step, kind string, f handler.Func) journal.Observation {
	start := time.Now()
	callCtx, cancel := context.WithCancelCause(a.lease.Context())
	defer cancel(nil)
	callCtx, stopTimer := context.WithTimeoutCause(callCtx, step.Timeout, errTimeout(step.Timeout))
	defer stopTimer()
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	input, reporter := a.input(step), a.progress.BeginCall(a.lease)
	defer reporter.End()
	input.Progress, input.Owner = reporter, a.lease
	if kind == claim.KindCall {
		input.Places = new(a.lease.Claim()).PlacesInDoubt()
	}
	input.Trial = a.permit != nil && a.permit.Trial()
	if step.Idempotent || kind != claim.KindCall {
		a.lease.OnCancel(func() { cancel(ErrCancelled) })
	} else {
		// Interrupting a non-idempotent call would leave its outcome unknown. So a cancel request can stop such a call
		// only before it is sent.
		input.Barred = func() string { return cmp.Or(a.barred(ctx), a.TooLate()) }
	}
	if step.Idempotent && kind == claim.KindCall && !a.delivery.ExpiresAt.IsZero() {
		input.Barred = a.TooLate
	}

	// inTime is set if the handler returned before the step's timeout. If the step still times out, a middleware was
	// slow, not the downstream.
	var inTime atomic.Bool
	timed := func(ctx context.Context, c handler.Call) handler.Outcome {
		defer func() { inTime.Store(time.Since(start) < step.Timeout) }()
		return f(ctx, c)
	}
	var o journal.Observation
	if len(a.Middleware) > 0 {
		r := request{attempt: a, kind: kind, f: timed, input: input, deliveryCtx: ctx, decided: make(chan struct{})}
		o = r.await(callCtx)
	} else {
		o = a.await(callCtx, step, f, input)
	}
	o.Outcome = o.Storable(step)
	if o.Kind == handler.Unknown && o.Class == "" && !inTime.Load() && errors.Is(context.Cause(callCtx), errTimeout(step.Timeout)) {
		o.Class = message.FailureTimeout
	}
	a.recordRequest(ctx, step, kind, start, o.Outcome)
	return o
}

// recordRequest adds a request to the claim's history.
func (a *attempt) recordRequest(ctx context.Context, step handler.Step, kind string, start time.Time, o handler.Outcome) {
	record := claim.CallRecord{Step: step.Name, Kind: kind, Status: o.Status, Ms: time.Since(start).Milliseconds(), Effect: o.Kind.String()}
	if o.Kind == handler.NotApplied || o.Kind == handler.Unknown {
		record.Error, record.Excerpt = message.Clip(o.Description, journal.MaxSummary), message.Clip(cmp.Or(o.Excerpt, o.Detail), message.MaxExcerpt)
	}
	if kind == claim.KindCall {
		current := a.lease.Claim()
		record.Sent = step.Route.Observed(current.Key(current.ID, step.Name), o)
	}
	a.noteEffect(step, record, o)
	a.lease.Record(record, o.Warning)
	if o.Warning != "" {
		a.logStep(ctx, slog.LevelWarn, "result warning", step.Name, slog.String("warning", o.Warning))
	}
}

func (a *attempt) input(step handler.Step) handler.Call {
	c, current := a.newCall(), a.lease.Claim()
	c.Step, c.Results, c.FirstCallAt = step.Name, maps.Clone(current.Steps), current.Pending.FirstCallAt.UTC()
	c.Attempt, c.Round = current.AttemptNumber(), current.Round()
	for name, r := range c.Results {
		c.Results[name] = a.withValue(r)
	}
	if step.HasKey() {
		c.Key = current.Key(current.ID, step.Name)
	} else if current.KeyRun != 0 || current.Inherited.Task != "" {
		c.NewKey = current.Key(current.ID, step.Name)
	}
	if operation := current.Pending.Accepted; operation != nil {
		c.Operation, c.OperationDigest = operation.Operation, operation.Digest
	}
	return c
}

// newCall returns what every function of a handler is given: the task and its message.
func (a *attempt) newCall() handler.Call {
	c := handler.Call{Task: a.task.ExecutionID, Type: a.task.Type, Payload: a.payload()}
	if a.task.Origin != nil {
		c.OriginalKey, c.Source = a.task.Origin.Key, a
	}
	return c
}

// Original implements message.Source. It returns the message as its producer sent it, with the id and time under which the task
// first ran (claim/C40). It is safe to call from a handler's goroutine.
func (a *attempt) Original() message.Original {
	m := a.delivery.Original(a.task.Payload)
	m.Body = a.task.Body
	if a.firstID != nil {
		m.MessageID = *a.firstID
	}
	if a.firstEnqueuedAt != nil {
		m.EnqueuedAt = *a.firstEnqueuedAt
	}
	return m
}

// await runs f, and abandons it if it ignores the cancellation of ctx.
func (a *attempt) await(ctx context.Context, step handler.Step, f handler.Func, c handler.Call) journal.Observation {
	if step.HonoursContext {
		return a.recovered(ctx, "the handler", f, c)
	}
	outcome := make(chan journal.Observation, 1)
	if a.finishes(ctx, func() { a.runHandler(ctx, f, c, func(o journal.Observation) { outcome <- o }) }) {
		return <-outcome
	}
	return a.abandon(ctx, c.Step)
}

// runHandler calls f and passes its outcome to report, even if f calls runtime.Goexit.
func (a *attempt) runHandler(ctx context.Context, f handler.Func, c handler.Call, report func(journal.Observation)) {
	o := unknown(handler.Counted, "the handler called runtime.Goexit")
	defer func() { report(o) }()
	o = a.recovered(ctx, "the handler", f, c)
}

// finishes runs f in a goroutine, and reports whether f returned. Once ctx is cancelled, it waits at most CleanupTimeout.
func (a *attempt) finishes(ctx context.Context, f func()) bool {
	done := make(chan struct{})
	a.calls.Go(func() {
		defer close(done)
		concurrency.GrowStack()
		f()
	})
	select {
	case <-done:
		return true
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	case <-time.After(a.CleanupTimeout):
		return false
	}
}

// abandon logs that a cancelled handler has not returned, and reports the outcome of its call as unknown.
func (a *attempt) abandon(ctx context.Context, step string) journal.Observation {
	a.logStep(ctx, slog.LevelError, "handler did not return after cancellation", step,
		slog.String("remedy", "make the handler return when its context is cancelled, and restart this worker"))
	o := unknown(handler.Counted, fmt.Sprintf("the handler did not return within %v of its context being cancelled: %v", a.CleanupTimeout, context.Cause(ctx)))
	o.StillRunning = true
	return o
}

// recovered calls f. If f panics, only this request fails, with an unknown outcome.
func (a *attempt) recovered(ctx context.Context, who string, f handler.Func, c handler.Call) (o journal.Observation) {
	defer func() {
		p := recover()
		if p != nil {
			what := workflow.PanicText(p)
			observe.Count(ctx, a.Counters.panics, attrType.String(c.Type))
			a.logStep(ctx, slog.LevelError, "handler panicked", c.Step, slog.String("in", who), slog.String("panic", what), slog.String("stack", string(debug.Stack())))
			o = unknown(handler.Counted, who+" panicked: "+what)
		}
	}()
	return journal.Observation{Outcome: f(ctx, c)}
}
