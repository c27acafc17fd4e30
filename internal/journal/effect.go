package journal

// What is known about the effect of a task.
const (
	EffectNone    = "none"
	EffectPartial = "partial" // the finished steps were applied, and no other
	EffectUnknown = "unknown"
	EffectApplied = "applied" // the task is complete
)

// Effect returns what the journal proves about the effect of an incomplete task (claim/C13).
func (j *Journal) Effect() string {
	switch {
	case j.Failure != nil:
		return j.Failure.Outcome
	case j.Pending.Accepted != nil || j.InDoubt():
		return EffectUnknown
	}
	return j.finishedEffect()
}

// EffectIfNotApplied returns the task's effect, given that the running attempt's call of
// the pending step, or the accepted operation, was not applied.
func (j *Journal) EffectIfNotApplied() string {
	if j.earlierDoubt() {
		return EffectUnknown
	}
	return j.finishedEffect()
}

func (j *Journal) finishedEffect() string {
	if len(j.Steps) > 0 {
		return EffectPartial
	}
	return EffectNone
}

// InDoubt reports whether the pending step may have been applied without a record. An
// accepted operation is such a record.
func (j *Journal) InDoubt() bool {
	switch {
	case j.Pending.Accepted != nil:
		return false
	case j.Failure != nil:
		return j.Failure.Outcome != EffectNone && j.Failure.Outcome != EffectPartial
	case j.Pending.CallStarted:
		return true
	}
	return !j.AtMostOnce() && j.Pending.Unrecorded != 0
}

// earlierDoubt is InDoubt for the attempts before the running one.
func (j *Journal) earlierDoubt() bool { return j.Pending.Unrecorded > 1 }
