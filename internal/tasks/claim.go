package tasks

import (
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// statusOfClaim returns the status that an execution with this claim would have.
func statusOfClaim(c *claim.Claim) execution.Status {
	return execution.Status(c.Status.Name())
}

// OfClaim describes a task of an existing queue, which has a claim and no execution. The Task has no payload and no
// advice for a replay: those come from the task's dead letter.
func OfClaim(s claim.Stored, now time.Time) Task {
	c := &s.Claim
	t := Task{Stored: &s, ETag: string(s.ETag), Labels: c.Labels, Execution: execution.Execution{ID: c.ID, Type: c.TaskType, Run: c.Run, Status: statusOfClaim(c), Erasure: (*execution.Erasure)(c.Erasure)}, Effect: ReportedEffect(c), Discarded: c.Discarded(), Expired: c.Expired()}
	if c.Origin != nil {
		t.Key, t.MessageType, t.DoneElsewhere = c.Origin.Key, c.Origin.Type, c.DoneElsewhere()
	}
	for _, r := range c.Replays {
		t.History = append(t.History, execution.Note{At: r.At, What: "replayed", Run: r.Run, By: r.By, Detail: r.Reason})
	}
	for _, r := range c.Repairs {
		t.History = append(t.History, execution.Note{At: r.At, What: "replayed with a repaired payload", Run: r.Run, By: r.By, Detail: r.Reason})
	}
	for _, r := range c.Resolutions {
		t.History = append(t.History, execution.Note{At: r.At, What: "resolved step " + r.Step, Run: r.Run, By: r.By, Detail: r.Reason})
	}
	if r := c.ResolvedBy; r != nil {
		t.History = append(t.History, execution.Note{At: r.At, What: "resolved", Run: r.Run, By: r.By, Detail: r.Reason})
	}
	slices.SortStableFunc(t.History, func(a, b execution.Note) int { return a.Run - b.Run })
	if by := c.Cancellation; by != nil {
		t.History = append(t.History, execution.Note{At: by.At, To: execution.Cancelled, By: by.By, Detail: by.Reason})
	}
	if r := c.Result; r != nil {
		t.Result = &ResultView{Result: execution.Result{Ref: r.Ref, Digest: r.Digest, Fence: c.Fence}}
	}
	if f := c.Failure; f != nil {
		t.Failure = &execution.Failure{Reason: f.Reason, Description: f.Description, Outcome: f.Outcome, Fence: c.Fence}
	}
	if w := c.WaitingFor(); w != nil && IsSuspension(w.Reason) {
		t.Waiting = Suspension(c, now)
	} else if w != nil {
		t.Waiting = &wire.Cause{Reason: w.Reason, Description: w.Description, Until: waitsUntil(c)}
	}
	t.AddClaim(c)
	if c.Repairable() == nil || t.Status == execution.Running {
		t.WarnOfWithheld(c)
	}
	return t
}

// OfLetter describes a dead letter of an existing queue. It shows the dead letter's own failure, which may
// differ from the failure in the claim.
func OfLetter(m deadletter.Message, now time.Time) Task {
	t := Task{Execution: execution.Execution{Type: m.Type()}, Effect: m.Effect()}
	if m.Claim != nil {
		t = OfClaim(claim.Stored{Claim: *m.Claim}, now)
	}
	if m.Claim != nil && m.NeverRan() {
		t.Warnings = append(t.Warnings, "this message has not run: what has been applied belongs to an earlier message with its key")
		t.LastError, t.FailedStep = nil, ""
	}
	resolvedSince := t.Status == execution.Failed && t.FailedWith(message.StepResolved) && !m.NeverRan()
	if !resolvedSince && (!t.FailedWith(m.Reason) || m.OfAnotherRun()) {
		t.Failure = &execution.Failure{Reason: deadletter.ReasonOf(m.Dead), Description: m.Description}
	}
	t.Status, t.Waiting, t.Discarded, t.Letter = execution.Failed, nil, false, &m
	return t
}

// AddClaim adds what the claim records about the attempts, the steps and the result.
func (t *Task) AddClaim(c *claim.Claim) {
	if t.Erasure != nil { // a lagging replica may still have the claim's data
		return
	}
	t.NotAfter = c.LastsUntil(t.NotAfter)
	t.Attempts, t.Steps, t.Workflow = WorkerAttempts(c), c.Steps, workflowOf(c)
	t.Sent, t.Expected, t.Progress = c.Sent(), c.Expected(), progressOf(c)
	// Unless t.Expected describes a signal, it describes the result that a resolve must supply for the failed step.
	// Hide it once the execution is no longer FAILED, as when a resolve or replay has started the next run.
	// A step with open children accepts no resolve.
	if t.Expected != nil && t.Expected.Signal == "" && (t.Status != execution.Failed || c.Children.Open > 0) {
		t.Expected = nil
	}
	t.Warn(c.Warning)
	if t.Status != execution.Running {
		t.warnOfSignals(c)
	}
	r := c.Result
	if t.Status == execution.Failed && c.Status == claim.StatusFailed {
		t.FailedStep = c.StepToResolve()
		t.RemainingSteps = slices.DeleteFunc(c.Unfinished(), func(step string) bool { return step == t.FailedStep })
		if step, _ := c.FailedStep(); c.Workflow != nil {
			t.WorkflowResolve = &WorkflowResolve{NeedsValue: step.NeedsValue, Compensating: c.Workflow.Undoing != ""}
		}
	}
	if r == nil {
		t.LastError = LastError(c)
		return
	}
	if t.Status == execution.Cancelled { // a call that was in flight during the cancel has succeeded
		t.Result = &ResultView{Result: execution.Result{Ref: r.Ref, Digest: r.Digest, Fence: c.Fence}}
	}
	if t.Result != nil && t.Result.Digest == r.Digest {
		t.Result.Value, t.Result.Omitted = r.Value, r.Omitted
	}
}

// warnOfSignals adds a warning for each signal that the workflow has not read.
func (t *Task) warnOfSignals(c *claim.Claim) {
	for _, warning := range deadletter.UnreadSignals(c, t.Status == execution.Failed) {
		t.Warn(warning)
	}
}

// WarnOfWithheld names the signals that a repair keeps, or would keep, from the workflow. c may be nil.
func (t *Task) WarnOfWithheld(c *claim.Claim) {
	for _, name := range withheldSignals(t.Execution, c) {
		t.Warn(fmt.Sprintf("the repaired run does not get signal %q, because it precedes the repair: if it still applies, send it again with another key", name))
	}
}

// WorkerAttempts returns the claim's attempts by workers. It omits the entries that record an operator's or the
// reconciler's write.
func WorkerAttempts(c *claim.Claim) []wire.Attempt {
	if c.Workflow == nil && c.Starts == 0 && c.Fence <= 1 && LastError(c) == nil && c.Status != claim.StatusInProgress {
		return nil
	}
	return slices.DeleteFunc(AttemptsOf(c.Attempts), func(a wire.Attempt) bool { return a.End == claim.EndResolved })
}

// AttemptsOf converts the stored history of a claim.
func AttemptsOf(stored []claim.Attempt) (attempts []wire.Attempt) {
	for _, a := range stored {
		attempts = append(attempts, wire.Attempt{
			Fence: a.Fence, Owner: a.Owner, At: a.At, End: a.End, Trace: a.Trace, Busy: a.Busy, Lease: a.Lease, KeyRun: a.KeyRun, Wait: a.Wait, Calls: callsOf(a),
		})
	}
	return attempts
}

func callsOf(a claim.Attempt) (calls []wire.Call) {
	for _, r := range a.Calls {
		calls = append(calls, wire.Call{Step: r.Step, Kind: r.Kind, Status: r.Status, Ms: r.Ms, Effect: r.Effect, Error: r.Error, Excerpt: r.Excerpt, Sent: wire.Sent(r.Sent)})
	}
	return calls
}

// LastError returns the newest failed call that still matters, or nil.
func LastError(c *claim.Claim) *wire.Call {
	for _, attempt := range slices.Backward(c.Attempts) {
		for _, call := range slices.Backward(callsOf(attempt)) {
			if call.Error != "" && !overcome(c, call) {
				return &call
			}
		}
	}
	return nil
}

// overcome reports whether a call's error no longer matters, because the workflow has continued past the call's
// step. A rejected step still matters if the workflow has failed or is compensating.
func overcome(c *claim.Claim, call wire.Call) bool {
	if c.Workflow == nil {
		return false
	}
	failed := c.Status == claim.StatusFailed || c.Workflow.Undoing != ""
	return slices.ContainsFunc(c.Workflow.Entries, func(e journal.Entry) bool {
		return e.IsStep() && e.Name == call.Step && (e.Rejection == nil || !failed)
	})
}

// SignalsFrom returns the first run whose signals the workflow may consume. Signals sent before an operator replaced
// the payload (a repair) are withheld, even if no worker has stored the repair yet. If e is FAILED and can be repaired,
// the result is the run that a repair would start. c may be nil.
func SignalsFrom(e execution.Execution, c *claim.Claim) int {
	switch {
	case c != nil && c.Repairable() != nil:
		return c.SignalsFrom
	case e.Status == execution.Failed:
		return e.Run + 1
	case len(e.Repairs) > 0:
		return e.Repairs[len(e.Repairs)-1].Run
	}
	return 0
}

// withheldSignals returns the names of the signals that must be sent again if a repair replaces, or has replaced,
// e's payload. The workflow does not get the old ones, because an approval of one payload must not approve another.
func withheldSignals(e execution.Execution, c *claim.Claim) (names []string) {
	if c == nil {
		return nil
	}
	from := SignalsFrom(e, c)
	for _, s := range c.Signals {
		sentAgain := func(later journal.Signal) bool { return later.Name == s.Name && later.Run >= from }
		if !slices.Contains(names, s.Name) && !slices.ContainsFunc(c.Signals, sentAgain) {
			names = append(names, s.Name)
		}
	}
	return names
}
