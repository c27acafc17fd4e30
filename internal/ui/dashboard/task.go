package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
)

// task is the data of the template "task", which answers three questions for an execution and
// for a message of an existing queue alike: what happened, what has been applied, what to do now.
type task struct {
	advice.Situation
	Body       *shownBody // the message's body; nil if the message is not available
	Timeline   *timeline  // nil if the task has no recorded history
	CanOperate bool

	// These fields are set only for a task or message of an existing queue.
	CannotRepair string // why a repair is not offered
	Labels       taskLabels
	AllChildren  string // the address of the list of its children

	// target returns where the form or link of a step leads, and the form's hidden fields. The address is empty if the
	// dashboard cannot take the step.
	target   func(advice.Step) (address string, hidden []field)
	rejected rejectedForm
	idPrefix string // keeps the ids of its forms apart from those of another task on the page

	sourceFlags  string // the existing queue, as arguments of taskctl
	eraseAddress string // where the erase form is posted; empty if the page has none
}

// failureHeadlines explain the dead-letter reasons.
var failureHeadlines = map[string]string{
	message.OutcomeUnknown:       "A call ended without a known result",
	message.KeyWindowPassed:      "A call may have succeeded, and the downstream may no longer recognise a repeat",
	message.DownstreamRejected:   "The downstream rejected the request",
	message.InvalidPayload:       "The request could not be built",
	message.InvalidMessage:       "The message could not be read",
	message.AttemptsExhausted:    "Every attempt failed",
	message.DeadlinePassed:       "The task did not finish before its deadline",
	message.TooOld:               "The task was too old to run",
	message.MessageExpired:       "The message expired",
	"TTLExpiredException":        "The message expired",
	message.IdempotencyKeyReused: "Another payload has already used this key",
	message.HandlerChanged:       "The handler changed after the task had started",
	message.StepResolved:         "An operator resolved a step, and the later steps have not run",
	message.WorkflowFailed:       "The workflow returned an error",
	message.WorkflowStopped:      "The workflow broke a rule or a limit",
	message.ClaimMissing:         "The record of the task's progress is lost",
	message.UnknownTaskType:      "No worker had a handler for the message",
	message.Inherited:            "The message was delivered before, and no worker has a record of it",
	message.Restored:             "The task may have continued after the point to which its record was restored",
}

var waitHeadlines = map[string]string{
	tasks.WaitQueued:         "Waiting for a worker",
	tasks.WaitScheduled:      "Scheduled",
	tasks.WaitPaused:         "Waiting, because its type is paused",
	tasks.WaitBreakerOpen:    "Waiting for the downstream to recover",
	tasks.WaitRetrying:       "Waiting to retry",
	tasks.WaitPolling:        "Waiting for the downstream to finish",
	tasks.WaitChildren:       "Waiting for its children",
	tasks.WaitExclusive:      "Waiting for its exclusive key",
	tasks.WaitLookup:         "Checking whether the call succeeded",
	tasks.WaitNoHandler:      "Waiting for a worker that has its handler",
	tasks.WaitHandlerChanged: "Waiting for a worker that has its previous handler",
	tasks.WaitSleeping:       "Starting its next round",
	tasks.WaitMessage:        "Waiting for its message",
	tasks.WaitDiscarded:      "Stopped",
}

// Failed reports whether the task has failed, or its message is a dead letter.
func (t task) Failed() bool { return t.Status == tasks.Failed }

// Headline returns a one-line summary of the task's state, such as "The task completed".
func (t task) Headline() string {
	switch {
	case t.Status == tasks.Completed:
		return "The task completed"
	case t.DoneElsewhere:
		return "An operator marked the task as " + tasks.LabelDoneElsewhere
	case t.IsRejected():
		return "The child was rejected, and its parent gets the error"
	case t.Letter != nil && t.Letter.Inherited:
		return "No worker has a record of the message, and the queue’s previous consumer may have applied it"
	case t.Failed() && t.HasOpenChildren() && t.FailedWith(message.ClaimMissing):
		return "The record of a child is lost"
	case t.Status == tasks.Cancelled && t.Expired: // a worker cancels a compensated or discarded task after -keep
		return "The task was cancelled"
	case t.Status == tasks.Cancelled:
		return "An operator cancelled the task"
	case t.Failed() && len(t.Children) > 0:
		return "At least one of its tasks failed"
	case t.Failed():
		return cmp.Or(failureHeadlines[t.FailureReason()], "The message was dead-lettered")
	case t.Waiting == nil && t.AwaitedSignals() == nil:
		return "The task is running"
	case t.Waiting == nil, t.Waiting.Reason == tasks.WaitSignal:
		// A task can wait for a signal while a worker still holds its claim. t.Waiting is then nil.
		return "Waiting for the signal “" + strings.Join(t.AwaitedSignals(), "” or “") + "”"
	case t.Waiting.Reason == tasks.WaitSleeping && t.Workflow != nil && t.Workflow.Pending.Name != "":
		return "Sleeping at “" + t.Workflow.Pending.Name + "”"
	}
	return cmp.Or(waitHeadlines[t.Waiting.Reason], "Waiting")
}

