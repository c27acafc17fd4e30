package sim

import (
	"fmt"
	"slices"
)

// The checks of lists.
const (
	checkNone  = "NONE"  // with the effect none or partial, the ledger has only the reported steps
	checkSteps = "STEPS" // the ledger has every step of what is reported COMPLETED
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

// checkAllSteps checks a task of an execution that is COMPLETED.
func (s *simulation) checkAllSteps(execution, task string) {
	for _, step := range s.plan.typeOf(task).Steps {
		s.expect(checkSteps, len(s.vendor.missing(task, step)) == 0, "%s is COMPLETED, but the ledger lacks step %s of %s", execution, step.name, task)
	}
}

// stepOf returns the name that a task's claim has for the step of an effect.
func (p *plan) stepOf(task string, e ledgerEntry) string {
	switch t := p.typeOf(task); {
	case t.Form == workflows:
		return fmt.Sprint(e.step, ":", e.item)
	case e.item < len(t.Undo) && e.step == t.Undo[e.item].name:
		return undoPrefix + t.Steps[e.item].name
	}
	return e.step
}

// lagHides reports whether a step is in the claim, which a report may have read from a lagging replica.
func (s *simulation) lagHides(task, step string) bool {
	c := s.h.claim(s.claimID(task))
	return s.plan.claimsLag() && c != nil && c.doc.hasResult(step)
}
