package oneeffecttest

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// role says which of a step's functions an invocation runs.
type role int

const (
	roleCall  role = iota
	roleQuery      // a poll or health check
	roleLookup
	roleDryRun // the crash test itself runs the function, without a worker
)

// invocation is one run of a step's function.
type invocation struct {
	worker   string
	role     role
	step     handler.Step
	input    handler.Call
	inGo     bool // the handler is written in Go, not YAML
	workflow bool
	serial   bool // the handler's concurrency limit is 1
	ordered  bool // the handler has an ordered key

	// intercept is set when the step runs without a worker. If it returns a reply, that replaces the downstream's.
	intercept func(Call) *reply
}

func (v *invocation) repeatable() bool { return v.role != roleCall || v.step.Idempotent }

func (v *invocation) sameStep(other *invocation) bool {
	return v != nil && other != nil && roundOf(v.input) == roundOf(other.input) && v.step.Name == other.step.Name
}

// round identifies one round of a task. A step's name is unique only within it.
type round struct {
	task   string
	number int
}

func roundOf(c handler.Call) round { return round{c.Task, c.Round} }

// ending records the outcome that a step's call or lookup has returned.
type ending struct {
	*invocation
	outcome   handler.Outcome
	transport *httpcall.Interventions
	started   time.Time
	took      time.Duration
}

// invocations tracks which handler functions are running, so that an HTTP request can be attributed to its step.
type invocations struct {
	mu         sync.Mutex
	running    []*invocation
	endings    list[ending]
	lookups    list[ending]
	beforeCall func(context.Context, *invocation)
	warnings   warnings

	failedTries list[failedTry]

	commits       atomic.Int32 // how often steps of package sqltx were about to commit
	failingCommit int32        // the one of those that is rolled back, from 1
}

type invocationKey struct{}

// instrument wraps the functions of a handler's steps, so that s records each time that they run.
func (s *invocations) instrument(h *handler.Handler, worker string, inGo bool) {
	h.Steps = slices.Clone(h.Steps)
	for i, step := range h.Steps {
		h.Steps[i] = s.watch(invocation{worker: worker, step: step, inGo: inGo, ordered: h.Ordered, serial: h.Limits.Concurrency == 1})
	}
	if f := h.Workflow; f != nil {
		h.Workflow = func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
			return callWorkflow(f, c, func(r handler.Request) handler.Reply {
				r.Step = s.watch(invocation{worker: worker, step: r.Step, inGo: inGo, workflow: true})
				reply := ask(r)
				if (journal.Try{Effect: reply.Effect}).Failed() {
					s.failedTries.add(failedTry{roundOf(c), r.Step.Name, reply.Effect})
				}
				return reply
			})
		}
	}
}

// watch returns template.step with its functions wrapped, so that every invocation is recorded.
func (s *invocations) watch(template invocation) handler.Step {
	as := func(r role, f handler.Func) handler.Func {
		if f == nil {
			return nil
		}
		return func(ctx context.Context, c handler.Call) handler.Outcome {
			v := template
			v.role, v.input = r, c
			return s.run(ctx, &v, f)
		}
	}
	step := template.step
	step.Call, step.Poll, step.Lookup = as(roleCall, step.Call), as(roleQuery, step.Poll), as(roleLookup, step.Lookup)
	if probe := step.Probe; probe != nil {
		step.Probe = func(ctx context.Context, after message.FailureClass) (err error) {
			// The failure class is empty for the health check that precedes a worker's first call. Skip that check, so
			// that a test's downstream has to serve health checks only if a circuit breaker opens.
			if after == "" {
				return message.ErrNoProbe
			}
			as(roleQuery, func(ctx context.Context, _ handler.Call) handler.Outcome {
				err = probe(ctx, after)
				return handler.Outcome{}
			})(ctx, handler.Call{})
			return err
		}
	}
	return step
}

