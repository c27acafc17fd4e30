package message

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"time"
)

// TaskLifetime is how long a task may run after it became due.
const TaskLifetime = 21 * 24 * time.Hour

// Task requests one run of an execution. The execution id is also the claim's key, the
// downstream's idempotency key and the correlation id of every related message.
type Task struct {
	ExecutionID    string         `json:"taskExecutionId"`
	Run            int            `json:"run"`           // 1, plus one for each replay
	Type           string         `json:"type"`          // chooses the handler
	Payload        jsontext.Value `json:"payload"`       // opaque to the worker
	ExecutionETag  string         `json:"executionEtag"` // the worker copies this ETag to its Completed or Failed event, which usually saves the orchestrator a read
	Deadline       time.Time      `json:"deadline"`      // until then, waiting for a downstream spends no tries
	NotAfter       time.Time      `json:"notAfter"`      // no worker runs the task after this time
	Asserted       bool           `json:"asserted,omitzero"`
	IfNotFound     bool           `json:"ifNotFound,omitzero"`      // this run repeats a call with an unknown outcome if the step's lookup finds nothing
	SameDownstream bool           `json:"sameDownstream,omitzero"`  // this run may repeat a call with an unknown outcome at another host or path
	NewKey         bool           `json:"newKey,omitzero"`          // this run uses a new idempotency key, unless an earlier call may have been applied
	RepairedIn     int            `json:"repairedIn,omitzero"`      // the run in which an operator replaced the payload; the claim may not record that repair yet
	Orchestration  string         `json:"orchestrationId,omitzero"` // the parent execution's id, which the worker copies to its event
	Resent         bool           `json:"resent,omitzero"`          // the reconciler sent this copy, and the original may still exist
	Signals        int            `json:"signals,omitzero"`         // in a workflow's wake-up: how many signals the claim held when the wake-up was sent
	Unknown        jsontext.Value `json:",embed"`
}

// Message encodes the task. id is a TaskMessageID or CopyMessageID.
func (t Task) Message(id string, at time.Time) (Message, error) {
	return SealEvent(id, "/oneeffect/orchestrator", TypeTask, t.ExecutionID, at, t)
}

// ParseTask decodes and validates a task. Its errors wrap ErrPoison.
func ParseTask(body []byte) (Task, error) {
	t, ok := openAs[Task](body, TypeTask)
	if !ok {
		eventType, data, err := OpenEvent(body)
		if err != nil {
			return Task{}, err
		}
		if eventType != TypeTask {
			return Task{}, fmt.Errorf("%w: type is %q, want %s", ErrPoison, eventType, TypeTask)
		}
		if err := openData(eventType, data, &t); err != nil {
			return Task{}, err
		}
	}
	if err := errors.Join(CheckExecutionID(t.ExecutionID), CheckType(t.Type), t.checkFields()); err != nil {
		return Task{}, fmt.Errorf("%w: %w", ErrPoison, err)
	}
	return t, nil
}

func (t Task) checkFields() error {
	var errs []error
	if t.Run < 1 {
		errs = append(errs, fmt.Errorf("run is %d: it must be at least 1", t.Run))
	}
	if t.Payload == nil {
		errs = append(errs, errors.New("payload is missing"))
	}
	if t.Deadline.IsZero() || t.NotAfter.IsZero() {
		errs = append(errs, errors.New("deadline and notAfter are required"))
	}
	return errors.Join(errs...)
}

// Origin names the task of an existing queue in its events. It is zero for the orchestrator's tasks.
type Origin struct {
	Key           string `json:"key,omitzero"`
	MessageType   string `json:"messageType,omitzero"`
	TaskType      string `json:"taskType,omitzero"`
	CorrelationID string `json:"correlationId,omitzero"` // of the delivery that published the event
}

// Completed reports that an execution has completed, and where its result is.
type Completed struct {
	Origin
	ExecutionID   string         `json:"taskExecutionId"`
	Run           int            `json:"run"`
	Fence         int64          `json:"fence"` // the fencing token of the attempt that completed the claim
	ResultRef     string         `json:"resultRef"`
	ResultDigest  string         `json:"resultDigest"`     // sha256:… over the stored canonical result
	Warning       string         `json:"warning,omitzero"` // a defect of the result, such as a missing declared field
	ExecutionETag string         `json:"executionEtag"`
	Orchestration string         `json:"orchestrationId,omitzero"`
	Fenced        int64          `json:"fenced,omitzero"` // informational: the publishing worker's fence, if that worker lost the claim to a takeover
	Unknown       jsontext.Value `json:",embed"`
}

