package worker

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

type nextFunc = func(context.Context) handler.Outcome

// A shutdown that begins while a middleware runs starts no further call (worker/W6), and does not fail the task.
func TestMiddleware_GracefulStopFailsNoTask(t *testing.T) {
	const grace = 15 * time.Second
	for name, test := range map[string]struct {
		middleware func(ctx context.Context, next nextFunc)
		calls      int // the calls that the stopping worker makes
	}{
		"waits, then calls next": {func(ctx context.Context, next nextFunc) { time.Sleep(2 * time.Second); next(ctx) }, 0},
		"waits, then fails":      {func(context.Context, nextFunc) { time.Sleep(2 * time.Second) }, 0},
		"waits for its context":  {func(ctx context.Context, _ nextFunc) { <-ctx.Done() }, 0},
		"ignores its context":    {func(ctx context.Context, next nextFunc) { time.Sleep(time.Minute); next(context.WithoutCancel(ctx)) }, 0},
		"is slow after next":     {func(ctx context.Context, next nextFunc) { next(ctx); time.Sleep(time.Minute) }, 1},
	} {
		for _, idempotent := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", idempotent), func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					if b.handler.Retry.Attempts = 1; !idempotent {
						b.nonIdempotent()
					}
					b.Middleware = []handler.Middleware{func(ctx context.Context, _ string, _ handler.Call, next nextFunc) handler.Outcome {
						test.middleware(ctx, next)
						return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
					}}
					shutdown, task := make(chan struct{}), taskOfRun(1)
					time.AfterFunc(time.Second, func() { close(shutdown) })
					ctx, cancel := context.WithTimeout(t.Context(), grace)
					defer cancel()
					d := b.delivery(task, 1)
					d.Shutdown = shutdown
					s := b.Handle(ctx, d)
					if err := b.Wait(t.Context()); err != nil || s.Reason != "" || len(b.calls) != test.calls {
						t.Fatalf("%s %s (%s) after %d calls, want no failure after %d: %v", s.Action, s.Reason, s.Description, len(b.calls), test.calls, err)
					}
					b.Middleware = nil
					b.wantEnd(task, "", journal.EffectApplied, 1)
				})
			})
		}
	}
}

func TestMiddleware_LookupWaitsAsRequested(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.deploy("-a")
		b.handler.Steps[0].Lookup = b.query
		b.script(timedOut)
		b.Middleware = []handler.Middleware{func(ctx context.Context, kind string, _ handler.Call, next nextFunc) handler.Outcome {
			if kind == "lookup" {
				return handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: 10 * time.Minute}
			}
			return next(ctx)
		}}
		s := b.deliver(t.Context(), 1)
		if p := b.stored().Pending; s.Action != delivery.ScheduleRetry || s.Delay != 10*time.Minute || p.Lookups != 0 || !p.CallStarted {
			t.Errorf("%s in %v with %+v, want a retry in 10m, the call started and no lookup counted", s.Action, s.Delay, p)
		}
	})
}

func TestHandler_GoexitIsAnUnknownOutcome(t *testing.T) {
	passOn := func(ctx context.Context, _ string, _ handler.Call, next nextFunc) handler.Outcome { return next(ctx) }
	for _, middleware := range [][]handler.Middleware{nil, {passOn}} {
		withEnv(t, func(_ *testing.T, b *env) {
			b.Middleware, b.handler.Retry.Attempts = middleware, 2
			b.respond = func(context.Context, handler.Call) handler.Outcome { runtime.Goexit(); return succeeded }
			b.wantEnd(taskOfRun(1), message.AttemptsExhausted, journal.EffectUnknown, 2)
		})
	}
}
