package claim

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
