package execution

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// Operator is who asks for something that no event does, and why. Both go into the
// history.
type Operator struct {
	Name   string
	Reason string
}

func (o Operator) note(what string, from, to Status, run int, now time.Time) Note {
	return Note{At: now, What: what, By: o.Name, From: from, To: to, Run: run, Detail: o.Reason}
}

// Cancel ends a running execution at somebody's request (E8). What its task does
// meanwhile is recorded and changes nothing any more.
func Cancel(stands Execution, o Operator, now time.Time) (Change, Decision, error) {
	switch stands.Status {
	case Running:
		return Change{From: Running, Status: Cancelled, EndedAt: now, Note: o.note("cancelled", Running, Cancelled, stands.Run, now)}, Transition, nil
	case Cancelled:
		return Change{}, NoOp, nil
	}
	return Change{}, Refusal, fmt.Errorf("it is %s, not RUNNING", stands.Status)
}

// CancelledBy is who has cancelled an execution, and why.
func (e Execution) CancelledBy() Operator {
	for _, n := range e.History {
		if n.To == Cancelled {
			return Operator{n.By, n.Detail}
		}
	}
	return Operator{}
}

var errOfParts = errors.New("it is a parent execution: act on its failed child executions instead")

// uncertain are the reasons after which nobody knows of an effect, whatever the
// downstream honours: a second run needs somebody who has looked.
var uncertain = []string{message.OutcomeUnknown, message.KeyWindowPassed}

// Uncertain reports whether another run needs an assertion that the last one had no
// effect.
func (e Execution) Uncertain() bool {
	return e.Status == Failed && e.Failure != nil && UncertainReason(e.Failure.Reason)
}

// UncertainReason reports whether what failed for a reason may have had an effect.
func UncertainReason(reason string) bool { return slices.Contains(uncertain, reason) }

// NeedsAssertion explains why a failure cannot be replayed without an assertion.
func NeedsAssertion(reason string) error {
	return fmt.Errorf("the downstream call may have succeeded (%s). If it did, resolve the execution. If it did not, replay with assertNothingApplied set to true", reason)
}

// MaxRuns bounds what replays add to an execution's document.
const MaxRuns = 1000

// Replay begins another run of a failed execution (E7). asserted says that an
// operator has looked and nothing was applied; settle is how long the last caller
// may still be on its way after a failure whose outcome is unknown. A second replay
// finds the run begun and is a no-op.
func Replay(stands Execution, o Operator, asserted bool, settle time.Duration, now time.Time) (Change, Decision, error) {
	switch {
	case len(stands.Tasks) > 0:
		return Change{}, Refusal, errOfParts
	case stands.Status == Running && stands.Run > 1:
		return Change{}, NoOp, nil
	case stands.Status != Failed:
		return Change{}, Refusal, fmt.Errorf("it is %s, not FAILED", stands.Status)
	case stands.Run >= MaxRuns:
		return Change{}, Refusal, fmt.Errorf("it has reached the limit of %d runs: check its effect, and submit a new execution only for what was not applied", stands.Run)
	case now.After(stands.NotAfter):
		return Change{}, Refusal, fmt.Errorf("it is past its notAfter, %s, so no worker would run it: check its effect, and submit a new execution only for what was not applied", stands.NotAfter.Format(time.RFC3339))
	case stands.Uncertain() && !asserted:
		return Change{}, Refusal, NeedsAssertion(stands.Failure.Reason)
	case (asserted || stands.Uncertain()) && now.Before(stands.EndedAt.Add(settle)):
		// Whoever asserts has seen what is there now, not what is still to arrive.
		return Change{}, Refusal, fmt.Errorf("it failed with %s, and its last call may still take effect: replay after %s", stands.Failure.Reason, stands.EndedAt.Add(settle).Format(time.RFC3339))
	}
	deadline := stands.nextDeadline(now)
	run := stands.Run + 1
	note := o.note("replayed", Failed, Running, run, now)
	if asserted {
		note.What = "replayed, asserting that nothing was applied"
	}
	return Change{From: Failed, Status: Running, Note: note, Reopened: &Reopened{Run: run, Deadline: deadline, Asserted: asserted}}, Transition, nil
}

// nextDeadline is the deadline of a run that starts now.
func (e Execution) nextDeadline(now time.Time) time.Time {
	if deadline := now.Add(DeadlineAfter); deadline.Before(e.NotAfter) {
		return deadline
	}
	return e.NotAfter
}

// Continue starts the run that does the steps after a resolved one (E7). It needs no
// assertion and no delay, because the resolved step is not called again.
func Continue(current Execution, step string, o Operator, now time.Time) (Change, Decision, error) {
	switch {
	case current.Status != Failed:
		return Change{}, Refusal, fmt.Errorf("it is %s, not FAILED", current.Status)
	case current.Run >= MaxRuns:
		return Change{}, Refusal, fmt.Errorf("it has reached the limit of %d runs", current.Run)
	case now.After(current.NotAfter):
		return Change{}, Refusal, fmt.Errorf("it is past its notAfter, %s", current.NotAfter.Format(time.RFC3339))
	}
	run := current.Run + 1
	return Change{
		From: Failed, Status: Running, Note: o.note("resolved step "+step, Failed, Running, run, now),
		Reopened: &Reopened{Run: run, Deadline: current.nextDeadline(now)},
	}, Transition, nil
}

// KeepFailed records a resolved step after which no run can start. The execution stays
// FAILED, with a failure that no longer leaves the step's outcome open.
func KeepFailed(current Execution, step string, f Failure, o Operator, now time.Time) (Change, Decision, error) {
	note := o.note("resolved step "+step, "", "", current.Run, now)
	switch {
	case current.Status != Failed:
		return Change{}, Refusal, fmt.Errorf("it is %s, not FAILED", current.Status)
	case current.Failure != nil && current.Failure.Reason == f.Reason:
		return Change{}, NoOp, nil
	}
	return Change{From: Failed, FromRun: current.Run, Status: Failed, Failure: &f, Note: note}, Record, nil
}

// Resolve closes a failed execution as applied, from its claim, which an operator
// has resolved: nothing is called.
func Resolve(stands Execution, c message.Completed, o Operator, now time.Time) (Change, Decision, error) {
	switch {
	case len(stands.Tasks) > 0:
		return Change{}, Refusal, errOfParts
	case stands.Status == Completed && stands.Result != nil && stands.Result.Digest == c.ResultDigest:
		return Change{}, NoOp, nil
	case stands.Status != Failed:
		return Change{}, Refusal, fmt.Errorf("it is %s, not FAILED", stands.Status)
	}
	return CompleteResolved(stands, c, o, now), Transition, nil
}

// CompleteResolved is the change of Resolve for an execution that need not be FAILED: a
// replay may start a run between the two writes of a resolve. That run calls nothing,
// because the claim is already COMPLETED.
func CompleteResolved(current Execution, c message.Completed, o Operator, now time.Time) Change {
	note := o.note("resolved", current.Status, Completed, c.Run, now)
	note.Fence = c.Fence
	return Change{
		From: current.Status, Status: Completed, EndedAt: now,
		Result: &Result{Ref: c.ResultRef, Digest: c.ResultDigest, Fence: c.Fence}, Note: note,
	}
}
