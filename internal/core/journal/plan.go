package journal

import (
	"maps"
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
)

// Plan describes a handler's steps. It lets a worker detect that the handler has changed
// under a half-finished task, and tells an operator which steps remain.
type Plan struct {
	Steps []PlannedStep `json:"plan,omitzero"` // nil in a claim of format version 1

	NonIdempotent string `json:"keylessStep,omitzero"` // the name of the first non-idempotent step, if the steps have names
	Idempotent    bool   `json:"keyed"`                // every step may be repeated: it is idempotent or AtLeastOnce

	// Workflow is set if the handler is a workflow. The other fields then describe its pending step, and Steps is empty
	// without one. It is not stored: a claim that is read has it if it has a Journal.Workflow.
	Workflow bool `json:"-"`
}

// PlannedStep identifies the request of one step.
type PlannedStep struct {
	Name   string `json:"name,omitzero"`   // empty for a handler without steps
	Digest string `json:"digest,omitzero"` // a hash of the request's definition; see handler.Step.Digest
	Lookup bool   `json:"lookup,omitzero"` // the step has a lookup, or is a TryStep; ignored when plans are compared

	// Place is handler.Step.Place, or anyPlace. While a call is in doubt, Place and Route stay those of that call.
	// Release 0.8.0 drops it.
	Place string `json:"place,omitzero"`

	// AtMostOnce marks a non-idempotent step if the plan has several. If it has only one, Plan.NonIdempotent names it.
	AtMostOnce bool `json:"atMostOnce,omitzero"`
	// AtLeastOnce marks a step that is repeated without a key.
	AtLeastOnce bool `json:"atLeastOnce,omitzero"`

	// The following fields describe a workflow's step. When an operator resolves the step, they are used to write its
	// Entry. Listed and Last apply only to a fixed list of steps that runs as a workflow. If they are unset, the
	// stricter rules for resolving a step of a Go workflow apply.

	Kind       Kind `json:"kind,omitzero"`       // KindStep, KindRead or KindUndo
	Undoes     int  `json:"of,omitzero"`         // for KindUndo: the position of the undone step's journal entry, from 1
	NeedsValue bool `json:"needsValue,omitzero"` // the workflow cannot continue without the result's value
	Listed     bool `json:"listed,omitzero"`     // the step belongs to a fixed list of steps
	Last       bool `json:"last,omitzero"`       // the step's result is also the result of the task

	// Route and Expects are shown to operators. They are missing in a claim that release 0.3.0 wrote last.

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
		plan.Steps[i] = PlannedStep{Name: s.Name, Digest: s.Digest, Lookup: s.Lookup != nil || s.Try, AtMostOnce: several && !s.Idempotent, Route: s.Route, Expects: s.Expects}
		plan.Steps[i].AtLeastOnce, plan.Steps[i].Place = s.AtLeastOnce, s.Place
		if !s.Idempotent && plan.Idempotent {
			plan.Idempotent, plan.NonIdempotent = false, s.Name
		}
	}
	return plan
}

// NoStep returns the plan of a workflow without a pending step.
func NoStep() Plan { return Plan{Steps: []PlannedStep{}, Idempotent: true, Workflow: true} }

// NextStep returns the plan of a workflow whose pending step is s. The argument "undoes" is 0 unless s is a
// compensation. Then it is the journal position, from 1, of the step to undo.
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

// AtLeastOnce reports whether the pending step may be repeated without a key, and so at any time.
func (j *Journal) AtLeastOnce() bool {
	step, _ := j.PendingStep()
	return step.AtLeastOnce
}

// Repeatable reports whether the pending step is known to be idempotent or AtLeastOnce.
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
	if j.InDoubt() {
		p = j.KeepingPlace(p)
	} else {
		// No call has an unknown outcome, but Unrecorded may still be set: InDoubt ignores it for a non-idempotent
		// step, for example. Reset it, or InDoubt could become true merely because p declares that step idempotent.
		j.Pending.Unrecorded = 0
	}
	if j.Plan = p; !p.Workflow {
		j.Workflow = nil
	}
}

// ChangedStep reports whether the current handler, whose steps are p, has changed too much to continue the task
// (claim/C11). That is so if it has removed or altered a step that may already have been applied. ChangedStep also
// returns that step's name. The name is empty for a handler without named steps, and for a workflow that has started
// but has had no effect.
func (j *Journal) ChangedStep(p Plan) (name string, changed bool) {
	switch {
	case j.Workflow != nil:
		// Check only that the handler is still a workflow. Its steps are compared later, as its function runs.
		return j.newestEffect(), !p.Workflow && j.begun()
	case p.Workflow:
		return j.newestEffect(), len(j.Steps) > 0 || j.InDoubt() || j.Pending.Accepted != nil
	}
	if len(j.Steps) > 0 { // only an optimisation: sorting the keys allocates even if the map is empty
		for _, finished := range slices.Sorted(maps.Keys(j.Steps)) {
			was, is := j.Plan.index(finished), p.index(finished)
			if is < 0 || was >= 0 && p.Steps[is].Digest != j.Plan.Steps[was].Digest && !j.Resolved(finished) {
				return finished, true
			}
		}
	}
	if n := len(j.Resolutions); j.Plan.Steps == nil && n > 0 {
		// The claim does not list its handler's steps, so nothing stopped the operator from resolving a step that the
		// task had not reached. Check that every step before the resolved one has finished.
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
	return was.Name, !declared || is.Name != was.Name || is.Digest != was.Digest || next.AtMostOnce() != j.AtMostOnce() || is.AtLeastOnce != was.AtLeastOnce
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

// KeyDropped reports whether the handler with the steps p might repeat a call without the idempotency key that an
// earlier attempt may have sent. It is always false if the claim lists its handler's steps.
func (j *Journal) KeyDropped(p Plan) bool {
	if j.Plan.Steps == nil && slices.ContainsFunc(p.Steps, func(s PlannedStep) bool { return s.AtLeastOnce }) {
		return j.InDoubt()
	}
	return j.Plan.Steps == nil && j.InDoubt() && !p.Idempotent && (j.Plan.Idempotent || j.Plan.NonIdempotent != p.NonIdempotent || p.severalNonIdempotent())
}

func (p Plan) severalNonIdempotent() bool {
	return slices.ContainsFunc(p.Steps, func(s PlannedStep) bool { return s.AtMostOnce })
}
