package deadletter

import (
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// whyClaimMissing starts the advice for a task that has failed with message.ClaimMissing.
const whyClaimMissing = "the record of the task's progress (its claim) is missing, so any of its steps may have been applied, and a replay starts again from the first"

const whyCompensated = "every applied step was compensated, except any TryStep, which cannot be undone; nothing is left to replay, and another try needs a new task with another key"

// whyUncompensated is the advice for a failed workflow with an applied step that has no compensation. Such a workflow
// has the verdict Inert, which normally means that a replay would do nothing. But a replay by id does run compensations
// that have been added to the handler since.
const whyUncompensated = "its compensations have finished, but an applied step has none; a replay runs only compensations that were added since, for steps before the compensated ones"

const whyFunctionFailed = "the workflow function returned an error: a replay gives it the same recorded results, so it fails again unless the function has changed"

const whoGetsASuccessor = "a child is run again only if it was rejected in the last step without an effect, has no signal, has not waited or continued, " +
	"and no operator has repaired, resolved or cancelled it"

// judgeParent returns the verdict and advice for a task that has failed while it waited for its children.
func judgeParent(c *claim.Claim) (Verdict, string) {
	switch c.Failure.Reason {
	case message.HandlerChanged:
		return HandlerChanged, "the handler has changed, so a replay runs only with the previous one; the children continue meanwhile"
	case message.ClaimMissing:
		return Safe, "the record of a child (its claim) is missing, so that child's effect is unknown, and a replay fails again until the claim is restored"
	}
	return Safe, "its children continue, and a replay resumes the wait for them without repeating one"
}

// FailedByFinalChild reports whether a workflow has failed with a rejection after it got an error for a child, and a
// replay would run neither that child nor a compensation. c may be nil.
func FailedByFinalChild(c *claim.Claim) bool {
	return c != nil && c.FunctionFailed() && c.Failure.Reason == message.DownstreamRejected && c.Workflow.Undoing == "" && c.HasCancelledChildren()
}

// judgeWorkflow returns the verdict, and advice for the operator, for a failed workflow whose replay cannot repeat
// an effect. The advice is empty if a replay simply retries the pending step.
func judgeWorkflow(c *claim.Claim) (Verdict, string) {
	switch w := c.Workflow; {
	case w.UndoFinished && c.Rounds.HadEffect:
		return Inert, fmt.Sprintf("the compensations of round %d have finished, and the steps of earlier rounds stay applied", c.Round())
	case c.FunctionFailed() && w.Undoing != "":
		return Inert, whyUncompensated
	case FailedByFinalChild(c):
		return Inert, "no child runs again, so a replay fails in the same way unless the workflow function has changed; " + whoGetsASuccessor
	case c.ReplaysChildren() && c.Failure.Reason != message.WorkflowStopped:
		return Safe, fmt.Sprintf("a replay runs the rejected children of step %q again (at most %d of %d), and repeats no other; %s",
			w.Entries[len(w.Entries)-1].Name, len(c.NewestChildren().Rejected.Indexes), c.NewestChildren().Count, whoGetsASuccessor)
	case c.FunctionFailed() && c.HasCancelledChildren():
		return Safe, whyFunctionFailed + "; no child runs again: " + whoGetsASuccessor
	case c.FunctionFailed():
		return Safe, whyFunctionFailed
	}
	return judgeInterrupted(c)
}

// judgeInterrupted is judgeWorkflow for a workflow whose function has not returned an error.
func judgeInterrupted(c *claim.Claim) (Verdict, string) {
	w, reason := c.Workflow, c.Failure.Reason
	step, pending := c.PendingStep()
	switch {
	case !pending && w.LacksValue() && c.Resolved(c.StepToResolve()):
		return Safe, fmt.Sprintf("the workflow cannot use the value that step %q was resolved with", c.StepToResolve())
	case !pending && w.LacksValue():
		return Safe, fmt.Sprintf("step %q was applied, but the workflow cannot use its result, and a replay does not call it again", c.StepToResolve())
	case reason == message.WorkflowStopped:
		return Safe, "the workflow function broke a rule or a limit; once that is corrected, a replay continues after the recorded steps"
	case w.UndoFinished:
		return Inert, whyUncompensated
	case pending && w.Undoing != "":
		return Safe, fmt.Sprintf("a replay retries compensation %q and runs those after it; the task then fails with the workflow's own error", step.Name)
	case w.Undoing != "":
		return Safe, "a replay runs the remaining compensations; the task then fails with the workflow's own error"
	case !pending && reason != message.InvalidPayload:
		return Safe, "no call is in doubt, and a replay continues after the recorded steps"
	}
	return Safe, ""
}
