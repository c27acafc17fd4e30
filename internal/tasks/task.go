package tasks

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Task is an execution, or a task or dead letter of an existing queue, as every front end shows it. Its JSON is that of
// the orchestrator's API: see Document.
type Task struct {
	execution.Execution
	Result    *ResultView       `json:"result,omitzero"`
	Effect    string            `json:"effect,omitzero"` // none, partial, compensated, unknown or applied
	Waiting   *wire.Cause       `json:"waiting,omitzero"`
	Attempts  []wire.Attempt    `json:"attempts,omitempty"`
	LastError *wire.Call        `json:"lastError,omitzero"`
	Steps     journal.Steps     `json:"steps,omitempty"`
	Workflow  *wire.Workflow    `json:"workflow,omitzero"`
	Progress  jsontext.Value    `json:"progress,omitzero"`
	Warnings  []string          `json:"warnings,omitempty"`
	Replay    *wire.Eligibility `json:"replay,omitzero"` // set for a FAILED task
	Discarded bool              `json:"discarded,omitzero"`
	Expired   bool              `json:"expired,omitzero"` // see claim.Claim.Expired
	Repairs   []wire.Repair     `json:"repairs,omitempty"`

	FailedStep     string   `json:"failedStep,omitzero"`      // the step that a resolve would apply to; set for a FAILED task
	RemainingSteps []string `json:"remainingSteps,omitempty"` // the steps that run after a resolve

	WorkflowResolve *WorkflowResolve `json:"workflowResolve,omitzero"` // set for a FAILED workflow

	Sent     []wire.StepSent `json:"sent,omitempty"`
	Expected *wire.Expected  `json:"expected,omitzero"`

	ETag            string         `json:"-"`
	RequestWarnings []string       `json:"-"` // those of Warnings that describe only the caller's request
	Response        jsontext.Value `json:"-"` // the API's response, which may have fields of a newer release

	// These fields are set only on an existing queue. ID is then that of the claim, and ExecutionID is empty.
	Stored        *claim.Stored       `json:"-"` // nil for a dead letter without a claim
	Letter        *deadletter.Message `json:"-"` // set if the Task describes one dead letter
	MessageType   string              `json:"-"`
	Labels        map[string]string   `json:"-"`
	DoneElsewhere bool                `json:"-"` // see claim.Claim.DoneElsewhere
	Family        Family              `json:"-"`
	Letters       Letters             `json:"-"`
	Conditions    Conditions          `json:"-"`
}

// WorkflowResolve is what an operator must know to resolve a workflow's failed step.
type WorkflowResolve struct {
	NeedsValue   bool `json:"needsValue"`   // the workflow reads the result of the failed step
	Compensating bool `json:"compensating"` // compensations have started, so a resolve of all steps at once is rejected
}

// ResultView is an execution's result together with the JSON value that the handler returned.
type ResultView struct {
	execution.Result
	Value   jsontext.Value `json:"value,omitzero"`
	Omitted string         `json:"omitted,omitzero"` // the digest of a value that could not be stored
}

// FailedWith reports whether the last failure has one of the reasons.
func (t Task) FailedWith(reasons ...string) bool {
	return t.Failure != nil && slices.Contains(reasons, t.Failure.Reason)
}

// Warn adds a warning, unless it is empty or the task has it.
func (t *Task) Warn(warning string) {
	if warning != "" && !slices.Contains(t.Warnings, warning) {
		t.Warnings = append(t.Warnings, warning)
	}
}

// Status is the state of a task.
type Status = execution.Status

// The values of Status.
const (
	Running   = execution.Running
	Completed = execution.Completed
	Failed    = execution.Failed
	Cancelled = execution.Cancelled
)

// Statuses returns every Status.
func Statuses() []Status { return execution.Statuses() }

// TypeFanOut is the type of an execution that only joins its children.
const TypeFanOut = execution.TypeOrchestration

// Letters are the dead letters of one claim. The zero value means that they were not looked for.
type Letters struct {
	All  []deadletter.Message
	Read bool  // All is complete
	Err  error // why it is not, although they were looked for
	Lost bool  // a peek has shown that the task has no message at all
}

// ErrManyLetters is the Letters.Err of a search that has stopped early, so that other tasks do not delay this one.
var ErrManyLetters = errors.New("the source has many dead letters, and only the oldest were searched")

// Conditions are the facts about an existing queue that apply to all of its tasks.
type Conditions struct {
	claim.Circumstances               // the time, the pauses and circuit breakers, and the backlog
	ReplayDelay         time.Duration // how long after a failure an operator must wait to assert that nothing was applied
	CannotSend          error         // why no message can be sent to the workers, or nil
}

// FailureReason returns the reason of the last failure, or "".
func (t Task) FailureReason() string { return cmp.Or(t.Failure, &execution.Failure{}).Reason }

// Document returns the JSON form of the task: the API's response with its ETag, or for an existing queue the claim.
func (t Task) Document() any {
	if t.Stored == nil {
		var fields map[string]jsontext.Value
		_ = json.Unmarshal(t.Response, &fields) // the adapter has decoded the same text
		if fields != nil {
			fields["etag"], _ = jsontext.AppendQuote(nil, t.ETag)
		}
		return fields
	}
	return claimDocument{
		Status: t.Status, Effect: t.Effect, AppliedSteps: t.AppliedSteps(), Warnings: t.StoredWarnings(), Expired: t.Expired, Progress: progressOf(&t.Stored.Claim),
		Claim: t.Stored.Claim, ETag: t.Stored.ETag, AgeSeconds: int64(t.Stored.Age / time.Second), Workflow: workflowOf(&t.Stored.Claim), Family: t.Family,
	}
}

// claimDocument is the JSON form of a task of an existing queue.
type claimDocument struct {
	Status       Status   `json:"status"`
	Effect       string   `json:"effect,omitzero"` // absent if no worker has received the task's message
	AppliedSteps []string `json:"appliedSteps,omitempty"`
	Warnings     []string `json:"warnings,omitempty"`
	Expired      bool     `json:"expired,omitzero"`

	Progress jsontext.Value `json:"progress,omitzero"` // the claim has it as a string

	Claim      claim.Claim    `json:"claim"`
	ETag       claim.ETag     `json:"etag"`
	AgeSeconds int64          `json:"ageSeconds"`
	Workflow   *wire.Workflow `json:"workflow,omitzero"`
	Family
}

// RepairedBy reports whether a replay with this payload, which may be nil, replaces that of an execution.
func (t Task) RepairedBy(payload []byte) bool {
	return payload != nil && !message.SameSpelling(t.Payload, payload)
}

// Note is an entry of a task's history.
type Note = execution.Note

// UncertainReason reports whether a failure with this reason may have had an effect that a replay would repeat.
func UncertainReason(reason string) bool { return execution.UncertainReason(reason) }

// KeyFromValues reports whether taskctl has derived an idempotency key from the values of a row.
func KeyFromValues(key string) bool { return execution.KeyFromValues(key) }
