package oneeffect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/message"
)

// Workflow is one run of a workflow function. Use it only on that function's goroutine.
type Workflow[P any] struct {
	// ID, Type, Payload and MessageKey are as in [Task]. After [Workflow.Continue], Payload is the one passed to it.
	ID         string
	Type       string
	Payload    P
	MessageKey string

	ask          handler.Ask
	registration *registration
	progress     message.Progress
}

// HandleWorkflow registers a task type whose function chooses its steps as it runs, with [RunStep], [RunChildren],
// [Workflow.Sleep], [WaitForSignal] and [Workflow.WaitForAny].
//
// Suppose that fn charges an order, sleeps for a day and ships it. After the sleep, as after every wait or crash, fn
// runs again from the top, and the charge's step returns its recorded result without a call. A charge outside a step
// would be made again, so put every effect in a step. fn must also take the same path every time: read the clock,
// random values and outside state only in a [ReadOnly] step.
//
// The result of fn is the task's, as with [Handle]. If fn returns an error, the compensations run and the task fails.
// [WithTimeout] and [WithHealthCheck] set defaults for the steps, and [WithAttempts] applies to each step separately.
//
// After a programming error, the task fails as WorkflowStopped and no compensation runs. Correct the code, and replay
// the task. That happens if fn:
//
//   - repeats the name of a step or compensation, or passes an empty name or invalid options;
//   - calls [Workflow.Compensate] after a rejected or [AtLeastOnce] step, or with no step to undo;
//   - uses the Workflow on another goroutine;
//   - panics; or
//   - exceeds a limit in docs/reference/limits.md.
func HandleWorkflow[P, R any](w *Worker, taskType string, fn func(*Workflow[P]) (R, error), opts ...Option) {
	r := w.register(taskType, reflect.TypeFor[P](), opts)
	r.options.require(r.options.lookup == nil, "WithLookup applies to one step: pass it to RunStep")
	r.options.require(fn != nil, "the workflow function is nil")
	r.errs, r.StepTimeout = append(r.errs, r.options.err), cmp.Or(r.options.timeout, message.DefaultTimeout)
	r.Unquotes = isComposite(reflect.TypeFor[P]())
	r.Workflow = func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
		t, err := newTask[P](c, r.options.task.zone, nil, nil)
		if err != nil {
			ask(handler.Request{Kind: handler.AskStop, Reason: message.InvalidPayload, Report: invalidPayload[P](err)})
		}
		result, err := fn(&Workflow[P]{ID: t.ID, Type: t.Type, Payload: t.Payload, MessageKey: t.MessageKey, ask: ask, registration: r, progress: c.Progress})
		if err != nil {
			return handler.Outcome{}, err
		}
		return applied(result), nil
	}
}

// RunStep runs a step once and returns its result after a JSON round trip. fn and opts are those of [AddStep]. The
// result must encode to at most 1 MiB; use struct{} for a step without one.
//
// If the payment API declines the card, RunStep returns a [*StepError]. Nothing was applied, so the function can try
// another card, or return the error to run its compensations.
//
// If the charge times out, or fails in any other way, RunStep does not return. The worker leaves the function with
// runtime.Goexit, and retries, looks up or dead-letters the step. So write no retry loop. The workflow never takes
// another path while the card may have been charged. Deferred calls run, but workflow operations in them do nothing.
//
// The name may be any text that is unique in the workflow. In a loop, use names such as "reserve:1" and "reserve:2":
// steps whose names are equal up to a colon share a circuit breaker. A name over 48 bytes is shortened for display.
//
// The idempotency key is <task>/<name>, with /round/<n> after [Workflow.Continue]. It contains a hash instead of the
// name, unless the name consists of 1 to 24 ASCII letters, digits, dots, underscores or hyphens.
func RunStep[P, R any](wf *Workflow[P], name string, idempotency Idempotency, fn func(context.Context, Task[P]) (R, error), opts ...Option) (result R, err error) {
	request := handler.Request{Kind: handler.AskStep, Step: workflowStep(wf, name, idempotency, fn, opts)}
	if request.Step.NeedsValue {
		request.Read = into(&result)
	}
	err = stepError(name, wf.ask(request))
	return result, err
}

func stepError(name string, reply handler.Reply) error {
	if r := reply.Rejection; r != nil {
		return &StepError{Step: name, Status: r.Status, Message: r.Description, Body: r.Detail, recorded: r}
	}
	return reply.Err
}

// Compensate registers a step that undoes the last successful step with an effect, such as the refund of a charge. Call
// it directly after you have checked that step's error. After a rejected or [AtLeastOnce] step, it fails the task as
// WorkflowStopped.
//
// If the workflow function later returns an error, the compensations run in reverse order, with the same guarantees as
// any other step. If the refund fails, the task is dead-lettered, and a replay continues with the refund.
//
// Cancelling a task runs no compensation, so the customer stays charged. To withdraw an order with a refund, send a
// signal, make the refund an ordinary step, and return no error. Returning an error would refund too, but leaves a dead
// letter for an operator.
//
// A compensation of children that had [WithExclusive] keys never starts, because it would lack those keys. The task
// fails as WorkflowStopped with [EffectPartial], and names them. Undo such children with another [RunChildren].
//
// A compensation has no result, so the function of [WithLookup] returns struct{}.
func (wf *Workflow[P]) Compensate(name string, idempotency Idempotency, fn func(context.Context, Task[P]) error, opts ...Option) {
	var undo func(context.Context, Task[P]) (struct{}, error)
	if fn != nil && !idempotency.readOnly {
		undo = func(ctx context.Context, t Task[P]) (struct{}, error) { return struct{}{}, fn(ctx, t) }
	} else {
		wf.stop(name, errors.New("a compensation needs a function, and Idempotent(window), AtMostOnce() or AtLeastOnce()"))
	}
	wf.ask(handler.Request{Kind: handler.AskCompensate, Step: workflowStep(wf, name, idempotency, undo, opts)})
}

