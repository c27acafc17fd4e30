package journal

import (
	"slices"
	"time"

	"oneeffect/internal/message"
)

// These operations serve an operator's resolve, for both stored forms: Steps and Workflow.

// FailedStep returns the step that a resolve applies to: the pending one, or else one whose value
// is unusable. Its name is empty for a handler without steps, and for a workflow that has failed
// between steps. It is not known if the plan does not identify it.
func (j *Journal) FailedStep() (step PlannedStep, known bool) {
	if step, pending := j.PendingStep(); pending || j.Workflow == nil || !j.Workflow.LacksValue() {
		return step, j.Plan.Steps != nil || j.Workflow != nil
	}
	return PlannedStep{Name: j.Workflow.Entries[len(j.Workflow.Entries)-1].Name, NeedsValue: true}, true
}

// AtLastStep reports whether the result of the pending step is the task's. A Go workflow never knows that.
func (j *Journal) AtLastStep() bool {
	step, pending := j.PendingStep()
	if j.Workflow != nil {
		return step.Last
	}
	return pending && !slices.ContainsFunc(j.Plan.Steps, func(s PlannedStep) bool {
		_, finished := j.Steps[s.Name]
		return !finished && s.Name != step.Name
	})
}

// Supply stores an operator's result for the pending step, or replaces that of a finished one.
func (j *Journal) Supply(step string, r message.StepResult, now time.Time) {
	if j.Workflow == nil {
		j.Finish(step, r)
		return
	}
	e := Entry{Name: step, At: now.Unix(), Ref: r.Ref, Value: string(r.Value)}
	if i := j.entryOf(step); i >= 0 {
		w := j.Edit()
		e.Kind, e.Undoes, w.Entries = w.Entries[i].Kind, w.Entries[i].Undoes, slices.Clone(w.Entries)
		w.Entries[i] = e
		return
	}
	pending, _ := j.PendingStep()
	e.Kind, e.Undoes = pending.Kind, pending.Undoes
	j.Append(e)
}

// Correctable reports whether an operator may replace the value of a resolved step. No call that was
// built from it may be in doubt. A Go workflow may also have chosen its path from the value, so it
// must have recorded nothing since.
func (j *Journal) Correctable(step string) bool {
	w := j.Workflow
	switch pending, _ := j.PendingStep(); {
	case j.Effect() == EffectUnknown, w != nil && w.UndoFinished:
		return false
	case w == nil, pending.Listed, slices.ContainsFunc(w.Entries, func(e Entry) bool { return e.Digest != "" }):
		return true
	}
	return w.Wait == nil && w.Undoing == "" && j.entryOf(step) == len(w.Entries)-1
}

// entryOf returns the index of a workflow's entry for a step, or -1.
func (j *Journal) entryOf(step string) int {
	return slices.IndexFunc(j.entries(), func(e Entry) bool { return e.IsStep() && e.Name == step })
}
