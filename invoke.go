package oneeffect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"

	"oneeffect/internal/message"
)

// Invoke calls a registered function directly, for a unit test, and returns its results. t.Type
// selects the current handler. step is a name from [AddStep], or empty for [Handle]. t.HTTPClient defaults
// to [Worker.HTTPClient].
//
// The worker need not run. There is no claim, timeout, retry or middleware, so nothing prevents a
// second effect. A function that is not a closure needs no Invoke: call it with a [Task].
func Invoke[R, P any](ctx context.Context, w *Worker, step string, t Task[P]) (result R, err error) {
	for _, r := range w.handlers {
		for i, registered := range r.funcs {
			if r.Type != t.Type || r.IsPrevious || r.Steps[i].Name != step {
				continue
			}
			fn, _ := registered.(func(context.Context, Task[P]) (R, error))
			if fn == nil {
				return result, fmt.Errorf("oneeffect: handler %q, step %q is not a function from Task[%v] to %v", t.Type, step, reflect.TypeFor[P](), reflect.TypeFor[R]())
			}
			t.step, t.log, t.HTTPClient = step, w.cfg.Logger, cmp.Or(t.HTTPClient, w.client)
			localize(&t.Payload, r.options.task.zone)
			return fn(ctx, t)
		}
	}
	return result, fmt.Errorf("oneeffect: no handler %q has a step %q: set Task.Type, and pass an empty step for Handle; test a workflow with oneeffecttest.Run", t.Type, step)
}

// WithResult returns a copy of t in which an earlier step has finished with this result, for a
// unit test of a function that calls [Step.Result]. It panics if result cannot be encoded as JSON.
func (t Task[P]) WithResult(step string, result any) Task[P] {
	value, err := json.Marshal(result)
	if err != nil {
		panic(fmt.Sprintf("oneeffect: encode the result of step %s: %v", step, err))
	}
	results := map[string]message.StepResult{}
	maps.Copy(results, t.results)
	results[step] = message.StepResult{Value: value}
	t.results = results
	return t
}

// WithMessage returns a copy of t whose [Task.Message] returns m, for a unit test.
func (t Task[P]) WithMessage(m Message) Task[P] {
	t.source = message.Original(m)
	return t
}
