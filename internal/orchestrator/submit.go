package orchestrator

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// DefaultMaxMessage is the default limit of a task message, in bytes. It leaves room for headers on the Standard tier.
const DefaultMaxMessage = 240 << 10

// maxEnvelope is an upper limit on the size of a task message without its payload.
const maxEnvelope = 2 << 10

// Submission requests one task, or a fan-out of several.
type Submission struct {
	ExecutionID string
	Task
	Tasks []Task
	RunAt time.Time // when the task is due; zero means now
	By    string    // the caller, for the history
	Key   string    // the idempotency key, for display and search
}

// Task is the type and payload of one submitted task.
type Task struct {
	Type    string         `json:"type,omitzero"`
	Payload jsontext.Value `json:"payload,omitzero"`
}

// Submit stores an execution and sends its task. created is false if an earlier submission has stored the execution
// (O1). Even after an error, stored has the execution's id if the execution may exist.
func (o *Orchestrator) Submit(ctx context.Context, req Submission) (stored execution.Stored, created bool, err error) {
	e, entries, err := req.execution(observe.Traceparent(ctx), o.MaxMessage)
	if err != nil {
		return stored, false, err
	}
	var etag execution.ETag
	if o.reserveMark(e) {
		etag, err = o.submitMarked(ctx, e, entries[0])
	} else {
		etag, err = o.submitWithEntries(ctx, e, entries)
	}
	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrUnknown) {
		return o.existing(ctx, e, err)
	}
	if err != nil {
		return stored, false, err
	}
	return execution.Stored{Execution: e, ETag: etag}, true, nil
}

// submitWithEntries stores an execution with its outbox entries and sends their tasks.
func (o *Orchestrator) submitWithEntries(ctx context.Context, e execution.Execution, entries []execution.Entry) (execution.ETag, error) {
	etag, err := o.Store.Create(ctx, e, entries...)
	if err != nil {
		return "", err
	}
	if len(e.Children) > 0 {
		o.fanOut(ctx, e, entries)
	} else if err := o.dispatch(ctx, e, entries[0], etag); err != nil {
		o.logUndispatched(ctx, e, err)
	}
	return etag, nil
}

// logUndispatched reports a failed send. The submission succeeds, because the relay sends the task (O2, E6).
func (o *Orchestrator) logUndispatched(ctx context.Context, e execution.Execution, err error) {
	o.Log.LogAttrs(ctx, slog.LevelWarn, "task dispatch failed; the outbox relay will retry", slog.String("task", e.ExecutionID), slog.String("type", e.Type), slog.Any("err", err))
}

// existing handles a submission whose create has failed, by reading the execution with its ID (orchestrator/O1). The
// bool result is true if this submission did create that execution, and only the response was lost. The outbox relay
// then sends the task.
func (o *Orchestrator) existing(ctx context.Context, e execution.Execution, cause error) (execution.Stored, bool, error) {
	stored, err := o.Store.Load(ctx, e.ExecutionID)
	switch {
	case errors.Is(err, message.ErrNotFound): // the create was not applied, or has not reached this replica yet
		return execution.Stored{Execution: e}, false, errors.Join(cause, message.ErrTransient)
	case err != nil:
		return execution.Stored{Execution: e}, false, errors.Join(cause, err)
	case !stored.Execution.SameRequest(e):
		return stored, false, tasks.KeyReused.New("this key or executionId was used for another request, whose execution exists: use a new key only if this is a separate task")
	case errors.Is(cause, message.ErrUnknown) && stored.Execution.CreatedAt.Equal(e.CreatedAt):
		return stored, true, nil
	}
	return stored, false, nil
}

// Check returns the error with which Submit rejects req whatever the database contains. maxMessage is the
// orchestrator's MaxMessage.
func (req Submission) Check(maxMessage int) error {
	_, _, err := req.execution("", maxMessage)
	return err
}

