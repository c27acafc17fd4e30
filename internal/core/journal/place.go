package journal

import (
	"slices"

	"oneeffect/internal/core/handler"
)

// anyPlace is the PlannedStep.Place of a call that an operator allows to be repeated elsewhere.
const anyPlace = "any"

// elsewhere reports whether the step, as a handler now declares it, calls another place than s did. Without a Place, as
// after a write by release 0.8.0, it compares only the hosts.
func (s PlannedStep) elsewhere(place string, route handler.Route) bool {
	switch {
	case place == "", s.Place == anyPlace:
		return false
	case s.Place != "":
		return s.Place != place
	}
	return s.Route.Host() != "" && s.Route.Host() != route.Host()
}

// Moved reports whether the journal has another place for the pending step than its handler declares (worker/W30).
func (j *Journal) Moved(step handler.Step) bool {
	was, _ := j.PendingStep()
	return was.elsewhere(step.Place, step.Route)
}

// PlaceOutdated reports whether the journal would misstate where the pending step is called, if it were called now.
func (j *Journal) PlaceOutdated(step handler.Step) bool {
	was, _ := j.PendingStep()
	return was.Place == anyPlace || was.elsewhere(step.Place, step.Route)
}

// KeepingPlace returns p with the place that the journal has for the pending step, whose call is in doubt.
func (j *Journal) KeepingPlace(p Plan) Plan {
	was, _ := j.PendingStep()
	if i := p.index(was.Name); i >= 0 && was.elsewhere(p.Steps[i].Place, p.Steps[i].Route) {
		p.Steps = slices.Clone(p.Steps)
		p.Steps[i].Place, p.Steps[i].Route = was.Place, was.Route
	}
	return p
}

// AllowAnyPlace lets the next handler that runs the pending step state its place.
func (j *Journal) AllowAnyPlace() {
	if was, pending := j.PendingStep(); pending && was.Route.Host() != "" {
		j.Plan.Steps = slices.Clone(j.Plan.Steps)
		j.Plan.Steps[j.Plan.index(was.Name)].Place = anyPlace
	}
}
