package claim

import (
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The methods below change a claim only in memory. A workflow's worker queues such changes with Lease.Stage, and its
// next write of the claim stores them. The result of one step and the start of the next therefore share a write (C16).

// BeginStep makes a step of a workflow the pending one.
func (c *Claim) BeginStep(step journal.Plan, window journal.KeyWindow, timeout time.Duration, now time.Time) {
	c.Begin(step, now)
	c.declare(window, timeout)
}

// ContinueStep records that the workflow function has reached the pending step again. The step's declaration may
// have changed meanwhile: it may now have a lookup, or another key window.
func (c *Claim) ContinueStep(step journal.Plan, window journal.KeyWindow, timeout time.Duration) {
	c.CaughtUp()
	c.Plan = step
	c.declare(window, timeout)
}

// Record appends an entry to a workflow's journal. It also resets the count of attempts that MaxStarts limits.
// Otherwise a long workflow would fail from unrelated crashes, although it makes progress.
func (c *Claim) Record(e journal.Entry) {
	c.Append(e)
	c.Children = Children{Total: c.Children.Total}
	c.Starts = 1
}

// Suspend starts a wait of a workflow. The task's lifetime and the claim's retention then count from the end of
// the wait, so that the claim still exists when the wait's scheduled message arrives (C18).
func (c *Claim) Suspend(w journal.Timer, p Policy, now time.Time) {
	c.BeginWait(w)
	c.NotAfter = message.Latest(c.NotAfter, w.Until.Add(message.TaskLifetime))
	c.TTL = max(c.TTL, p.ttl()+seconds(w.Until.Sub(now)))
}

// HasWaited reports whether the task is a workflow that has started a wait or a later round. Only those two events set
// c.NotAfter.
func (c *Claim) HasWaited() bool { return !c.NotAfter.IsZero() }

// LastsUntil returns the time after which no worker runs the task. That is the given notAfter, from the task's
// execution or message, unless a workflow's wait has extended it. c may be nil.
func (c *Claim) LastsUntil(notAfter time.Time) time.Time {
	if c == nil {
		return notAfter
	}
	return message.Latest(notAfter, c.NotAfter)
}

// retain sets the claim's TTL to the policy's retention. It never shortens a TTL that a wait or signal has
// extended, or that of a child.
func (c *Claim) retain(p Policy) {
	if !c.HasWaited() && c.Signals == nil && c.Parent == nil {
		c.TTL = 0
	}
	c.TTL = max(c.TTL, p.ttl())
}

// continueWorkflow adjusts the request to acquire c, which is a workflow's claim. A workflow does not declare its
// steps in advance, so only running the workflow function shows whether the code matches the journal. The request
// is therefore treated as if its handler declared the step that the claim records.
func (a *acquisition) continueWorkflow(c *Claim) {
	due := c.Workflow.Carrier == a.req.Carrier || a.req.Run > c.Run || c.NeedsWakeUp() && a.req.Signals == c.SignalCount()
	a.overtakes = !due
	a.req.NotAfter = c.LastsUntil(a.req.NotAfter)
	// A request that brings an operator's repair keeps its own handler declaration, because the repaired workflow
	// starts with an empty journal.
	if a.req.Plan.Workflow && a.req.hasPayload(c.Fingerprint, c.Digits) && !a.req.bringsRepair(c) {
		a.req.Handler = Handler{Version: a.req.Version, Plan: c.Plan, KeyWindow: journal.KeyWindow{Length: time.Duration(c.KeySeconds) * time.Second}}
	}
}

// carry records that the message being handled is now the one that continues the workflow. The workflow's
// other messages may then be dropped.
func (a *acquisition) carry(c *Claim) {
	if c.Workflow != nil && a.req.Source.HasReconciler {
		w := c.Edit()
		w.Carrier, w.Overtook = a.req.Carrier, a.overtakes
	}
}

// Superseded reports whether a message can be dropped because another message continues the workflow (C18). An example
// is the timeout message of a wait that a signal has ended. No message is dropped while a worker holds the claim or the
// next attempt is due. The worker that acquired the claim last may have lost its message's lock, so this message may be
// the only one left to continue the workflow.
func (c *Claim) Superseded(originalID string, signals int, now time.Time) bool {
	w := c.Workflow
	// The parameter "signals" is what SignalCount returned when the message was sent. If c has fewer signals, it was
	// read from a lagging replica, and is too old to show that the message is superseded.
	if w == nil || w.Carrier == "" || w.Carrier == originalID || c.SignalCount() < signals {
		return false
	}
	return c.Status == StatusFailed && !w.Overtook || c.Released && now.Before(c.NotBefore)
}

// FunctionFailed reports whether the run has failed because the workflow function returned an error. It returns false
// if a step is still pending or has rejected children, because a replay could call that step again.
func (c *Claim) FunctionFailed() bool {
	_, pending := c.PendingStep()
	return c.Workflow != nil && c.Failure != nil && !pending && !c.ReplaysChildren() && (c.Failure.Reason == message.WorkflowFailed || c.Failure.Reason == message.DownstreamRejected)
}

// SuspendedUntil returns when the timer of a waiting workflow is due, or the zero time.
func (c *Claim) SuspendedUntil() time.Time {
	if w := c.WaitingFor(); w != nil && (w.Reason == WaitSleeping || w.Reason == WaitSignal) {
		return c.NotBefore
	}
	return time.Time{}
}
