package journal

import (
	"maps"
	"slices"

	"oneeffect/internal/handler"
	"oneeffect/internal/shape"
)

// Plan describes a handler's steps. It lets a worker detect that the handler has changed
// under a half-finished task, and tells an operator which steps remain.
type Plan struct {
	Steps []PlannedStep // nil in a claim of format version 1

	Idempotent    bool   // every step is idempotent
	NonIdempotent string // the name of the first non-idempotent step, if the steps have names

	Workflow bool // the handler is a workflow, and Steps is its pending step or empty
}

// PlannedStep identifies the request of one step.
type PlannedStep struct {
	Name   string `json:"name,omitzero"`   // empty for a handler without steps
	Digest string `json:"digest,omitzero"` // identifies the request; see handler.Step.Digest
	Lookup bool   `json:"lookup,omitzero"` // the step has a lookup; ignored when plans are compared

	// AtMostOnce marks a non-idempotent step. It is set only if the plan has more than one such step.
	AtMostOnce bool `json:"atMostOnce,omitzero"`

	// The following fields describe a workflow's step, so that an operator's resolve can write the step's Entry. Listed
	// and Last are set only for a step from a declared list. Without them, a resolve treats the step as one of a
	// workflow written in Go, for which its rules are stricter.

	Kind       Kind `json:"kind,omitzero"`       // KindStep, KindRead or KindUndo
	Undoes     int  `json:"of,omitzero"`         // for KindUndo: the position of the undone step's journal entry, from 1
	NeedsValue bool `json:"needsValue,omitzero"` // the workflow cannot continue without the result's value
	Listed     bool `json:"listed,omitzero"`     // the step is from a declared list of steps that runs as a workflow
	Last       bool `json:"last,omitzero"`       // the step's result is also the result of the task

	// Route and Expects are shown to operators. A worker of release 0.3.0 does not update them, but it drops both
	// fields when it writes the claim. So the stored values are never outdated.

	Route   handler.Route `json:"route,omitzero"`   // the downstream that the step calls, and how it sends the idempotency key
	Expects Example       `json:"expects,omitzero"` // an example of the value that later steps read
}

// Example shows the JSON that a handler expects in a step's result or a signal, such as {"approved":false}.
type Example = shape.Example

// PlanOf returns the Plan, the description of a handler's steps that a claim stores.
func PlanOf(steps []handler.Step) Plan {
	plan := Plan{Steps: make([]PlannedStep, len(steps)), Idempotent: true}
	several := handler.SeveralNonIdempotent(steps)
	for i, s := range steps {
		plan.Steps[i] = PlannedStep{Name: s.Name, Digest: s.Digest, Lookup: s.Lookup != nil, AtMostOnce: several && !s.Idempotent, Route: s.Route, Expects: s.Expects}
		if !s.Idempotent && plan.Idempotent {
			plan.Idempotent, plan.NonIdempotent = false, s.Name
		}
	}
	return plan
}

// NoStep returns the plan of a workflow without a pending step.
func NoStep() Plan { return Plan{Steps: []PlannedStep{}, Idempotent: true, Workflow: true} }

// NextStep returns the plan of a workflow whose pending step is s. If s is a compensation, undoes is the position
// in the journal, from 1, of the step that s undoes. Otherwise it is 0.
func NextStep(s handler.Step, undoes int) Plan {
	plan := PlanOf([]handler.Step{s})
	step := &plan.Steps[0]
	plan.Workflow, step.Undoes, step.NeedsValue, step.Listed, step.Last = true, undoes, s.NeedsValue, s.Listed, s.Last
	if undoes > 0 {
		step.Kind = KindUndo
	} else if s.ReadOnly {
		step.Kind = KindRead
	}
	return plan
}

// harmless reports whether a workflow has nothing pending that could have an effect.
func (p Plan) harmless() bool {
	return p.Workflow && (len(p.Steps) == 0 || p.Steps[0].Kind == KindRead)
}

func (p Plan) index(name string) int {
	return slices.IndexFunc(p.Steps, func(s PlannedStep) bool { return s.Name == name })
}

// firstUnfinished returns the first of steps that has no result. A step starts only after
// the previous result is stored, so no other step can have an unrecorded effect.
func (j *Journal) firstUnfinished(steps []PlannedStep) (PlannedStep, bool) {
	for _, step := range steps {
		if _, finished := j.Steps[step.Name]; !finished {
			return step, true
		}
	}
	return PlannedStep{}, false
}