// Continue starts the workflow's function again with another payload, of at most 16 KiB of JSON. Use it instead of an
// endless loop, which would exceed the limits on steps and duration. A subscription, for example, charges one month,
// sleeps, and continues with the next. Continue does not return; its result only lets the function end with
//
//	return result, wf.Continue(next)
//
// Each such pass is a round. The task keeps its key and its unconsumed signals, but the recorded steps are removed, so
// pass what the next round needs in the payload. The limits start again. The next round can reuse the name "charge",
// which gets a new idempotency key and so charges again. The steps of earlier rounds can no longer be compensated.
//
// A round without a wait is followed by a pause of one second.
func (wf *Workflow[P]) Continue(payload P) error {
	encoded, err := json.Marshal(payload)
	if err == nil {
		_, err = decodePayload[P](encoded)
	}
	if err != nil || !utf8.Valid(encoded) { // err is left out of the message, because it may quote the payload
		wf.stop("Continue", fmt.Errorf("its %T does not survive a round trip through encoding/json: correct the type or the value, then replay the task", payload))
	}
	return wf.ask(handler.Request{Kind: handler.AskContinue, Step: handler.Step{Name: "Continue"}, Payload: encoded}).Err
}

// Patched lets you change a workflow function while tasks are running. Suppose that you add a fraud check before the
// charge. An order that has already been charged has no record of that step, and could not continue. So run the check
// only if wf.Patched("fraud-check") is true, and keep any old code in the other branch.
//
// Patched is false for a task that has passed this point on a worker with the old code, whether before or after the new
// code was deployed. Once no such task is running, remove the old branch. Remove the call of Patched in a later
// deployment.
//
// If you have deployed a change without Patched, add the call afterwards. It is true for a task that has recorded the
// new code's steps, so the tasks of both versions finish.
func (wf *Workflow[P]) Patched(name string) bool {
	return wf.ask(handler.Request{Kind: handler.AskPatched, Step: handler.Step{Name: name}}).Patched
}

// StepError is a downstream's final rejection of a step, or the end of a cancelled [Child]. Each time the workflow
// function runs, the StepError is rebuilt from the journal, so it does not wrap the step's own error.
type StepError struct {
	Step    string
	Status  int    // the HTTP status, or 0
	Message string // the start of the text of the step's error
	Body    string // the start of the response, if the error came from [CheckResponse]
	Effect  string // of a child: "none", "compensated" or, if an operator cancelled it after a step, "partial"

	recorded *handler.Rejection
}

func (e *StepError) Error() string { return fmt.Sprintf("step %q was rejected: %s", e.Step, e.Message) }

// Unwrap returns the recorded rejection of the step. If the workflow function returns e, the worker uses this to
// recognise the cause of the failure.
func (e *StepError) Unwrap() error {
	if e.recorded == nil {
		return nil
	}
	return e.recorded
}

// workflowStep builds a step, or stops the workflow if its arguments are invalid.
func workflowStep[P, R any](wf *Workflow[P], name string, idempotency Idempotency, fn func(context.Context, Task[P]) (R, error), opts []Option) handler.Step {
	o := wf.registration.stepOptions(opts, "HandleWorkflow")
	step, err := newStep(wf.registration, name, idempotency, fn, o)
	if err != nil {
		wf.stop(name, err)
	}
	step.NeedsValue = reflect.TypeFor[R]() != reflect.TypeFor[struct{}]()
	step.Expects = shape.Of[R]()
	step.Call = withoutRepetition(step.Call, step.NeedsValue)
	if step.Lookup != nil {
		step.Lookup = withoutRepetition(step.Lookup, step.NeedsValue)
	}
	return step
}

// withoutRepetition wraps f to keep a step's journal entry small. It clears Result.Ref, which the workflow function
// never reads. It also clears Result.Value, unless needsValue is set.
func withoutRepetition(f handler.Func, needsValue bool) handler.Func {
	return func(ctx context.Context, c handler.Call) handler.Outcome {
		o := f(ctx, c)
		if o.Result.Ref = ""; !needsValue {
			o.Result.Value = nil
		}
		return o
	}
}

func (wf *Workflow[P]) stop(name string, err error) {
	description := fmt.Sprintf("%q is declared wrongly: %v", message.Clip(name, 64), err)
	wf.ask(handler.Request{Kind: handler.AskStop, Step: handler.Step{Name: name}, Reason: message.WorkflowStopped, Report: handler.Report{Description: description}})
}
