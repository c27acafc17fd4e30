package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"oneeffect"
)

// The task types of the benchmark "workflow", whose worker is built with the Go library. Every step is an idempotent
// call.
const (
	fixedType    = "steps.fixed"     // the steps in comparedSteps, as a fixed list (AddStep)
	workflowType = "steps.workflow"  // the same steps in a workflow
	loopType     = "workflow.loop"   // a loop of steps without results; the payload specifies how many
	sleepType    = "workflow.sleep"  // one step, then a day's sleep
	signalType   = "workflow.signal" // a wait for signalName, then one step
)

const (
	signalName = "approval"
	day        = 24 * time.Hour
)

var comparedSteps = []string{"charge", "reserve", "invoice", "ship", "notify"}

type customer struct {
	ID string `json:"id"`
}

func handleWorkflows(w *oneeffect.Worker, url string) {
	type workflow = oneeffect.Workflow[json.RawMessage]
	idempotent, create := oneeffect.Idempotent(day), createCustomer[json.RawMessage, customer](url)

	steps := oneeffect.HandleSteps[json.RawMessage](w, fixedType)
	for _, name := range comparedSteps {
		oneeffect.AddStep(steps, name, idempotent, create)
	}
	oneeffect.HandleWorkflow(w, workflowType, func(wf *workflow) (last customer, err error) {
		for _, name := range comparedSteps {
			if last, err = oneeffect.RunStep(wf, name, idempotent, create); err != nil {
				break
			}
		}
		return last, err
	})
	oneeffect.HandleWorkflow(w, loopType, func(wf *oneeffect.Workflow[int]) (none struct{}, err error) {
		for i := 0; i < wf.Payload && err == nil; i++ {
			_, err = oneeffect.RunStep(wf, fmt.Sprint("reserve:", i), idempotent, createCustomer[int, struct{}](url))
		}
		return none, err
	})
	oneeffect.HandleWorkflow(w, sleepType, func(wf *workflow) (customer, error) {
		created, err := oneeffect.RunStep(wf, "create", idempotent, create)
		if err == nil {
			wf.Sleep("trial", day)
		}
		return created, err
	})
	oneeffect.HandleWorkflow(w, signalType, func(wf *workflow) (customer, error) {
		if _, err := oneeffect.WaitForSignal[bool](wf, signalName, day); err != nil {
			return customer{}, err
		}
		return oneeffect.RunStep(wf, "create", idempotent, create)
	})
}

func createCustomer[P, R any](url string) func(context.Context, oneeffect.Task[P]) (R, error) {
	body := json.RawMessage(payload)
	return func(ctx context.Context, t oneeffect.Task[P]) (R, error) {
		return oneeffect.PostJSON[R](ctx, t, url, body)
	}
}
