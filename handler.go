package oneeffect

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/message"
)

// registration collects the user's functions and options for one task type, and builds the handler.Handler that the
// worker runs.
type registration struct {
	handler.Handler
	worker   *Worker
	options  options
	stepwise bool    // the task type was registered with HandleSteps
	errs     []error // errors from adding steps; the worker reports them when it validates its handlers
	funcs    []any   // the user's function for each step, so that a test can call it through Invoke

	// lastResult describes the result type of the step that was added last. Adding the next step copies lastResult to
	// the earlier step's Expects field, so the final step has no Expects. If an operator resolves a step, the result
	// that the operator supplies is checked against Expects.
	lastResult shape.Example
}

func (w *Worker) register(taskType string, payload reflect.Type, opts []Option) *registration {
	w.checkNotStarted()
	o := options{}.with(opts)
	o.require(!o.unmetered, "Unmetered applies to one step: pass it to AddStep, RunStep or Compensate, or remove the handler's rate limit")
	r := &registration{Handler: handler.Handler{Type: taskType, Retry: o.task.retry, Limits: o.task.limits, Deadline: o.task.deadline}, worker: w, options: o}
	r.Revision, r.IsPrevious = o.digest, o.task.previous
	r.setTenants(payload)
	r.setExclusive(payload)
	r.setLabels(payload)
	r.setSchedule(payload)
	w.handlers = append(w.handlers, r)
	return r
}

// check reports every invalid argument of the registration.
func (r *registration) check() error {
	errs := append([]error{message.CheckHandlerName(r.Type)}, r.errs...)
	if len(r.Steps) == 0 && r.Workflow == nil {
		errs = append(errs, errors.New("it has no steps: add one with AddStep"))
	} else if r.stepwise {
		errs = append(errs, r.options.err, handler.CheckSteps(r.Steps))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("handler %q: %w", r.Type, err)
	}
	return nil
}

// stepOptions applies a step's options on top of the handler's defaults. parent is the name of the function that
// registered the handler, for an error message.
func (r *registration) stepOptions(opts []Option, parent string) options {
	o := options{timeout: r.options.timeout, digest: r.options.digest, health: r.options.health}.with(opts)
	o.require(o.task == taskOptions{}, "attempts, backoff, deadline, limits, labels and Previous apply to the whole task: pass them to %s", parent)
	return o
}

func addStep[P, R any](r *registration, name string, idempotency Idempotency, fn func(context.Context, Task[P]) (R, error), o options) {
	o.require(!idempotency.readOnly, "ReadOnly() is for the steps of HandleWorkflow: pass Idempotent(window), because a read is safe to repeat")
	step, err := newStep(r, name, idempotency, fn, o)
	if err != nil && r.stepwise {
		err = fmt.Errorf("step %s: %w", name, err)
	}
	r.Unquotes = isComposite(reflect.TypeFor[P]())
	if n := len(r.Steps); n > 0 {
		r.Steps[n-1].Expects = r.lastResult
	}
	r.lastResult = shape.Of[R]()
	r.Steps, r.funcs, r.errs = append(r.Steps, step), append(r.funcs, fn), append(r.errs, err)
}

func newStep[P, R any](r *registration, name string, idempotency Idempotency, fn func(context.Context, Task[P]) (R, error), o options) (handler.Step, error) {
	lookup, typed := o.lookup.(lookupFunc[P, R])
	o.require(typed || o.lookup == nil, "WithLookup: the function must accept Task[%v] and return %v, like the handler", reflect.TypeFor[P](), reflect.TypeFor[R]())
	o.require(fn != nil, "the handler function is nil")
	o.require(idempotency.atMostOnce || idempotency.atLeastOnce || idempotency.readOnly || idempotency.window > 0, "pass AtMostOnce(), or Idempotent(window) with the time for which the downstream retains a key")
	o.require(idempotency.atMostOnce || !o.retryIfNotApplied, "RetryIfNotApplied is for an AtMostOnce() call, and any other is retried anyway: remove the option")
	d := &downstream{worker: r.worker, name: r.Type + " " + name, zone: r.options.task.zone, atMostOnce: idempotency.atMostOnce, health: o.health}
	d.excusesDial = idempotency.window > 0 || idempotency.readOnly
	step := handler.Step{
		Name: name, Idempotent: !idempotency.atMostOnce, KeyWindow: idempotency.window, Timeout: o.timeout, Digest: o.digest, ReadOnly: idempotency.readOnly,
		Call: d.wrap(d.atMostOnce, callMethod(d, fn)), Probe: d.probe, HasHealthCheck: o.health != nil, AtLeastOnce: idempotency.atLeastOnce,
		Unmetered: o.unmetered, RetryIfNotApplied: idempotency.atMostOnce && (o.retryIfNotApplied || r.options.retryIfNotApplied),
	}
	if idempotency.window > 0 {
		step.Route.Form = handler.Bare
	}
	if typed {
		step.Lookup = d.wrap(false, lookupMethod(d, lookup))
	}
	return step, o.err
}

