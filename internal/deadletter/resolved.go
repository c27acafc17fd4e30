package deadletter

import (
	"fmt"
	"strings"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/wire"
)

// No worker can verify the result with which an operator resolved a step. The advice therefore names every
// such step that a compensation has acted on, whatever its value.

const (
	whyNothingLeft = "its compensations have finished, so nothing is left to replay"
	checkUndone    = "check in the downstream that the step is undone, before you discard this task or submit a new one with another key"
	undoByHand     = "if that is wrong, a replay fails again: undo the step in the downstream yourself, then resolve the compensation"
	notFinished    = "its remaining compensations must run too, and a discard abandons them"
)

// AsksToCheckUndone reports whether advice asks to check that a compensation has undone a resolved step.
func AsksToCheckUndone(why string) bool { return strings.Contains(why, checkUndone) }

// AsksToUndoByHand reports whether advice is for the failed compensation of a resolved step.
func AsksToUndoByHand(why string) bool { return strings.Contains(why, undoByHand) }

// HasCompensationsLeft reports whether advice on a resolved step is for a workflow whose compensations have not finished.
func HasCompensationsLeft(why string) bool {
	return AsksToUndoByHand(why) || strings.Contains(why, notFinished)
}

// WarnsOfDiscard reports whether advice must be shown with a discard, however that selects the task.
func WarnsOfDiscard(why string) bool { return AsksToCheckUndone(why) || AsksToUndoByHand(why) }

// LeavesOnlyACheck reports whether advice is for a workflow that has no compensation left to run or to add,
// and compensated a resolved step.
func LeavesOnlyACheck(why string) bool { return strings.HasPrefix(why, whyNothingLeft) }

// onlyCheckLeft reports whether a failed workflow has compensated every applied step, and an operator
// had resolved one of them. c may be nil.
func onlyCheckLeft(c *claim.Claim) bool {
	if !compensating(c) || !c.Workflow.UndoFinished {
		return false
	}
	onTrust := false
	for i, e := range c.Workflow.Entries {
		if e.Applied() && !c.Compensated(i) {
			return false
		}
		onTrust = onTrust || c.CompensatedOnTrust(i)
	}
	return onTrust
}

// WhyResolvedSteps returns the advice on the resolved steps of a failed workflow, or "". c may be nil.
func WhyResolvedSteps(c *claim.Claim) string {
	if !compensating(c) {
		return ""
	}
	failed, pending := c.PendingStep()
	var advice, compensated []string
	for i, e := range c.Workflow.Entries {
		switch {
		case pending && failed.Undoes == i+1 && c.Resolved(e.Name) && !inDoubt(c):
			advice = append(advice, fmt.Sprintf("compensation %q acts on the result that an operator supplied for %s; %s", failed.Name, describeStep(c, e), undoByHand))
		case c.CompensatedOnTrust(i):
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

// withResolvedSteps ends any advice with WhyResolvedSteps.
func withResolvedSteps(why string, c *claim.Claim) string {
	if more := WhyResolvedSteps(c); more != "" {
		return why + "; " + more
	}
	return why
}

func compensating(c *claim.Claim) bool {
	return c != nil && c.Status == claim.StatusFailed && c.Workflow != nil && c.Workflow.Undoing != ""
}

// describeStep names a step with what identifies its effect in the downstream.
func describeStep(c *claim.Claim, e journal.Entry) string {
	facts := "result reference " + e.Ref
	if sent := wire.Describe(c.Workflow.SentBy(c.ID, e)); sent != "" {
		facts += "; " + sent
	}
	return fmt.Sprintf("step %q (%s)", e.Name, facts)
}
