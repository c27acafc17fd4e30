package worker

import (
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// declared returns what the claim protocol must know about h.
func (w *Worker) declared(h *handler.Handler) claim.Handler {
	if h.Workflow != nil {
		return claim.Handler{Version: h.Version, Listed: len(h.Steps) > 0, Plan: journal.NoStep()}
	}
	return claim.Handler{Version: h.Version, Listed: true, Plan: journal.PlanOf(h.Steps), KeyWindow: w.keyWindowOf(h), Timeout: h.Timeout()}
}

func (w *Worker) declaredPrevious(current *handler.Handler) (previous []claim.Handler) {
	for _, h := range current.Previous {
		previous = append(previous, w.declared(h))
	}
	return previous
}

// candidates returns the handlers that may run the claim that the attempt holds, the preferred one first (claim/C55).
// They are workflows if the claim is a workflow's, and there is at least one.
func (a *attempt) candidates() (fitting []*handler.Handler) {
	if current := a.Handlers[a.task.Type]; len(current.Previous) > 0 {
		held, all := a.lease.Claim(), current.Versions()
		for _, d := range held.Candidates(a.declared(current), a.declaredPrevious(current)) {
			if d.Plan.Workflow == (held.Workflow != nil) {
				fitting = append(fitting, all[slices.IndexFunc(all, func(h *handler.Handler) bool { return h.Version == d.Version })])
			}
		}
	}
	if len(fitting) == 0 {
		return []*handler.Handler{a.handler}
	}
	return fitting
}

// use makes h the attempt's handler.
func (a *attempt) use(h *handler.Handler) {
	if h == a.handler {
		return
	}
	if a.flow != nil {
		a.flow.leave()
	}
	if a.handler, a.keyWindow, a.flow = h, a.keyWindowOf(h), nil; h.Workflow != nil {
		a.flow = a.startWorkflow()
	}
}

// keepVersion records that the task is this handler's, whose function has matched the journal and now adds to it.
func (f *flow) keepVersion() {
	if version := f.handler.Version; f.lease.Claim().HandlerVersion != version {
		f.lease.Stage(func(c *claim.Claim) { c.HandlerVersion = version })
	}
}
