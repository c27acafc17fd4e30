package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// To the worker, a claim without the wake-up's signal looks like one from a lagging replica.
func TestWorkflow_WakeUpThatOvertakesItsSignalIsRetriedSoon(t *testing.T) {
	withFlow(t, "@vote a", func(t *testing.T, f *flowEnv) {
		f.receive("task")
		f.task.Signals = 1
		if s := f.receive("wake-up"); s.Action != delivery.ScheduleRetry || s.Delay > 2*time.Second {
			t.Fatalf("%s after %v, want a retry long before the timeout", s.Action, s.Delay)
		}
		f.signal("vote", "true")
		if f.retry("wake-up"); f.stored().Status != claim.StatusCompleted {
			t.Errorf("the claim is %s", f.stored().Status)
		}
	})
}

func TestWorkflow_ValueThatACorrectedFunctionReadsCannotBeResolved(t *testing.T) {
	withFlow(t, "", func(t *testing.T, f *flowEnv) {
		unreadable := errors.New("wrong type")
		f.Handlers["t"].Workflow = func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			ask(handler.Request{Kind: handler.AskStep, Read: func(message.StepResult) error { return unreadable }, Step: handler.Step{
				Name: "a", NeedsValue: true,
				Call: func(context.Context, handler.Call) handler.Outcome {
					return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: []byte("1")}}
				},
			}})
			return handler.Outcome{}, errors.New("declined")
		}
		if f.receive("task"); !f.stored().Workflow.LacksValue() {
			t.Fatalf("the value is not marked: %+v", f.stored().Workflow)
		}
		unreadable = nil
		if s := f.replay(); s.Reason != message.WorkflowFailed || f.stored().Workflow.LacksValue() {
			t.Errorf("%s with %+v", s.Reason, f.stored().Workflow)
		}
	})
}

func TestWorkflow_SignalDuringAStepEndsAWaitWithoutTimeout(t *testing.T) { // C17
	withFlow(t, "a #s", func(_ *testing.T, f *flowEnv) {
		f.during = func(string) { f.signal("s", "true") }
		f.receive("m")
		f.expect("complete, completed true;: a")
	})
}
