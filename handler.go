package oneeffect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync/atomic"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/message"
)

// handler adapts typed functions to message.Handler.
type handler struct {
	worker      *Worker
	taskType    string
	options     options
	stepwise    bool
	steps       []*step
	declaration message.Declaration // set by declare
}

var (
	_ message.Lookuper = (*handler)(nil)
	_ message.Prober   = (*handler)(nil)
)

// method is the call or the lookup of a step.
type method func(context.Context, message.Call, *httpcall.Call) message.Outcome

type step struct {
	message.Step
	call, lookup method
	health       func(context.Context) error
	unreachable  atomic.Pointer[string] // the address that the last at-most-once call could not connect to
	err          error
}

func (w *Worker) newHandler(taskType string, opts []Option) *handler {
	w.checkNotStarted()
	h := &handler{worker: w, taskType: taskType, options: options{}.with(opts)}
	w.handlers = append(w.handlers, h)
	return h
}

func newStep[P, R any](h *handler, name string, idempotency Idempotency, fn func(context.Context, Task[P]) (R, error), o options) *step {
	lookup, typed := o.lookup.(lookupFunc[P, R])
	o.require(typed || o.lookup == nil, "WithLookup: the function must accept Task[%v] and return %v, like the handler", reflect.TypeFor[P](), reflect.TypeFor[R]())
	o.require(fn != nil, "the handler function is nil")
	o.require(idempotency.atMostOnce || idempotency.window > 0, "pass AtMostOnce(), or Idempotent(window) with the time for which the downstream retains a key")
	s := &step{health: o.health, err: o.err, Step: message.Step{
		Name: name, Keyed: !idempotency.atMostOnce, KeyWindow: idempotency.window,
		Timeout: cmp.Or(o.timeout, message.DefaultTimeout), Plan: o.plan, Lookup: typed,
	}}
	s.call = func(ctx context.Context, c message.Call, requests *httpcall.Call) message.Outcome {
		t, err := newTask[P](c, h.worker.calls.HTTP(requests))
		if err != nil {
			return message.Outcome{
				Effect: message.EffectNotApplied, NoCall: true,
				Description: fmt.Sprintf("the payload is not a valid %v", reflect.TypeFor[P]()), Detail: err.Error(),
			}
		}
		result, err := fn(ctx, t)
		if err != nil {
			return requests.Judge(failure(err))
		}
		return requests.Judge(applied(result))
	}
	s.lookup = func(ctx context.Context, c message.Call, requests *httpcall.Call) message.Outcome {
		t, err := newTask[P](c, h.worker.calls.HTTP(requests))
		if err != nil {
			return message.Outcome{Effect: message.EffectUnknown, Description: "the payload cannot be decoded", Detail: err.Error()}
		}
		result, found, err := lookup(ctx, t)
		switch {
		case err != nil:
			o := failure(err)
			o.Effect = message.EffectUnknown
			return o
		case !found:
			return message.Outcome{Effect: message.EffectNotApplied}
		}
		return applied(result)
	}
	return s
}

func newTask[P any](c message.Call, client *http.Client) (Task[P], error) {
	t := Task[P]{
		ID: c.Task, Type: c.Type, IdempotencyKey: c.Key, FirstCallAt: c.FirstCallAt.UTC(), MessageKey: c.OriginalKey,
		HTTPClient: client, results: c.Results,
	}
	err := decode(c.Payload, &t.Payload)
	return t, err
}

func decode[T any](text []byte, into *T) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// applied returns the outcome of a successful call. The effect exists even if its result
// cannot be encoded.
func applied[R any](result R) (o message.Outcome) {
	o.Effect = message.EffectApplied
	defer func() {
		if recover() != nil {
			o.Warning = fmt.Sprintf("a method of the result type %T panicked", result)
		}
	}()
	var err error
	if o.Value, err = json.Marshal(result); err != nil {
		o.Warning = fmt.Sprintf("the result was not stored: %T cannot be encoded as JSON", result)
	}
	switch r := any(result).(type) {
	case string:
		o.Ref = r
	case interface{ ResultRef() string }:
		o.Ref = r.ResultRef()
	}
	return o
}

