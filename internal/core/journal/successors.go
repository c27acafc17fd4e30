package journal

import "slices"

// A finished claim never reopens, so a replay cannot run a rejected child again. It starts a successor instead: a new
// child that takes the place of the rejected one in its step (claim/C38).

// RejectedChildren lists the children of a step that may get successors. Only the newest entry has it, and only until
// the workflow starts anything else.
type RejectedChildren struct {
	Indexes []int `json:"indexes"`         // their positions in the step, from 0
	Stored  bool  `json:"stored,omitzero"` // a downstream would repeat its rejection under the same key
	// FailedIn is the run in which the workflow function has returned an error after the step, or 0. Any later run
	// starts the successors.
	FailedIn int `json:"failedIn,omitzero"`
	// Resolved is set if an operator has done the work of a child or its descendant, in a step that had no other effect.
	Resolved bool `json:"resolved,omitzero"`
}

// Succession describes a step in which successors have replaced children.
type Succession struct {
	First   int   `json:"first"`   // the number of the step's first child, replaced or not
	Numbers []int `json:"numbers"` // the number of the present child at each position

	// These fields are set only while the step is pending.

	Replaced []int `json:"replaced,omitzero"` // the numbers of the children that the newest ones replace, in order
	NewKeys  bool  `json:"newKeys,omitzero"`  // those successors do not inherit idempotency keys
}

// InheritedKeys identifies the idempotency keys of another task.
type InheritedKeys struct {
	Task   string `json:"task"`            // the id from which the keys derive
	KeyRun int    `json:"keyRun,omitzero"` // that task's Journal.KeyRun
}

// KeysOf returns what the present idempotency keys of the given task derive from.
func (j *Journal) KeysOf(task string) InheritedKeys { return j.keysIn(task, j.KeyRun) }

// keysIn ignores inherited keys once the task has chosen new ones, which could otherwise repeat its predecessor's.
func (j *Journal) keysIn(task string, keyRun int) InheritedKeys {
	if keyRun == 0 && j.Inherited.Task != "" {
		return j.Inherited
	}
	return InheritedKeys{task, keyRun}
}

// Number returns the number of the step's present child with the given index.
func (c Children) Number(index int) int {
	if c.Succession != nil {
		return c.Succession.Numbers[index]
	}
	return c.First + index
}

// NewestChildren returns the children of the newest entry, if it has any.
func (j *Journal) NewestChildren() Children {
	if entries := j.entries(); len(entries) > 0 {
		return entries[len(entries)-1].Children
	}
	return Children{}
}

// ReplaysChildren reports whether the next run starts successors.
func (j *Journal) ReplaysChildren() bool {
	r := j.NewestChildren().Rejected
	return r != nil && r.FailedIn > 0
}

// FailAfterChildren is EndFailed for a workflow whose newest entry has RejectedChildren.
func (j *Journal) FailAfterChildren(run int) {
	r := *j.NewestChildren().Rejected
	r.FailedIn = run
	j.EndFailed()
	j.setRejected(&r)
}

// NoteResolvedChild records that a workflow has an effect after all, because an operator has resolved a rejected
// child of its newest step. It reports whether the journal has changed.
func (j *Journal) NoteResolvedChild() bool {
	step := j.NewestChildren()
	if step.Rejected == nil || !step.leftNothing() {
		return false
	}
	r := *step.Rejected
	r.Resolved = true
	j.setRejected(&r)
	if j.Failure != nil {
		j.Failure = new(*j.Failure)
		j.Failure.Outcome = EffectPartial
	}
	return true
}

// HasLaterInput reports whether the task's path may depend on more than its payload and the results of its calls: on a
// signal, on the time at which a wait has ended, on an earlier round, or on a result that an operator has supplied.
func (j *Journal) HasLaterInput() bool {
	waited := slices.ContainsFunc(j.entries(), func(e Entry) bool { return !e.IsStep() && e.Kind != KindPatch })
	return waited || j.SignalCount() > 0 || j.Rounds.Ended > 0 || len(j.Resolutions) > 0
}

// ForgetRejected removes the list of rejected children from the newest entry.
func (j *Journal) ForgetRejected() { j.setRejected(nil) }

func (j *Journal) setRejected(r *RejectedChildren) {
	if j.NewestChildren().Rejected != r {
		w := j.Edit()
		w.Entries = slices.Clone(w.Entries)
		w.Entries[len(w.Entries)-1].Children.Rejected = r
	}
}

// HasCancelledChildren reports whether a step of this round has got an error for a child.
func (j *Journal) HasCancelledChildren() bool {
	return slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Children.Cancelled() > 0 })
}
