package sim

import (
	"fmt"
	"slices"
)

// The checks of task types that are a fixed list of steps.
const (
	checkNone  = "NONE"  // if the reported effect is "none" or "partial", only the reported steps were applied
	checkSteps = "STEPS" // the downstream has applied every step of a task that is reported as COMPLETED
)

func init() {
	register(feature{name: "list-checks", checks: []string{checkNone, checkSteps}, observe: (*simulation).observeList})
}

func (s *simulation) observeList(r taskReport) {
	switch {
	case s.plan.Specs[r.id] == nil || s.plan.typeOf(r.id).Steps == nil:
	case r.status == "COMPLETED":
		s.checkAllSteps(r.id, r.id)
	case r.status != "RUNNING" && (r.effect == "none" || r.effect == "partial"):
		var hidden []string
		for _, e := range r.ledger {
			name := s.plan.stepOf(r.id, e)
			if !e.byHand && (r.effect == "none" || !slices.Contains(r.steps, name) && !s.lagHides(r.id, name)) {
				hidden = append(hidden, name)
			}
		}
		s.expect(checkNone, len(hidden) == 0, "%s is %s with the effect %s and steps %v, but the ledger also has %v", r.id, r.status, r.effect, r.steps, hidden)
	}
}

// checkAllSteps checks that the downstream has applied every step of a task whose execution is COMPLETED.
func (s *simulation) checkAllSteps(execution, task string) {
	for _, step := range s.plan.typeOf(task).Steps {
		s.expect(checkSteps, len(s.vendor.missing(task, step)) == 0, "%s is COMPLETED, but the ledger lacks step %s of %s", execution, step.name, task)
	}
}

// stepOf returns the name, as in the task's claim, of the step that caused the effect e.
func (p *plan) stepOf(task string, e ledgerEntry) string {
	switch t := p.typeOf(task); {
	case t.Form == workflows:
		return fmt.Sprint(e.step, ":", e.item)
	case e.item < len(t.Undo) && e.step == t.Undo[e.item].name:
		return undoPrefix + t.Steps[e.item].name
	}
	return e.step
}

// lagHides reports whether a stale read of the claim can explain why a task's reported state lacks a step. It can if
// replicas lag in this simulation, and the stored claim does have the step's result.
func (s *simulation) lagHides(task, step string) bool {
	c := s.h.claim(s.claimID(task))
	return s.plan.claimsLag() && c != nil && c.doc.hasResult(step)
}
