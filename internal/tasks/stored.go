package tasks

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/deadletter"
)

// This file describes the claim of a task of an existing queue. Its methods require Task.Stored.

// ReportedEffect returns the effect to show for a task of an existing queue. It returns "" for a claim that only holds
// signals or a cancel: the task may have run long ago, under a claim that has expired.
func ReportedEffect(c *claim.Claim) string {
	if c.AwaitsMessage() || c.CancelledEarly() {
		return ""
	}
	return c.Effect()
}

// ReportedFailure returns the failure of a failed or cancelled task, or nil.
func (t Task) ReportedFailure() *journal.Failure {
	c := &t.Stored.Claim
	if c.Status == claim.StatusInProgress || c.Status == claim.StatusCompleted || c.Failure == nil || c.Failure.Reason == claim.ReasonCancelled {
		return nil
	}
	return c.Failure
}

// AppliedSteps returns the steps that were applied and not undone, in order. For a workflow, it covers the current round.
func (t Task) AppliedSteps() (steps []string) {
	c := &t.Stored.Claim
	if c.Workflow == nil {
		for _, s := range c.Plan.Steps {
			if _, finished := c.Steps[s.Name]; s.Name != "" && (finished || c.Status == claim.StatusCompleted) {
				steps = append(steps, s.Name)
			}
		}
		return steps
	}
	for i, e := range c.Workflow.Entries {
		if e.Applied() && !c.Undone(i) {
			steps = append(steps, e.Name)
		}
	}
	return steps
}

// StoredWarnings returns the stored warning, one about a successor, one for each failed TryStep and, once the task has finished or failed, those of UnreadSignals.
func (t Task) StoredWarnings() (warnings []string) {
	c := &t.Stored.Claim
	if c.Warning != "" {
		warnings = append(warnings, c.Warning)
	}
	if c.Successor != "" {
		warnings = append(warnings, "a replay of its parent has given this rejected child the successor "+c.Successor+", which may have had the effect: check that task")
	} else if c.MayHaveSuccessor() {
		warnings = append(warnings, "this rejected child may have a successor, now or after a replay of its parent "+c.Parent.ID+": resolve or cancel the child before you do its work in another way")
	}
	for _, e := range cmp.Or(c.Workflow, &journal.Workflow{}).Entries {
		if try := e.Try(); try.Failed() {
			warnings = append(warnings, fmt.Sprintf("TryStep %q failed with the effect %s: %s", e.Name, try.Effect, try.Error))
		}
	}
	if c.Status != claim.StatusInProgress {
		warnings = append(warnings, deadletter.UnreadSignals(c, c.Status == claim.StatusFailed)...)
	}
	return slices.Compact(warnings)
}

// waitsUntil returns when the task's wait for its exclusive key times out, or else Claim.NotBefore.
func waitsUntil(c *claim.Claim) time.Time {
	if c.Excluded() {
		return c.Exclusion.Wait.Until
	}
	return c.NotBefore
}

// progressOf returns the task's progress, or nil if it has none.
func progressOf(c *claim.Claim) []byte {
	if c.Progress == "" {
		return nil
	}
	return []byte(c.Progress)
}

// StoredWait returns the wait that the claim records, or a queued run, or nil. Unlike Task.Waiting, it does not depend on
// the time.
func (t Task) StoredWait() *wire.Cause {
	c := &t.Stored.Claim
	w, until := c.WaitingFor(), waitsUntil(c)
	if w == nil {
		w, until = c.QueuedRun(), time.Time{}
	}
	switch {
	case w == nil:
		return nil
	case (w.Reason == WaitExclusive || w.Reason == WaitQueued) && t.Family.Holder != nil: // the holder that the claim names may have passed its key on
		h := t.Family.Holder
		return &wire.Cause{Reason: w.Reason, Description: journal.ExclusionWait{Holder: h.Claim, InLine: h.InLine || c.Exclusion.Wait.InLine}.Describe(), Until: until}
	}
	return &wire.Cause{Reason: w.Reason, Description: w.Description, Until: until}
}

// ParentClaim returns the id of the task that has started this child, or "".
func (t Task) ParentClaim() string { return cmp.Or(t.Stored.Claim.Parent, &claim.Parent{}).ID }

// Consumer returns the consumer whose task this is.
func (t Task) Consumer() string { return cmp.Or(t.Stored.Claim.Origin, &claim.Origin{}).Consumer }

// StoredValue returns the value of a completed task, or nil.
func (t Task) StoredValue() jsontext.Value {
	return cmp.Or(t.Stored.Claim.Result, &claim.Result{}).Value
}

// WasStarted reports whether a start has created the claim. Its message, like a child's, has the claim's id.
func WasStarted(c *claim.Claim) bool {
	return c != nil && c.Parent == nil && c.Origin != nil && c.Origin.MessageID == c.ID
}

// LabelDoneElsewhere describes a task that an operator has marked as done by another consumer.
const LabelDoneElsewhere = claim.LabelDoneElsewhere

// OverdueAfter is how long after it was due a task's message counts as lost.
const OverdueAfter = claim.OverdueAfter

// StoredSignals returns the names of the signals that end the wait which the claim records.
func (t Task) StoredSignals() []string {
	if c := &t.Stored.Claim; c.WaitingFor() != nil && c.Workflow != nil {
		return c.Workflow.Wait.Names()
	}
	return nil
}

// MaxValue limits the result that a claim stores, in bytes.
const MaxValue = claim.MaxValue

// NewLabelling returns the labels that a claim would store, and a warning about the others.
var NewLabelling = claim.NewLabelling
