package claim

import (
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

// Sent lists, for each step, the newest call that was or may have been made with the step's current idempotency key. It
// omits calls that the claim does not record, such as those of a 0.3.0 worker (C25).
func (c *Claim) Sent() (all []wire.StepSent) {
	add := func(step string, sent handler.Sent, unconfirmed bool) {
		if sent != (handler.Sent{}) {
			all = append(all, wire.StepSent{Step: step, Sent: wire.Sent(sent), Unconfirmed: unconfirmed})
		}
	}
	if c.Workflow != nil {
		for _, e := range c.Workflow.Entries {
			add(e.Name, c.SentBy(c.ID, e), false)
		}
	}
	for _, step := range c.Plan.Steps {
		if _, finished := c.Steps[step.Name]; finished {
			add(step.Name, c.sentByFinished(step), false)
		}
	}
	add(c.PendingSent())
	return all
}

// PendingSent returns the newest call of the pending step under its current idempotency key, if such a call may
// have been made. unconfirmed reports that only the step's declaration describes that call.
func (c *Claim) PendingSent() (name string, sent handler.Sent, unconfirmed bool) {
	step, pending := c.PendingStep()
	if !pending {
		return "", sent, false
	}
	recorded, declared := c.newestCall(step.Name, c.KeyRun), step.Route.With(c.Key(c.ID, step.Name))
	// The call in the history may not be the newest. An operator may have asserted that it was not applied, and a
	// changed handler may then have called with another key. The step's declaration describes that newer call.
	outdated := recorded == (handler.Sent{}) || declared.KeyIn != "" && declared.Key != recorded.Key
	if outdated && (c.InDoubt() || c.Pending.Accepted != nil) {
		return step.Name, declared, c.Pending.Accepted == nil
	}
	return step.Name, recorded, false
}

// sentByFinished returns what was sent for a finished step of a handler that is not a workflow.
func (c *Claim) sentByFinished(step journal.PlannedStep) handler.Sent {
	keyRun, known := c.keyRunOf(step.Name)
	if !known {
		return handler.Sent{}
	}
	recorded := c.newestCall(step.Name, keyRun)
	if unrecorded := step.Lookup || len(c.Attempts) == MaxAttempts; recorded == (handler.Sent{}) && unrecorded && keyRun == c.KeyRun && !c.Resolved(step.Name) {
		// The history lacks the call, so rebuild its record from the step's declaration. That is accurate, because a
		// handler cannot change a step that was applied (claim/C11).
		return step.Route.With(c.Key(c.ID, step.Name))
	}
	return recorded
}

// keyRunOf returns the value that Claim.KeyRun had when a step finished: the run in which a replay or repair had chosen
// new idempotency keys, or 0. That value is part of the step's key.
func (c *Claim) keyRunOf(step string) (keyRun int, known bool) {
	for _, a := range slices.Backward(c.Attempts) {
		if slices.ContainsFunc(a.Calls, func(r CallRecord) bool { return r.Step == step && r.Effect == handler.Applied.String() }) {
			return a.KeyRun, true
		}
	}
	first := slices.IndexFunc(c.Resolutions, func(r journal.Resolution) bool { return r.Step == step })
	return c.KeyRun, c.KeyRun == 0 || first >= 0 && c.Resolutions[first].Run >= c.KeyRun
}

func (c *Claim) newestCall(step string, keyRun int) handler.Sent {
	for _, a := range slices.Backward(c.Attempts) {
		for _, call := range slices.Backward(a.Calls) {
			if a.KeyRun == keyRun && call.Step == step && call.Sent != (handler.Sent{}) {
				return call.Sent
			}
		}
	}
	return handler.Sent{}
}
