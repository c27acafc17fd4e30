package oneeffect

import (
	"cmp"
	"context"

	"oneeffect/internal/core/handler"
)

// TryStep runs a step that may be lost but must not be repeated, such as a reminder by text message. It calls fn at
// most once. If fn fails, panics or times out, or the worker crashes during the call, the workflow continues.
//
// The result is the same each time the workflow function runs:
//
//   - [EffectApplied] if fn returned nil.
//   - [EffectNone] if fn's error states that nothing was applied, and its requests agree, as described at [Permanent].
//     The workflow may sleep, and try again under another name.
//   - [EffectUnknown] otherwise. Another try could send a second text. The call may still arrive, even after later steps.
//
// A failure is logged as a warning and counted. It opens no circuit breaker, holds back no tenant, and its Retry-After
// delays nothing. Pauses and rate limits apply. If a [Middleware] gives up before it has called fn, the result is
// EffectNone.
//
// The step counts as applied whatever it returns, so no repair or successor calls fn again. But a workflow that fails
// and compensates all its other applied steps, and at least one, has [EffectCompensated]. So has a [Child] or a
// [WithExclusive] task that fails after only TrySteps: it gives its parent an error or frees its key, and is final. Any
// other such task has [EffectPartial], and can be replayed or erased.
//
// The name and opts are those of [RunStep], except that a TryStep has no lookup, health check, retry or
// compensation.
func TryStep[P any](wf *Workflow[P], name string, fn func(context.Context, Task[P]) error, opts ...Option) Effect {
	var call func(context.Context, Task[P]) (struct{}, error)
	if fn != nil {
		call = func(ctx context.Context, t Task[P]) (struct{}, error) { return struct{}{}, fn(ctx, t) }
	}
	own := options{}.with(opts) // without the defaults of HandleWorkflow
	own.require(own.lookup == nil && own.health == nil && !own.retryIfNotApplied,
		"TryStep accepts no WithLookup, WithHealthCheck or RetryIfNotApplied: remove the option, or use RunStep with AtMostOnce()")
	if own.err != nil {
		wf.stop(name, own.err)
	}
	step := workflowStep(wf, name, AtMostOnce(), call, opts)
	step.Try, step.RetryIfNotApplied, step.Call = true, false, asSent(step.Call)
	step.Probe, step.HasHealthCheck = nil, false
	reply := wf.ask(handler.Request{Kind: handler.AskStep, Step: step})
	return cmp.Or(Effect(reply.Effect), EffectUnknown)
}

// asSent wraps f so that its outcome never has the cause handler.NotSent, after which the worker might call f again.
func asSent(f handler.Func) handler.Func {
	return func(ctx context.Context, c handler.Call) handler.Outcome {
		o := f(ctx, c)
		o.Cause = 0
		return o
	}
}
