package yamlhandler

import (
	"context"
	"errors"
	"maps"
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// isWorkflow reports whether the handler must run as a workflow, because a step has a "when", "compensate" or
// "readOnly" field.
func (d Declared) isWorkflow() bool {
	return slices.ContainsFunc(d.Requests, func(r Request) bool { return r.when != nil || r.Compensates != "" || r.ReadOnly })
}

// workflow returns a workflow function that runs each step whose condition is true, and then registers the step's
// compensation. The task's result is that of the last step that ran. steps[i] sends d.Requests[i].
func (d Declared) workflow(steps []handler.Step) handler.Workflow {
	return func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
		var last message.StepResult
		read := func(r message.StepResult) error { last = r; return nil }
		c.Results = map[string]message.StepResult{}
		for i := range d.Requests {
			r := &d.Requests[i]
			if r.Compensates != "" {
				if _, applied := c.Results[r.Compensates]; applied {
					ask(handler.Request{Kind: handler.AskCompensate, Step: withResults(steps[i], c.Results)})
				}
				continue
			}
			if lacking, lacks := r.lackingInput(c, r.when); lacks && r.when != nil {
				ask(handler.Request{Kind: handler.AskStop, Reason: message.WorkflowStopped, Report: lacking})
			}
			runs, err := r.selected(context.Background(), c)
			if err != nil {
				o := unbuilt(handler.Outcome{Report: handler.Report{Description: "cannot evaluate the condition of step " + r.Step}}, err)
				reason := message.InvalidPayload
				if errors.Is(err, jq.ErrInternal) {
					reason = message.WorkflowStopped
				}
				ask(handler.Request{Kind: handler.AskStop, Reason: reason, Report: o.Report})
			}
			if !runs {
				continue
			}
			if reply := ask(handler.Request{Kind: handler.AskStep, Step: withResults(steps[i], c.Results), Read: read}); reply.Rejection != nil {
				return handler.Outcome{}, reply.Rejection
			}
			c.Results[r.Step] = last
		}
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: last.Ref, Value: last.Value}}, nil
	}
}

// withResults returns a copy of s whose jq expressions see a snapshot of the given step results, even if more
// steps finish before s runs.
func withResults(s handler.Step, results map[string]message.StepResult) handler.Step {
	results = maps.Clone(results)
	for _, f := range []*handler.Func{&s.Call, &s.Poll, &s.Lookup} {
		if send := *f; send != nil {
			*f = func(ctx context.Context, c handler.Call) handler.Outcome {
				c.Results = results
				return send(ctx, c)
			}
		}
	}
	return s
}

// describe sets the fields of step that depend on its position i in d.Requests, such as the names of the later steps.
func (d Declared) describe(step *handler.Step, i int) {
	r, later := &d.Requests[i], slices.DeleteFunc(slices.Clone(d.Requests[i+1:]), func(r Request) bool { return r.Compensates != "" })
	if step.Listed, step.Compensates = true, r.Compensates != ""; step.Compensates {
		return
	}
	step.Last = len(later) == 0
	for _, l := range later {
		step.Later = append(step.Later, l.Step)
	}
	// NeedsValue stops the task if this step's value cannot be stored. Set it if a later step's "when" reads the value,
	// because that condition would otherwise see null.
	step.NeedsValue = slices.ContainsFunc(later, func(l Request) bool { return l.when != nil && l.when.Reads("steps", r.Step, "value") })
	if r.when != nil && !r.when.MayRead("steps") {
		step.Skips = func(c handler.Call) bool {
			runs, err := r.selected(context.Background(), c)
			return !runs && err == nil
		}
	}
}
