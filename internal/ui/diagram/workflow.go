package diagram

import (
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// workflow returns the task's journal, or nil if the task is not a workflow. A workflow's attempt can complete or fail
// without making a call, so the diagram must not infer a call from such a result (diagram/G1).
func (s *story) workflow() *wire.Workflow {
	if s.t.Claim == nil {
		return nil
	}
	return s.t.Claim.Workflow
}

// kindOfStep returns the kind of a step, and the step that it undoes. w may be nil.
func kindOfStep(w *wire.Workflow, name string) (kind, undoes string) {
	if w == nil {
		return tasks.EntryStep, ""
	}
	isStep := func(kind string) bool {
		return kind == tasks.EntryStep || kind == tasks.EntryRead || kind == tasks.EntryCompensation
	}
	if i := slices.IndexFunc(w.Entries, func(e wire.WorkflowEntry) bool { return e.Name == name && isStep(e.Kind) }); i >= 0 {
		return w.Entries[i].Kind, w.Entries[i].Undoes
	}
	if p := w.Pending; p.Name == name && isStep(p.Kind) {
		return p.Kind, p.Undoes
	}
	return tasks.EntryStep, ""
}

// stepLabel names a step in a request's label. It is empty for a handler without steps.
func (s *story) stepLabel(name string) string {
	switch kind, undoes := kindOfStep(s.workflow(), name); kind {
	case tasks.EntryCompensation:
		return prefixed(" · compensation ", name) + ", undoes " + undoes
	case tasks.EntryRead:
		return prefixed(" · read-only step ", name)
	}
	return prefixed(" · step ", name)
}

// omittedCalls adds a remark if the attempt may have made more calls than the claim retains.
func (s *story) omittedCalls(m wire.Moment) {
	if s.workflow() != nil && len(m.Calls) >= claim.MaxWorkflowCalls {
		s.remark(downstream, time.Time{}, "earlier calls, if any, are not retained: the journal lists every step")
	}
}

// suspended draws an attempt that ended in a sleep or a wait for a signal.
func (s *story) suspended(w who, m wire.Moment, newest bool) {
	var until string
	if c := s.t.Claim; newest && c.Status == claim.StatusInProgress && !c.NotBefore.IsZero() {
		until = ", until " + c.NotBefore.UTC().Format(time.DateTime)
	}
	s.add(w, claims, Arrow{Label: plain("release "+s.id+" · "+m.Wait, maxLabel-len(until)-1) + until}) // shorten the label, but never the time
}

// effectOf returns a label suffix that shows a failed workflow's effect, such as "partial". It returns ""
// unless m is the attempt in which the workflow failed.
func (s *story) effectOf(m wire.Moment) string {
	if s.workflow() == nil || s.t.Claim.Fence != m.Fence || s.t.Claim.Reason == message.StepResolved {
		return ""
	}
	return prefixed(" · effect ", s.t.Claim.Outcome)
}