// PendingStep returns the first step in j.Plan that has no result, and false if there is none.
func (j *Journal) PendingStep() (PlannedStep, bool) { return j.firstUnfinished(j.Plan.Steps) }

// AtMostOnce reports whether the pending step is known to be non-idempotent. The worker saves Pending.CallStarted
// before it calls such a step.
func (j *Journal) AtMostOnce() bool {
	if j.Plan.Idempotent || j.Plan.NonIdempotent == "" {
		return !j.Plan.Idempotent
	}
	step, ok := j.PendingStep()
	return ok && (step.AtMostOnce || step.Name == j.Plan.NonIdempotent)
}

// Repeatable reports whether the pending step is known to be idempotent.
func (j *Journal) Repeatable() bool {
	return j.Plan.Idempotent || j.Plan.Steps != nil && !j.Pending.CallStarted && !j.AtMostOnce()
}

// CanLookUp reports whether the pending step declares a lookup.
func (j *Journal) CanLookUp() bool {
	step, _ := j.PendingStep()
	return step.Lookup
}

// Adopt replaces the stored list of steps with p, the steps of the handler that now runs the task.
func (j *Journal) Adopt(p Plan) {
	if !j.InDoubt() {
		// No call has an unknown outcome, but InDoubt depends on the list of steps, and might return true with the new
		// list. So reset Unrecorded before replacing the list.
		j.Pending.Unrecorded = 0
	}
	if j.Plan = p; !p.Workflow {
		j.Workflow = nil
	}
}

// ChangedStep reports whether the current handler, whose steps are p, has changed too much to continue the task
// (claim/C11). It names a step that was or may have been applied, and that the handler no longer has in the same form.
// The name is empty for a handler without named steps, and for a workflow that has started but has had no effect.
func (j *Journal) ChangedStep(p Plan) (name string, changed bool) {
	switch {
	case j.Workflow != nil:
		return j.newestEffect(), !p.Workflow && j.begun() // a workflow's steps are checked later, as its function runs
	case p.Workflow:
		return j.newestEffect(), len(j.Steps) > 0 || j.InDoubt() || j.Pending.Accepted != nil
	}
	if len(j.Steps) > 0 { // avoids the allocation of sorting an empty map
		for _, finished := range slices.Sorted(maps.Keys(j.Steps)) {
			was, is := j.Plan.index(finished), p.index(finished)
			if is < 0 || was >= 0 && p.Steps[is].Digest != j.Plan.Steps[was].Digest && !j.Resolved(finished) {
				return finished, true
			}
		}
	}
	if n := len(j.Resolutions); j.Plan.Steps == nil && n > 0 {
		// The claim did not list its handler's steps, so the operator may have resolved a later step than the failed one.
		// Check that every step before the resolved one has finished.
		if skipped, ok := j.firstUnfinished(p.Steps[:p.index(j.Resolutions[n-1].Step)+1]); ok {
			return skipped.Name, true
		}
	}
	was, planned := j.PendingStep()
	if !planned || !j.InDoubt() && j.Pending.Accepted == nil {
		return "", false
	}
	next := *j
	next.Adopt(p)
	is, declared := next.PendingStep()
	return was.Name, !declared || is.Name != was.Name || is.Digest != was.Digest || next.AtMostOnce() != j.AtMostOnce()
}

// newestEffect returns the newest step that was or may have been applied, or "".
func (j *Journal) newestEffect() string {
	if pending, ok := j.PendingStep(); ok && (j.InDoubt() || j.Pending.Accepted != nil) {
		return pending.Name
	}
	for _, e := range slices.Backward(j.entries()) {
		if e.Applied() {
			return e.Name
		}
	}
	if len(j.Steps) == 0 {
		return ""
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(j.Steps)), func(a, b string) int { return j.Plan.index(a) - j.Plan.index(b) })
}

// KeyDropped reports whether a call may have been made with an idempotency key, and a handler with the steps p
// might repeat it without one. It applies only to a claim that does not list its handler's steps.
func (j *Journal) KeyDropped(p Plan) bool {
	return j.Plan.Steps == nil && j.InDoubt() && !p.Idempotent && (j.Plan.Idempotent || j.Plan.NonIdempotent != p.NonIdempotent || p.severalNonIdempotent())
}

func (p Plan) severalNonIdempotent() bool {
	return slices.ContainsFunc(p.Steps, func(s PlannedStep) bool { return s.AtMostOnce })
}