func (s *invocations) run(ctx context.Context, v *invocation, f handler.Func) (o handler.Outcome) {
	transport := httpcall.Interventions{OnWarning: func(text string) { s.warnings.add(v.name() + ": " + text) }}
	start := time.Now()
	s.mu.Lock()
	s.running = append(s.running, v)
	before := s.beforeCall
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running = slices.DeleteFunc(s.running, func(other *invocation) bool { return other == v })
		switch e := (ending{v, o, &transport, start, time.Since(start)}); v.role {
		case roleCall:
			s.endings.add(e)
		case roleLookup:
			s.lookups.add(e)
		}
	}()
	if before != nil && v.role == roleCall {
		before(ctx, v)
	}
	ctx = handler.WithBeforeCommit(ctx, s.beforeCommit)
	return f(httpcall.WithInterventions(context.WithValue(ctx, invocationKey{}, v), &transport), v.input)
}

// sender returns the invocation that has sent a request, or nil. A request from http.Client.Get lacks the step's
// context, and is attributed to one of the worker's running invocations.
func (s *invocations) sender(ctx context.Context, worker string) (found *invocation) {
	if v, ok := ctx.Value(invocationKey{}).(*invocation); ok {
		return v
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.running {
		if v.worker == worker && (found == nil || v.repeatable()) {
			found = v
		}
	}
	return found
}

func (s *invocations) isRunning(v *invocation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.running, v)
}

func (s *invocations) setBeforeCall(f func(context.Context, *invocation)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beforeCall = f
}

// dryRun runs a step's function without the worker. It returns the outcome and the step's HTTP requests, except
// those for an access token. intercept may be nil.
func (s *invocations) dryRun(ctx context.Context, f handler.Func, input handler.Call, intercept func(Call) *reply) (o handler.Outcome, requests []string) {
	var seen list[string]
	o = s.runIntercepted(ctx, f, input, func(c Call) *reply {
		if c.requestsToken() {
			return nil
		}
		seen.add(c.request())
		if intercept == nil {
			return nil
		}
		return intercept(c)
	})
	return o, seen.all()
}

// runIntercepted runs a step's function without the worker. It passes each of the step's HTTP requests to
// intercept, including requests for an access token.
func (s *invocations) runIntercepted(ctx context.Context, f handler.Func, input handler.Call, intercept func(Call) *reply) (o handler.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, message.DefaultTimeout)
	defer cancel()
	defer func() {
		if recover() != nil { // a worker also treats a panic as an unknown outcome
			o = handler.Outcome{Kind: handler.Unknown}
		}
	}()
	input.Progress = nil // only the real call reports progress
	return s.run(ctx, &invocation{worker: victim, role: roleDryRun, input: input, intercept: intercept}, f)
}

// callWorkflow calls f. Its stack frame lets calledBy recognise a workflow function. Steps run on other goroutines.
func callWorkflow(f handler.Workflow, c handler.Call, ask handler.Ask) (handler.Outcome, error) {
	return f(ask, c)
}

// callMiddleware only runs its argument. Its stack frame lets calledBy recognise code that runs in a middleware,
// including the steps that the middleware surrounds.
func callMiddleware(call func() handler.Outcome) handler.Outcome { return call() }

func markMiddleware(middleware []handler.Middleware) (marked []handler.Middleware) {
	for _, m := range middleware {
		marked = append(marked, func(ctx context.Context, kind string, c handler.Call, next func(context.Context) handler.Outcome) handler.Outcome {
			return callMiddleware(func() handler.Outcome { return m(ctx, kind, c, next) })
		})
	}
	return marked
}

// requestOutsideStep returns an error if its caller's goroutine is that of a workflow function.
func requestOutsideStep(r *http.Request) error {
	if calledBy(callWorkflow) {
		return fmt.Errorf("a workflow function sent %s %s outside any step", r.Method, r.URL.Path)
	}
	return nil
}

// calledBy reports whether a function is on the stack of the calling goroutine.
func calledBy[F any](function F) bool {
	marker := runtime.FuncForPC(reflect.ValueOf(function).Pointer()).Name()
	callers := make([]uintptr, 256)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if frame.Function == marker {
			return true
		}
	}
	return false
}

const whyOutsideStep = "the function runs again after every wait or crash, and repeats the request. Send it in RunStep, with ReadOnly() if it has no effect."

func isRead(method string) bool { return method == http.MethodGet || method == http.MethodHead }
