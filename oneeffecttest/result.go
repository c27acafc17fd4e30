package oneeffecttest

import (
	"encoding/json"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// The values of [Result.Status].
const (
	Completed = "COMPLETED"
	Failed    = "FAILED"
	Cancelled = "CANCELLED"
	Running   = "RUNNING"
)

// Compensated is the effect of a workflow that has failed and undone every applied step, and
// the outcome of such a step.
const Compensated = journal.EffectCompensated

// Result is the state of an execution or task.
type Result struct {
	Status  string
	Ref     string          // the id or URL of the effect, if the handler reports one
	Value   json.RawMessage // the handler's result
	Warning string          // problems such as a result that cannot be encoded, or a signal that the workflow never read
	Reason  string          // why it failed, such as "DownstreamRejected" or "OutcomeUnknown"
	Error   string          // the description of the failure
	Effect  string          // "applied", "none", "partial", "compensated" or "unknown"
	Steps   []Step          // the steps of a workflow or a list of steps, in the order in which they ran
	Round   int             // the workflow's round, from 1; Continue starts the next round and empties Steps

	// ChildKey is set if RunChildren has started the task. It is the task's business key, and ends with "/" and its Name.
	ChildKey string
}

// Step is a step, compensation, wait or patch that a task has reached.
type Step struct {
	Name string
	// Outcome is "applied", "compensated", "read", "rejected", "failed" or "unknown" for a step or
	// compensation; "waiting", "slept", "signalled", "ignored" or "timed out" for a wait; or "patched".
	// A TryStep is "applied", "none" or "unknown".
	// A step of RunChildren is "waiting" for its children, and "rejected" if each has an Err and has left no effect.
	Outcome string
	Value   json.RawMessage // the step's result, or the signal's value
	Signal  string          // the name of the signal that a wait has consumed or ignored
}

// String returns the name and the outcome, so that fmt.Sprint(result.Steps) is
// "[charge=compensated ship=rejected refund=applied]".
func (s Step) String() string { return s.Name + "=" + s.Outcome }

// Results returns the state of every task that has started, oldest first. That includes children, scheduled tasks, and
// those that Worker.Start has queued, which are [Running].
func (s *System) Results() (results []Result) {
	for _, c := range s.claims() {
		if !c.AwaitsMessage() {
			results = append(results, resultOf(c))
		}
	}
	return results
}

func resultOf(c claim.Claim) Result {
	if c.ID == "" {
		return Result{}
	}
	r := Result{Status: string(c.Status), Effect: c.Effect(), Warning: strings.Join(tasks.Task{Stored: &claim.Stored{Claim: c}}.StoredWarnings(), "; "), Steps: stepsOf(c), Round: c.Round()}
	if c.Status == claim.StatusInProgress {
		r.Status = Running
	}
	if c.Parent != nil {
		r.ChildKey = c.Origin.Key
	}
	if c.Failure != nil {
		r.Reason, r.Error = c.Failure.Reason, c.Failure.Description
	}
	if c.Result != nil {
		r.Ref, r.Value = c.Result.Ref, json.RawMessage(c.Result.Value)
	}
	return r
}

var outcomes = map[journal.Kind]string{
	journal.KindStep: "applied", journal.KindUndo: "applied", journal.KindRead: "read", journal.KindSleep: "slept",
	journal.KindSignal: "signalled", journal.KindTimeout: "timed out", journal.KindIgnored: "ignored", journal.KindPatch: "patched",
}

func stepsOf(c claim.Claim) (steps []Step) {
	if c.Workflow != nil {
		steps = workflowSteps(c)
	}
	for _, planned := range c.Plan.Steps {
		result, finished := c.Steps[planned.Name]
		step := Step{Name: planned.Name, Outcome: "applied", Value: json.RawMessage(result.Value)}
		switch {
		case planned.Name == "": // the handler declares no steps
			return nil
		case finished:
		case c.Children.Open > 0 && inProgress(c):
			step.Outcome = "waiting"
		case c.Result != nil && c.Workflow == nil:
			step.Value = json.RawMessage(c.Result.Value)
		case c.Effect() == journal.EffectUnknown:
			return append(steps, Step{Name: step.Name, Outcome: "unknown"})
		case c.Failure == nil:
			return steps
		case c.Failure.Reason == message.DownstreamRejected:
			return append(steps, Step{Name: step.Name, Outcome: "rejected"})
		default:
			return append(steps, Step{Name: step.Name, Outcome: "failed"})
		}
		steps = append(steps, step)
	}
	return steps
}

func workflowSteps(c claim.Claim) (steps []Step) {
	for i, e := range c.Workflow.Entries {
		step := Step{Name: e.Name, Outcome: outcomes[e.Kind], Value: json.RawMessage(e.Result().Value)}
		switch {
		case e.Rejection != nil, e.Children.Count > 0 && !e.Applied():
			step.Outcome = "rejected"
		case e.IsTry():
			step.Outcome, step.Value = e.Try().Effect, nil
		case c.Undone(i):
			step.Outcome = Compensated
		case e.Kind == journal.KindSignal, e.Kind == journal.KindIgnored:
			signal, _ := c.SignalAt(i, e.Consumes())
			step.Signal, step.Value = signal.Name, json.RawMessage(signal.Value)
		}
		steps = append(steps, step)
	}
	if w := c.Workflow.Wait; w != nil {
		steps = append(steps, Step{Name: w.Name, Outcome: "waiting"})
	}
	return steps
}
