package claim

import (
	"slices"

	"oneeffect/internal/core/journal"
)

// DeployPrevious is how to end the wait of a task whose handler has changed.
const DeployPrevious = "deploy the previous handler beside the new one, with Previous() or previous: true"

// Candidates returns the handlers that may continue the task, the preferred one first (C55). It omits those whose
// steps do not fit the claim, but a workflow's function may still turn out not to match the journal.
func (c *Claim) Candidates(current Handler, previous []Handler) (fitting []Handler) {
	try := func(h Handler) {
		_, changed := c.ChangedStep(h.Plan)
		sameKind := h.Plan.Workflow == (c.Workflow != nil)
		if !changed && (sameKind || h.Version == current.Version) && !slices.ContainsFunc(fitting, h.sameVersion) {
			fitting = append(fitting, h)
		}
	}
	all := append([]Handler{current}, previous...)
	if c.beforeFirstStep() {
		try(current)
	}
	if c.HandlerVersion == "" {
		for _, h := range previous {
			try(h)
		}
	}
	try(all[max(slices.IndexFunc(all, Handler{Version: c.HandlerVersion}.sameVersion), 0)])
	// The stored version may be outdated, because release 0.8.0 does not update it, or because a step was appended. A Go
	// workflow is no fallback: its journal may match although its steps call another downstream.
	for _, h := range all {
		if h.Listed {
			try(h)
		}
	}
	return fitting
}

func (h Handler) sameVersion(other Handler) bool { return h.Version == other.Version }

// beforeFirstStep reports whether no handler has begun the task, or the present round of its workflow.
func (c *Claim) beforeFirstStep() bool {
	if w := c.Workflow; w != nil {
		return len(w.Entries) == 0 && w.Wait == nil && len(c.Plan.Steps) == 0
	}
	return c.Plan.Steps == nil && c.Effect() == journal.EffectNone
}

// NeedsPrevious reports whether the task may need another handler than the one with the current version. A failed task
// without an effect does not, because any handler can run it again.
func (c *Claim) NeedsPrevious(current string) bool {
	open := c.Status == StatusInProgress || c.Status == StatusFailed && c.Effect() != journal.EffectNone && c.Effect() != journal.EffectCompensated
	w := c.WaitingFor()
	return open && c.HandlerVersion != current && !c.beforeFirstStep() || w != nil && w.Reason == WaitHandlerChanged
}

// chooseHandler makes the request one of the handler that continues c, which may be nil. A repair starts over, and so
// gets the current handler.
func (a *acquisition) chooseHandler(c *Claim) {
	if c == nil || len(a.req.Previous) == 0 || !a.req.hasPayload(c.Fingerprint, c.Digits) || a.req.bringsRepair(c) {
		return
	}
	if fitting := c.Candidates(a.req.Handler, a.req.Previous); len(fitting) > 0 {
		a.req.Handler = fitting[0]
	}
}
