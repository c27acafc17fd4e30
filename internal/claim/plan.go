package claim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// Plan lists the steps of a handler in order. A handler without steps has one step
// with an empty name. A claim created by a version 1 worker has no plan.
type Plan []PlannedStep

// PlannedStep identifies the request of one step.
type PlannedStep struct {
	Name   string `json:"name,omitzero"`
	Digest string `json:"digest,omitzero"` // message.Step.Plan
	Lookup bool   `json:"lookup,omitzero"` // not part of the step's identity
}

// pending returns the first step without a result. A step starts only after the
// result of the previous one is stored, so no other step can have an unrecorded effect.
func (p Plan) pending(done Steps) (PlannedStep, bool) {
	for _, step := range p {
		if _, ok := done[step.Name]; !ok {
			return step, true
		}
	}
	return PlannedStep{}, false
}

// PlanOf returns the plan of a handler's steps.
func PlanOf(steps []message.Step) Plan {
	plan := make(Plan, len(steps))
	for i, s := range steps {
		plan[i] = PlannedStep{Name: s.Name, Digest: s.Plan, Lookup: s.Lookup}
	}
	return plan
}

func (p Plan) step(name string) (PlannedStep, bool) {
	for _, step := range p {
		if step.Name == name {
			return step, true
		}
	}
	return PlannedStep{}, false
}

// adopt returns the claim under the asking worker's handler.
func (c *Claim) adopt(ask *Request) Claim {
	next := *c
	if !c.inDoubt() {
		next.CleanFence = c.Fence // the new plan might not prove it
	}
	next.Plan, next.Keyed, next.KeylessStep = ask.Plan, ask.Keyed, ask.KeylessStep
	next.KeySeconds = int(max(ask.KeyWindow-ask.KeyMargin, 0) / time.Second)
	next.CallSeconds = max(c.CallSeconds, seconds(ask.Timeout))
	return next
}

// obstacle returns why the asking worker must not continue the task, or nil (C11).
func (c *Claim) obstacle(ask *Request) *Waiting {
	if ask.NoHandler {
		return &Waiting{Reason: WaitNoHandler, Description: fmt.Sprintf("the worker that received the task has no handler for type %q: deploy one", ask.TaskType)}
	}
	step, changed := c.changedStep(ask)
	if !changed {
		return nil
	}
	what := "the call"
	if step != "" {
		what = fmt.Sprintf("step %q", step)
	}
	advice := "run a worker with the previous handler"
	if ask.Origin != nil {
		advice += "; with sessions, or a subscription without a retry queue, also stop the other workers, which hold the message"
	}
	return &Waiting{Reason: WaitHandlerChanged, Description: "the handler changed after " + what + " may have been applied, so a call could repeat the effect: " + advice}
}

// HandlerWait limits how long a message of an existing queue waits for its previous
// handler. Such a wait appears in no list, so it lasts only as long as a deployment may.
const HandlerWait = time.Hour

// handlerChanged is the failure of a task that waits for its previous handler no longer.
func (c *Claim) handlerChanged(why *Waiting) Failure {
	return Failure{Reason: HandlerChanged, Description: why.Description, Outcome: c.Effect()}
}

// changedStep finds a step that was or may have been applied, and that the asking
// worker would not recognise.
func (c *Claim) changedStep(ask *Request) (name string, changed bool) {
	if len(c.Steps) > 0 {
		for _, done := range slices.Sorted(maps.Keys(c.Steps)) {
			was, planned := c.Plan.step(done)
			if is, declared := ask.Plan.step(done); !declared || planned && is.Digest != was.Digest && !c.Resolved(done) {
				return done, true
			}
		}
	}
	if n := len(c.Resolutions); c.Plan == nil && n > 0 {
		// Without a plan, the operator may have named a later step than the failed one.
		resolved := c.Resolutions[n-1].Step
		before := ask.Plan[:slices.IndexFunc(ask.Plan, func(s PlannedStep) bool { return s.Name == resolved })+1]
		if skipped, ok := before.pending(c.Steps); ok {
			return skipped.Name, true
		}
	}
	was, planned := c.Plan.pending(c.Steps)
	if !planned || !c.inDoubt() && c.Accepted == nil {
		return "", false
	}
	is, declared := ask.Plan.pending(c.Steps)
	next := c.adopt(ask)
	return was.Name, !declared || is.Name != was.Name || is.Digest != was.Digest || next.announces() != c.announces()
}

// keyDropped reports, for a claim without a plan, that a call may have been made with
// a key and that the asking worker might repeat it without one.
func (c *Claim) keyDropped(ask *Request) bool {
	return c.Plan == nil && c.inDoubt() && !ask.NoHandler && !ask.Keyed && (c.Keyed || c.KeylessStep != ask.KeylessStep)
}

// canLookUp reports whether the pending step declares a lookup.
func (c *Claim) canLookUp() bool {
	step, _ := c.Plan.pending(c.Steps)
	return step.Lookup
}
