package journal

import (
	"slices"
	"time"
)

// ExclusionWait is a run's wait for an exclusive key. Its times come from the Service Bus clock.
type ExclusionWait struct {
	Holder string    `json:"holder"` // the id of the claim that had the key at the time At
	At     time.Time `json:"at"`     // when this record was last written
	Run    int       `json:"run"`    // the run that waits
	Since  time.Time `json:"since"`  // when that run, or its last replay, first found the key held
	Until  time.Time `json:"until"`  // when the run fails, unless the key changes hands or its type is paused

	InLine bool `json:"inLine,omitzero"` // the task is ordered, so Holder may be an earlier task that has not taken the key yet
}

// Describe returns what the task waits for.
func (w ExclusionWait) Describe() string {
	if w.InLine {
		return "it is behind task " + w.Holder + " in the line of its exclusive key"
	}
	return "task " + w.Holder + " has its exclusive key"
}

// ForgetAttempts records that no attempt has called the pending step, because none has had the task's exclusive key
// (exclusive/X6). A call that is known to have started stays recorded.
func (j *Journal) ForgetAttempts() {
	if !j.Pending.CallStarted && !j.Pending.IfNotFound {
		j.Pending.Unrecorded = 0
	}
}

// HasRead reports whether the journal has the result of a read-only step, or the payload of a Continue, which may carry one.
func (j *Journal) HasRead() bool {
	return j.Rounds.Payload != "" || slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Kind == KindRead })
}

// HasFinishedStep reports whether any step of the present round has a result, even a read or a rejection.
func (j *Journal) HasFinishedStep() bool {
	return len(j.Steps) > 0 || slices.ContainsFunc(j.entries(), Entry.IsStep)
}