// shownError combines a task's failure with the error of its last call. Text that both contain appears only once.
type shownError struct{ Reason, Text, Call, Excerpt string }

// Cause returns the error that explains the status, or nil.
func (t task) Cause() *shownError {
	var e shownError
	if (t.Failed() || t.IsRejected()) && t.Failure != nil {
		e.Reason, e.Text = t.Failure.Reason, t.Failure.Description
	} else if t.Workflow != nil {
		e.Text = t.Workflow.Compensating
	}
	if call := t.LastError; call != nil && e.Reason != message.StepResolved {
		if !strings.Contains(e.Text, call.Error) {
			e.Call = call.Error
		}
		if !strings.Contains(e.Text+e.Call, strings.TrimSpace(call.Excerpt)) {
			e.Excerpt = call.Excerpt
		}
	}
	if e == (shownError{}) {
		return nil
	}
	return &e
}

// WaitDescription returns the description of the task's wait, or "" if the headline or the error already covers it.
func (t task) WaitDescription() string {
	w := t.Waiting
	if w.Reason == tasks.WaitSignal || w.Reason == tasks.WaitSleeping || w.Reason == tasks.WaitExclusive && t.Family.Holder != nil || t.LastError != nil && strings.Contains(w.Description, t.LastError.Error) {
		return ""
	}
	return w.Description
}

// Applied describes the task's effect for the dashboard. For a running task, it words the effects "partial" and
// "unknown" as progress, such as "The current call has no result yet."
func (t task) Applied() string {
	running, steps := t.Status == tasks.Running, t.appliedSteps()
	switch {
	case t.DoneElsewhere:
		return "Another consumer did the work, according to that operator. Workers drop the task’s messages."
	case t.Effect == "" && t.Letter != nil && t.Letter.Claim == nil:
		return "Nothing is recorded: a worker creates a record before any call, and this message has none. An older task with this key may have run, if its record was lost or forgotten."
	case t.Effect == "":
		return "This record does not show that: no worker has received the task’s message since the record was created. A task with this key may have run before."
	case t.Effect == journal.EffectApplied:
		return "Everything."
	case t.Effect == journal.EffectCompensated && t.Offers.Compensation.Unverified:
		return "Every applied step was reported as undone, but one was undone with an operator’s value, which may be wrong."
	case t.Effect == journal.EffectCompensated && len(t.Children) == 0 && steps != "":
		return "Only " + steps + ", because a TryStep cannot be undone. Every other step was."
	case t.Effect == journal.EffectCompensated && len(t.Children) == 0:
		return "Nothing remains: every applied step was undone."
	case t.Effect == journal.EffectNone && running:
		return "Nothing yet."
	case t.Effect == journal.EffectNone:
		return "Nothing."
	case len(t.Children) > 0:
		return "Each task below has its own result."
	case t.Effect != journal.EffectUnknown && running:
		return "So far: " + cmp.Or(steps, "nothing that remains") + "."
	case t.Effect != journal.EffectUnknown:
		return "Only " + cmp.Or(steps, "some of its steps") + "."
	}
	if steps == "" {
		return t.doubt()
	}
	return "Confirmed: " + steps + ". " + t.doubt()
}

// doubt describes why the task's effect is unknown.
func (t task) doubt() string {
	switch {
	case t.HasOpenChildren():
		return "Each child has its own effect."
	case t.Status == tasks.Running && (t.Waiting == nil || t.Waiting.Reason == tasks.WaitPolling):
		return "The current call has no result yet."
	case t.FailedStep != "":
		return "Step “" + t.FailedStep + "” may or may not have been applied."
	}
	return "A call may or may not have been applied."
}

// LeftBehind describes the state in which a discard or an erase leaves a task whose effect is partial or unknown.
func (t task) LeftBehind() string {
	if len(t.Children) > 0 {
		return "What each of its tasks has applied stays applied."
	}
	var facts []string
	if applied := t.appliedSteps(); applied != "" || t.Effect != journal.EffectUnknown {
		facts = append(facts, "This leaves "+cmp.Or(applied, "some of its steps")+" applied.")
	}
	if t.Effect == journal.EffectUnknown {
		facts = append(facts, t.doubt())
	}
	if missing := t.missingSteps(); missing != "" {
		facts = append(facts, "Not done: "+missing+".")
	}
	if t.Workflow != nil { // its later steps have no names until they start
		facts = append(facts, "Any later steps of the workflow have not run.")
	}
	return strings.Join(facts, " ")
}

// Actions returns the entries of the task's history that record a replay or a resolve.
func (t task) Actions() []tasks.Note {
	return slices.DeleteFunc(slices.Clone(t.History), func(n tasks.Note) bool {
		return !strings.HasPrefix(n.What, "replayed") && !strings.HasPrefix(n.What, "resolved")
	})
}

// RetriesByItself reports whether the task waits for its next try, and has not lost its message.
func (t task) RetriesByItself() bool {
	return t.Waiting != nil && t.Waiting.Reason == tasks.WaitRetrying &&
		!slices.ContainsFunc(t.Forms(), func(f stepForm) bool { return f.When == advice.Overdue })
}