// Message encodes the completion event. Its id depends only on the execution, so a redelivered task publishes the
// event again under the same id.
func (c Completed) Message(at time.Time) (Message, error) {
	return SealEvent(c.ExecutionID+"/completed", "/oneeffect/worker", TypeCompleted, c.ExecutionID, at, c)
}

// Failed reports that an execution has failed finally. Outcome describes its effect: "none",
// "partial" (some steps were applied), "compensated" or "unknown".
type Failed struct {
	Origin
	ExecutionID   string         `json:"taskExecutionId"`
	Run           int            `json:"run"`
	Fence         int64          `json:"fence"`
	Reason        string         `json:"reason"`
	Description   string         `json:"description"`
	Outcome       string         `json:"outcome"`
	ExecutionETag string         `json:"executionEtag"`
	Orchestration string         `json:"orchestrationId,omitzero"`
	Fenced        int64          `json:"fenced,omitzero"` // informational: the publishing worker's fence, if that worker lost the claim to a takeover
	Unknown       jsontext.Value `json:",embed"`
}

// Message encodes the event.
func (f Failed) Message(at time.Time) (Message, error) {
	return SealEvent(fmt.Sprintf("%s/failed/%d", f.ExecutionID, f.Fence), "/oneeffect/worker", TypeFailed, f.ExecutionID, at, f)
}

// Event is a worker's report to the orchestrator. Exactly one field is set.
type Event struct {
	Completed *Completed
	Failed    *Failed
}

// ExecutionID returns the id of the event's execution.
func (e Event) ExecutionID() string {
	if e.Completed != nil {
		return e.Completed.ExecutionID
	}
	return e.Failed.ExecutionID
}

// Run returns the run that finished.
func (e Event) Run() int {
	if e.Completed != nil {
		return e.Completed.Run
	}
	return e.Failed.Run
}

// ExecutionETag returns the ETag that the task carried.
func (e Event) ExecutionETag() string {
	if e.Completed != nil {
		return e.Completed.ExecutionETag
	}
	return e.Failed.ExecutionETag
}

// Orchestration returns the id of the parent execution, if any.
func (e Event) Orchestration() string {
	if e.Completed != nil {
		return e.Completed.Orchestration
	}
	return e.Failed.Orchestration
}

// Fenced returns the fencing token of the worker that published the event, if another worker had taken over the claim
// by then. Otherwise it returns 0. The value is only informational.
func (e Event) Fenced() int64 {
	if e.Completed != nil {
		return e.Completed.Fenced
	}
	return e.Failed.Fenced
}

// Type returns the event type, which is also the message's Subject.
func (e Event) Type() string {
	if e.Completed != nil {
		return TypeCompleted
	}
	return TypeFailed
}

// Message encodes the event.
func (e Event) Message(at time.Time) (Message, error) {
	if e.Completed != nil {
		return e.Completed.Message(at)
	}
	return e.Failed.Message(at)
}

// ParseEvent decodes and validates a task event. Its errors wrap ErrPoison.
func ParseEvent(body []byte) (Event, error) {
	eventType, data, err := OpenEvent(body)
	if err != nil {
		return Event{}, err
	}
	switch eventType {
	case TypeCompleted:
		var c Completed
		if err := openData(eventType, data, &c); err != nil {
			return Event{}, err
		}
		if err := checkEvent(c.ExecutionID, c.Run, c.Fence, "resultDigest", c.ResultDigest); err != nil {
			return Event{}, err
		}
		return Event{Completed: &c}, nil
	case TypeFailed:
		var f Failed
		if err := openData(eventType, data, &f); err != nil {
			return Event{}, err
		}
		if err := checkEvent(f.ExecutionID, f.Run, f.Fence, "reason", f.Reason); err != nil {
			return Event{}, err
		}
		return Event{Failed: &f}, nil
	}
	return Event{}, fmt.Errorf("%w: type is %q, want %s or %s", ErrPoison, eventType, TypeCompleted, TypeFailed)
}

func checkEvent(id string, run int, fence int64, required, value string) error {
	err := CheckExecutionID(id)
	switch {
	case err != nil:
	case run < 1 || fence < 1:
		err = fmt.Errorf("run %d and fence %d: both must be at least 1", run, fence)
	case value == "":
		err = fmt.Errorf("%s is missing", required)
	default:
		return nil
	}
	return fmt.Errorf("%w: %w", ErrPoison, err)
}
