package worker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// request is a call, poll or lookup on its way through the middleware. Whatever a middleware does, the handler's
// function f runs at most once and under the worker's context, and the worker records the outcome of f.
type request struct {
	*attempt
	kind        string
	f           handler.Func
	input       handler.Call
	deliveryCtx context.Context // cancelled at the end of the shutdown grace period

	// outcome is nil at first. It holds the placeholder "running" while f runs, and then the result of f. If
	// request.prevent stores an outcome first, as when a middleware does not call next, f can no longer start.
	outcome atomic.Pointer[journal.Observation]
	decided chan struct{} // closed when outcome is final
}

// running is the placeholder in request.outcome while the request's function runs.
var running = new(journal.Observation)

// await returns the request's outcome. It abandons a middleware that ignores the cancellation of ctx.
func (r *request) await(ctx context.Context) journal.Observation {
	returned := r.finishes(ctx, func() { r.enter(ctx, r.Middleware) })
	if r.outcome.Load() == nil {
		r.refuse(unknown(handler.Counted, fmt.Sprint("it did not return after its context was cancelled: ", context.Cause(ctx))).Outcome)
	}
	o := r.outcome.Load()
	if o == running {
		return r.abandon(ctx, r.input.Step)
	}
	if !returned {
		r.logStep(ctx, slog.LevelError, "middleware did not return after cancellation", r.input.Step,
			slog.String("remedy", "make the middleware return when its context is cancelled"))
	}
	return *o
}

// enter runs the first of the remaining middleware, or the handler function r.f if none is left. It returns when
// the request's outcome is final.
func (r *request) enter(ctx context.Context, middleware []handler.Middleware) {
	defer func() { <-r.decided }() // the middleware may have called next in a goroutine that is still running
	if len(middleware) == 0 {
		if r.outcome.CompareAndSwap(nil, running) {
			r.runHandler(ctx, r.f, r.input, func(o journal.Observation) {
				r.outcome.Store(&o)
				close(r.decided)
			})
		}
		return
	}
	var used atomic.Bool
	next := func(given context.Context) handler.Outcome {
		if used.Swap(true) {
			return unknown(handler.Final, "next was not run: a middleware may call it once, and only before it returns").Outcome
		}
		r.pass(ctx, cmp.Or(given, ctx), middleware[1:])
		<-r.decided
		return r.outcome.Load().Outcome
	}
	advice := unknown(handler.Counted, "it called runtime.Goexit")
	defer func() {
		if !used.Swap(true) {
			r.refuse(advice.Outcome)
		}
	}()
	advice = r.recovered(ctx, "the middleware", func(ctx context.Context, c handler.Call) handler.Outcome {
		return middleware[0](ctx, r.kind, c, next)
	}, r.input)
}

// pass runs the remaining middleware with the context that the previous middleware passed to next. The deadline and
// cancellation of the outer context still apply.
func (r *request) pass(outer, given context.Context, middleware []handler.Middleware) {
	if why := r.mustNotStart(); why != "" {
		r.prevent(skipped(why))
		return
	}
	if err := cmp.Or(context.Cause(outer), given.Err()); err != nil {
		r.refuse(unknown(handler.Counted, fmt.Sprint("its context was cancelled first: ", err)).Outcome)
		return
	}
	ctx, cancel := context.WithCancelCause(given)
	defer cancel(nil)
	defer context.AfterFunc(outer, func() { cancel(context.Cause(outer)) })()
	deadline, _ := outer.Deadline() // invoke always sets a deadline
	ctx, stop := context.WithDeadline(ctx, deadline)
	defer stop()
	r.enter(ctx, middleware)
}

// mustNotStart returns why the request must not start, or "". It repeats earlier checks, because a middleware may
// have waited. For example, a worker that is now stopping starts no call (worker/W6).
func (r *request) mustNotStart() string {
	switch {
	case r.lease.Context().Err() != nil:
		return "the lease was lost"
	case r.kind != claim.KindCall:
		return r.interrupted(r.deliveryCtx)
	}
	return cmp.Or(r.barred(r.deliveryCtx), r.TooLate())
}

// refuse sets the outcome of a request whose middleware did not call next. The parameter "advice" is the middleware's
// result. A permanent error can fail the task only if the request is a call. A skipped poll or lookup is retried
// instead, because it is still unknown whether the earlier call was applied.
func (r *request) refuse(advice handler.Outcome) {
	o := skipped(message.NotPassedOn + advice.Description)
	o.Retry, o.After = advice.Retry, advice.After
	if o.Retry == handler.Final && (advice.Kind != handler.NotApplied || r.kind != claim.KindCall) {
		o.Retry = handler.Counted
	}
	// A shutdown or a lost lease may be why the middleware gave up, so such a reason takes precedence.
	if why := cmp.Or(r.barred(r.deliveryCtx), r.mustNotStart()); why != "" {
		o = skipped(why)
	}
	r.prevent(o)
}

// prevent stops the handler's function from being called, and records o as the request's outcome instead. It does
// nothing if the function has already started, or if the request was already prevented.
func (r *request) prevent(o journal.Observation) {
	if o.Prevented = true; r.outcome.CompareAndSwap(nil, &o) {
		close(r.decided)
	}
}
