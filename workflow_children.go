package oneeffect

import (
	"encoding/json"
	"fmt"
	"reflect"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Child is a task that [RunChildren] starts.
type Child struct {
	Name    string // unique in its call, in at most 256 bytes
	Type    string // the name of its handler, whatever Config.Type and Config.Key specify
	Payload any    // encoded with encoding/json, in at most 240 KiB
}

// ChildResult is how a [Child] has ended.
type ChildResult[R any] struct {
	Value R // the child's result, if Err is nil
	// Err is a [*StepError] if the child was finally rejected, or an operator has cancelled it.
	Err error
}

// RunChildren runs up to 1,000 tasks in parallel as one step, such as one invoice for each account, and returns their
// results in the order of children. Each is an ordinary task of the worker's existing queue, with its own claim,
// handler, limits and dead letter. The source must be a queue without sessions, or a subscription with
// [Config.RetryQueue].
//
// Every run of the workflow function must pass the same children in the same order, so sort the keys of a map. A
// child's result may have 64 KiB, and all of them 1 MiB. If you need no results, use struct{} for R. An invalid child,
// or a sixth level of children, stops the workflow before any child is sent.
//
// RunChildren returns only when no child can still act, and the workflow holds no slot meanwhile. If the API rejects an
// invoice, and its child has left no effect, that result has an Err. Any other failure dead-letters the child, and the
// workflow waits until an operator replays, resolves or cancels it. [Workflow.Compensate] may follow unless the
// children are exclusive, and is skipped if no child was applied.
//
// Suppose that the API rejects two of 100 invoices, and the function returns that error. Fix the cause, and replay the
// parent. The worker runs those two again as new tasks, their successors, and the other 98 keep their results. A
// successor has the same [Task.IdempotencyKey], but another Task.ID and Task.MessageKey.
//
// No child runs again if the workflow started another step or a compensation after RunChildren. Nor does a child that
// applied a step, has a signal, has waited or has continued, or that an operator has repaired, resolved or cancelled.
// Start a task with another key for that work.
//
// If the fix changes a child's Type or Payload, the successors get new idempotency keys. That replay fails unless every
// child can run again, and none has had an unknown outcome. See docs/reference/operating-children.md.
func RunChildren[R, P any](wf *Workflow[P], name string, children []Child) []ChildResult[R] {
	results := make([]ChildResult[R], len(children))
	request := handler.Request{
		Kind: handler.AskChildren, Step: handler.Step{Name: name, Idempotent: true, NeedsValue: true},
		ReadsChildren: reflect.TypeFor[R]() != reflect.TypeFor[struct{}](), ChildExpects: shape.Of[R](),
	}
	request.Step.Expects = shape.Of[[]struct {
		Value R `json:"value"`
	}]()
	for _, c := range children {
		payload, _ := json.Marshal(c.Payload) // the worker rejects the empty payload; the error may quote the value
		request.Children = append(request.Children, handler.Child{Name: c.Name, Type: c.Type, Payload: payload})
	}
	request.Read = func(r message.StepResult) error { return readChildren(r.Value, name, request.ReadsChildren, results) }
	if err := wf.ask(request).Err; err != nil {
		for i := range results {
			results[i].Err = err
		}
	}
	return results
}

func readChildren[R any](recorded []byte, step string, values bool, results []ChildResult[R]) error {
	var ended []handler.ChildResult
	if err := json.Unmarshal(recorded, &ended); err != nil || len(ended) != len(results) {
		return fmt.Errorf(`the value must be an array of %d objects, each with "value", or with "error" and "effect"`, len(results))
	}
	for i, child := range ended {
		switch r := child.Error; {
		case r != nil:
			r.Step = step
			results[i].Err = &StepError{Step: step, Status: r.Status, Message: r.Description, Body: r.Detail, Effect: child.Effect, recorded: r}
		case !values:
		case len(child.Value) == 0:
			return fmt.Errorf("children[%d] has completed without a result in JSON of at most %d bytes (64 KiB)", i, tasks.MaxValue)
		default:
			if err := into(&results[i].Value)(message.StepResult{Value: child.Value}); err != nil {
				return fmt.Errorf("children[%d]: %w", i, err)
			}
		}
	}
	return nil
}
