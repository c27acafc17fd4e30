package oneeffecttest

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"runtime"
	"sync/atomic"

	"oneeffect/internal/handler"
)

// runningSteps counts the workflow steps that one worker is in. Unlike a context, it also
// accounts for a request from Client.Get.
type runningSteps struct {
	readOnly   atomic.Int32
	repeatable atomic.Int32 // read-only and idempotent steps, and lookups
}

// watch returns a function that runs f and counts its steps.
func (s *runningSteps) watch(f handler.Workflow) handler.Workflow {
	return func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
		return callWorkflow(f, c, func(r handler.Request) handler.Reply {
			if r.Step.ReadOnly {
				r.Step.Call = counted(r.Step.Call, &s.readOnly)
			}
			if r.Step.Idempotent {
				r.Step.Call = counted(r.Step.Call, &s.repeatable)
			}
			r.Step.Lookup = counted(r.Step.Lookup, &s.repeatable)
			return ask(r)
		})
	}
}

func counted(f handler.Func, running *atomic.Int32) handler.Func {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, c handler.Call) handler.Outcome {
		running.Add(1)
		defer running.Add(-1)
		return f(ctx, c)
	}
}

// callWorkflow is on the stack of a workflow function. Steps run on other goroutines.
func callWorkflow(f handler.Workflow, c handler.Call, ask handler.Ask) (handler.Outcome, error) {
	return f(ask, c)
}

// requestOutsideStep returns an error if its caller's goroutine is that of a workflow function.
func requestOutsideStep(r *http.Request) error {
	marker := runtime.FuncForPC(reflect.ValueOf(callWorkflow).Pointer()).Name()
	callers := make([]uintptr, 256)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if frame.Function == marker {
			return fmt.Errorf("a workflow function sent %s %s outside any step", r.Method, r.URL.Path)
		}
	}
	return nil
}

const whyOutsideStep = "the function runs again after every wait or crash, and repeats the request. Send it in RunStep, with ReadOnly() if it has no effect."

func isRead(method string) bool { return method == http.MethodGet || method == http.MethodHead }