func invalidPayload[P any](err error) handler.Report {
	return handler.Report{Description: fmt.Sprintf("the payload is not a valid %v", reflect.TypeFor[P]()), Detail: err.Error()}
}

func callMethod[P, R any](d *downstream, fn func(context.Context, Task[P]) (R, error)) method {
	return func(ctx context.Context, c handler.Call, requests *httpcall.Call) handler.Outcome {
		t, err := newTask[P](c, d.zone, d.worker.calls.HTTP(requests), d.worker.log)
		if err != nil {
			return handler.Outcome{Kind: handler.NotApplied, Cause: handler.NotSent, Report: invalidPayload[P](err)}
		}
		result, err := fn(handler.WithOwner(ctx, c.Owner), t)
		d.noteUnreachable(requests)
		if err != nil {
			o := failure(err)
			if d.excusesDial {
				o = excuseDial(o)
			}
			if o.Kind == handler.Unknown && requests.EndedWithPage() { // also if an SDK or %v has hidden the page
				o.Cause = handler.Unproven
			}
			return requests.Correct(o)
		}
		o := applied(result)
		if o.Warning == "" && requests.EndedWithPage() {
			o.Warning = httpcall.PageWarning + ": check the downstream, and make the handler return the error of CheckResponse"
		}
		return requests.Correct(o)
	}
}

func lookupMethod[P, R any](d *downstream, lookup lookupFunc[P, R]) method {
	return func(ctx context.Context, c handler.Call, requests *httpcall.Call) handler.Outcome {
		t, err := newTask[P](c, d.zone, d.worker.calls.HTTP(requests), d.worker.log)
		if err != nil {
			return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "the payload cannot be decoded", Detail: err.Error()}}
		}
		result, found, err := lookup(ctx, t)
		switch {
		case err != nil:
			o := failure(err)
			o.Kind = handler.Unknown
			return o
		case !found:
			return handler.Outcome{Kind: handler.NotApplied}
		}
		return applied(result)
	}
}

func newTask[P any](c handler.Call, zone *time.Location, client *http.Client, log *slog.Logger) (Task[P], error) {
	t := Task[P]{
		ID: c.Task, Type: c.Type, IdempotencyKey: c.Key, FirstCallAt: c.FirstCallAt.UTC(), MessageKey: c.OriginalKey,
		HTTPClient: client, Attempt: c.Attempt, results: c.Results, step: c.Step, source: c.Source, log: log, progress: c.Progress,
	}
	var err error
	t.Payload, err = decodePayload[P](c.Payload)
	localize(&t.Payload, zone)
	return t, err
}

// decodePayload decodes text into P. If that fails and text is double-encoded JSON, it decodes the JSON inside the
// string.
func decodePayload[P any](text []byte) (payload P, err error) {
	if err = decode(text, &payload); err == nil {
		return payload, nil
	}
	if inner, quoted := content.Unquote(text); quoted {
		payload = *new(P)
		err = decode(inner, &payload)
	}
	return payload, err
}

// fromPayload decodes a payload, and returns what the function of an option such as WithLabels derives from it.
func fromPayload[P, V any](text []byte, zone *time.Location, derive func(P) V) (zero V, _ error) {
	payload, err := decodePayload[P](text)
	if err != nil {
		return zero, errors.New(invalidPayload[P](err).Description)
	}
	localize(&payload, zone)
	return derive(payload), nil
}

// isComposite reports whether t is decoded from a JSON object or array, rather than a string.
func isComposite(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	kind := t.Kind()
	return kind == reflect.Struct || kind == reflect.Map || kind == reflect.Array || kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8
}

func decode[T any](text []byte, into *T) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// applied returns the outcome of a successful call. If result cannot be encoded, the outcome is still Applied,
// with a warning, because the effect has happened.
func applied[R any](result R) (o handler.Outcome) {
	o.Kind = handler.Applied
	defer func() {
		if recover() != nil {
			o.Warning = fmt.Sprintf("a method of the result type %T panicked", result)
		}
	}()
	var err error
	if o.Result.Value, err = json.Marshal(result); err != nil {
		o.Warning = fmt.Sprintf("the result was not stored: %T cannot be encoded as JSON", result)
	}
	if len(o.Result.Value) > message.MaxStepResult { // encoding/json writes < and > in six bytes each, which triples markup
		_ = o.Result.Value.Compact(jsontext.PreserveRawStrings(false)) // after an error, the value is still too large
	}
	switch r := any(result).(type) {
	case string:
		o.Result.Ref = r
	case interface{ ResultRef() string }:
		o.Result.Ref = r.ResultRef()
	}
	return o
}