// declare validates the registration and computes the declaration.
func (h *handler) declare() error {
	errs := []error{message.CheckType(h.taskType)}
	var d message.Declaration
	switch {
	case len(h.steps) == 0:
		errs = append(errs, errors.New("it has no steps: add one with AddStep"))
	case h.stepwise:
		var steps []message.Step
		for _, s := range h.steps {
			steps = append(steps, s.Step)
			if s.err != nil {
				errs = append(errs, fmt.Errorf("step %s: %w", s.Name, s.err))
			}
		}
		var err error
		d, err = message.Stepwise(h.taskType, steps...)
		errs = append(errs, h.options.err, err)
	default:
		s := h.steps[0]
		d = message.Declaration{Type: h.taskType, Keyed: s.Keyed, KeyWindow: s.KeyWindow, Timeout: s.Timeout, Plan: s.Plan, Lookup: s.Lookup}
		errs = append(errs, s.err)
	}
	task := h.options.task
	d.Attempts, d.BackoffMin, d.BackoffMax, d.Limits = task.attempts, task.backoffMin, task.backoffMax, task.limits
	h.declaration = d.WithDefaults()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("handler %q: %w", h.taskType, err)
	}
	return nil
}

// step returns a declared step. The worker asks for no other.
func (h *handler) step(name string) *step {
	return h.steps[slices.IndexFunc(h.steps, func(s *step) bool { return s.Name == name })]
}

func (h *handler) Declaration() message.Declaration { return h.declaration }

func (h *handler) Call(ctx context.Context, c message.Call) message.Outcome {
	s := h.step(c.Step)
	return h.invoke(ctx, c, !s.Keyed, func(ctx context.Context, c message.Call, requests *httpcall.Call) message.Outcome {
		o := s.call(ctx, c, requests)
		if !s.Keyed && !o.NoCall && h.worker.cfg.HTTPTransport == nil { // a probe uses the default dialer
			s.unreachable.Store(new(requests.Unreachable()))
		}
		return o
	})
}

func (h *handler) Lookup(ctx context.Context, c message.Call) message.Outcome {
	return h.invoke(ctx, c, false, h.step(c.Step).lookup)
}

// invoke runs m as one call of the worker's HTTP client, and removes URLs from its outcome.
func (h *handler) invoke(ctx context.Context, c message.Call, atMostOnce bool, m method) (o message.Outcome) {
	ctx, requests := h.worker.calls.Begin(ctx, httpcall.Step{Task: c.Task, Name: h.taskType + " " + c.Step, AtMostOnce: atMostOnce})
	defer func() {
		requests.End(o)
		switch p := recover(); p.(type) { // the worker logs a panic's text, with the original stack
		case nil:
		case error, string:
			panic(requests.Redact(fmt.Sprint(p)))
		default:
			panic(p)
		}
	}()
	o = m(ctx, c, requests)
	o.Description, o.Detail, o.Excerpt = requests.Redact(o.Description), requests.Redact(o.Detail), requests.Redact(o.Excerpt)
	return o
}

func (h *handler) Probe(ctx context.Context, name string, after message.FailureClass) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the health check panicked: %v", p)
		}
	}()
	s := h.step(name)
	if s.health != nil {
		return h.checkHealth(ctx, s)
	}
	address := s.unreachable.Load()
	if address == nil || *address == "" || after != message.FailureConnection {
		return message.ErrNoProbe
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", *address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (h *handler) checkHealth(ctx context.Context, s *step) error {
	var err error
	o := h.invoke(ctx, message.Call{Step: s.Name}, false, func(ctx context.Context, _ message.Call, _ *httpcall.Call) message.Outcome {
		if err = s.health(ctx); err != nil {
			return failure(err)
		}
		return message.Outcome{Effect: message.EffectApplied}
	})
	if err != nil {
		return redactedError{text: o.Description, cause: err}
	}
	return nil
}
