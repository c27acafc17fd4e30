package deadletter

import (
	"fmt"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

// No worker can verify the result with which an operator resolved a step. If a compensation has used such a
// result, the advice in this file therefore always names the step.

const (
	whyNothingLeft = "its compensations have finished, so nothing is left to replay"
	checkUndone    = "only a check in the downstream can show that the step is undone, and otherwise a new task would repeat its effect"
	failsIfWrong   = "if that is wrong, a replay fails again"
	notFinished    = "its remaining compensations have not run"
)

// CompensationOf returns the state of a failed workflow's compensations. c may be nil.
func CompensationOf(c *claim.Claim) (s wire.Compensation) {
	if !compensating(c) {
		return s
	}
	_, s.Remaining = c.PendingStep()
	s.Complete = c.Workflow.UndoFinished
	for i, e := range c.Workflow.Entries {
		s.Unverified = s.Unverified || c.CompensationUnverified(i)
		s.Blocked = s.Blocked || blockedBy(c, i)
		s.Complete = s.Complete && (!e.Applied() || e.IsTry() || c.Compensated(i))
	}
	s.Missing = !s.Complete && (c.Workflow.UndoFinished || c.FunctionFailed())
	return s
}

// blockedBy reports whether the workflow has failed while compensating the step at the given journal index, and an
// operator had resolved that step.
func blockedBy(c *claim.Claim, index int) bool {
	failed, pending := c.PendingStep()
	return pending && failed.Undoes == index+1 && c.Resolved(c.Workflow.Entries[index].Name) && !inDoubt(c)
}

// WhyResolvedSteps returns a warning if a failed workflow's compensations act on step results that an operator
// supplied with a resolve. Otherwise it returns "". c may be nil.
func WhyResolvedSteps(c *claim.Claim) string {
	if !compensating(c) {
		return ""
	}
	failed, pending := c.PendingStep()
	var advice, compensated []string
	for i, e := range c.Workflow.Entries {
		switch {
		case blockedBy(c, i):
			advice = append(advice, fmt.Sprintf("compensation %q acts on the result that an operator supplied for %s; %s", failed.Name, describeStep(c, e), failsIfWrong))
		case c.CompensationUnverified(i):
			compensated = append(compensated, describeStep(c, e))
		}
	}
	if compensated != nil {
		advice = append(advice, "the compensation of "+strings.Join(compensated, " and of ")+" acted on the value that an operator supplied: "+checkUndone)
		if pending {
			advice = append(advice, notFinished)
		}
	}
	return strings.Join(advice, "; ")
}

// withResolvedSteps appends the warning from WhyResolvedSteps, if there is one, to the given advice. The warning
// concerns the steps of a failed workflow that an operator has resolved.
func withResolvedSteps(why string, c *claim.Claim) string {
	if more := WhyResolvedSteps(c); more != "" {
		return why + "; " + more
	}
	return why
}

func compensating(c *claim.Claim) bool {
	return c != nil && c.Status == claim.StatusFailed && c.Workflow != nil && c.Workflow.Undoing != ""
}

// describeStep returns a step's name, with the details by which an operator can find its effect in the downstream.
func describeStep(c *claim.Claim, e journal.Entry) string {
	facts := "result reference " + e.Ref
	if sent := wire.Describe(wire.Sent(c.SentBy(c.ID, e))); sent != "" {
		facts += "; " + sent
	}
	return fmt.Sprintf("step %q (%s)", e.Name, facts)
}