// execution turns a request into an execution, with an outbox entry for each task.
func (req Submission) execution(traceParent string, maxMessage int) (execution.Execution, []execution.Entry, error) {
	var none execution.Execution
	e, entries, err := newExecution(req, time.Now().UTC())
	if err == nil {
		err = e.Delay(req.RunAt)
	}
	if err != nil {
		return none, nil, tasks.InvalidTask.Of(err)
	}
	e.TraceParent, e.History[0].By = traceParent, req.By
	e.Key, e.KeyFromValues = execution.BusinessKey(req.Key), execution.KeyFromValues(req.Key)
	for i, entry := range entries {
		sent := e
		if len(e.Children) > 0 {
			sent.ExecutionID, sent.Type, sent.Payload, sent.ParentID = entry.Child, e.Children[i].Type, e.Children[i].Payload, e.ExecutionID
		}
		if err := sendable(sent, entry, maxMessage); err != nil {
			return none, nil, err
		}
	}
	return e, entries, nil
}

// sendable rejects a task that Cosmos DB or Service Bus would not accept.
func sendable(e execution.Execution, entry execution.Entry, maxMessage int) error {
	if message.TooDeep(e.Payload) {
		return tasks.InvalidTask.Errorf("the payload is nested more than %d levels deep, which Cosmos DB rejects: flatten it, or store the data elsewhere and send a reference", message.MaxDepth)
	}
	if len(e.Payload)+maxEnvelope <= maxMessage {
		return nil
	}
	// The message will contain the execution's ETag, which is not known yet. Measure it with a dummy that is longer
	// than any real ETag.
	m, err := taskFor(e, entry, execution.ETag(make([]byte, 64)))
	if err != nil {
		return tasks.InvalidTask.Of(err)
	}
	if len(m.Body) > maxMessage {
		return tasks.TooLarge.Errorf("the task message would have %d bytes, and the limit is %d (-max-message): store the data elsewhere and send a reference", len(m.Body), maxMessage)
	}
	return nil
}

func newExecution(req Submission, now time.Time) (execution.Execution, []execution.Entry, error) {
	id := req.ExecutionID
	if err := CheckID(id); err != nil {
		return execution.Execution{}, nil, fmt.Errorf("%w; to deduplicate by arbitrary text, send it as Idempotency-Key instead", err)
	}
	if len(req.Tasks) > 0 || req.Tasks != nil && req.Type == "" {
		return newParent(id, req, now)
	}
	child, err := req.child()
	if err != nil {
		return execution.Execution{}, nil, err
	}
	entry := execution.OutboxEntry(id, message.TaskMessageID(id, 1), 1)
	e := execution.New(id, child.Type, child.Payload, child.Request, now)
	e.Digits = message.Digits(child.Payload)
	return e, []execution.Entry{entry}, nil
}

// CheckID validates an execution ID. Its error calls the field "executionId", as in a submit request.
func CheckID(id string) error {
	if err := message.CheckExecutionID(id); err != nil {
		return errors.New(strings.Replace(err.Error(), "taskExecutionId", "executionId", 1))
	}
	return nil
}

func newParent(id string, req Submission, now time.Time) (execution.Execution, []execution.Entry, error) {
	if req.Type != "" || req.Payload != nil && req.Payload.Kind() != 'n' {
		return execution.Execution{}, nil, errors.New("give either type and payload, or tasks")
	}
	children := make([]execution.Child, len(req.Tasks))
	for i, t := range req.Tasks {
		var err error
		if children[i], err = t.child(); err != nil {
			return execution.Execution{}, nil, fmt.Errorf("tasks[%d]: %w", i, err)
		}
	}
	encoded, err := json.Marshal(children)
	if err != nil {
		return execution.Execution{}, nil, err
	}
	fingerprint, err := claim.Fingerprint(execution.TypeOrchestration, encoded)
	if err != nil {
		return execution.Execution{}, nil, err
	}
	e, entries, err := execution.NewParent(id, children, fingerprint, now)
	e.Digits = message.Digits(encoded)
	return e, entries, err
}

// child validates a task, and returns its type, payload and fingerprint as an execution.Child.
func (t Task) child() (execution.Child, error) {
	if t.Payload == nil {
		t.Payload = jsontext.Value("{}")
	}
	if err := message.CheckType(t.Type); err != nil {
		return execution.Child{}, err
	}
	fingerprint, err := claim.Fingerprint(t.Type, t.Payload)
	return execution.Child{Type: t.Type, Payload: t.Payload, Request: fingerprint}, err
}
