package claim

// What is known about the effect of a task.
const (
	EffectNone    = "none"
	EffectPartial = "partial" // the steps in Claim.Steps were applied, and no other
	EffectUnknown = "unknown"
	EffectApplied = "applied"
)

// Effect returns what the claim proves about the task's effect (C13). It can still
// change while the status is InProgress.
func (c *Claim) Effect() string {
	switch {
	case c.Status == StatusCompleted:
		return EffectApplied
	case c.Failure != nil:
		return c.Failure.Outcome
	case c.Accepted != nil || c.inDoubt():
		return EffectUnknown
	case len(c.Steps) > 0:
		return EffectPartial
	}
	return EffectNone
}

// inDoubt reports whether the pending step may have been applied without a record.
// An accepted operation is such a record.
func (c *Claim) inDoubt() bool {
	switch {
	case c.Accepted != nil:
		return false
	case c.Failure != nil:
		return c.Failure.Outcome != EffectNone && c.Failure.Outcome != EffectPartial
	case c.CallStarted:
		return true
	}
	return !c.announces() && c.CleanFence != c.Fence
}

// announces reports whether the pending step is known to be non-idempotent, so that
// CallStarted is saved before its call.
func (c *Claim) announces() bool {
	if c.Keyed || c.KeylessStep == "" {
		return !c.Keyed
	}
	step, ok := c.Plan.pending(c.Steps)
	return ok && step.Name == c.KeylessStep
}

// earlierDoubt is inDoubt for the attempts before the current holder's.
func (c *Claim) earlierDoubt() bool { return c.CleanFence < c.Fence-1 }

// EffectIfNotApplied is the task's effect, given that the holder knows that its own
// call of the pending step, or the accepted operation, was not applied.
func (c *Claim) EffectIfNotApplied() string {
	switch {
	case c.earlierDoubt():
		return EffectUnknown
	case len(c.Steps) > 0:
		return EffectPartial
	}
	return EffectNone
}
