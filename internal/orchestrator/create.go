package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// besidePayload is an upper limit on the size of a task message without its payload.
const besidePayload = 2 << 10

const requestForm = `{"type":…, "payload":…} or {"tasks":[…]}, with optional "executionId" and "runAt"`

// request is the body of POST /v1/executions: one task, or a fan-out of several.
type request struct {
	task
	Tasks       []task `json:"tasks,omitzero"`
	ExecutionID string `json:"executionId,omitzero"`
	RunAt       string `json:"runAt,omitzero"`
}

type task struct {
	Type    string         `json:"type,omitzero"`
	Payload jsontext.Value `json:"payload,omitzero"`
}

func (o *Orchestrator) create(w http.ResponseWriter, r *http.Request) {
	var req request
	key, err := idempotencyKey(r)
	if err == nil {
		err = readBody(r, &req, requestForm, true)
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	stored, status, err := o.submit(r.Context(), &req, key)
	if id := stored.Execution.ExecutionID; id != "" {
		w.Header().Set("Location", "/v1/executions/"+id)
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.respond(w, r, status, storedView(stored), stored.ETag)
}

// submit stores an execution and dispatches it. It fills in req.ExecutionID. After an
// error, the result still names the execution if one may exist.
func (o *Orchestrator) submit(ctx context.Context, req *request, key string) (stored execution.Stored, status int, err error) {
	if req.ExecutionID == "" {
		if req.ExecutionID, err = o.idForKey(ctx, key); err != nil {
			return stored, 0, err
		}
	}
	e, entries, err := o.validate(ctx, *req)
	if err == nil && o.Format != nil {
		_, err = o.Format(ctx)
	}
	if err != nil {
		return stored, 0, err
	}
	etag, err := o.Store.Create(ctx, e, entries...)
	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrUnknown) {
		return o.existing(ctx, e, err)
	}
	if err != nil {
		return stored, 0, err
	}
	if len(e.Tasks) > 0 {
		o.fanOut(ctx, e, entries)
	} else if err := o.dispatch(ctx, e, entries[0], etag); err != nil {
		// The execution and its outbox entry are stored, so the relay sends it (O2, E6).
		o.Log.LogAttrs(ctx, slog.LevelWarn, "task dispatch failed; the outbox relay will retry", slog.String("task", e.ExecutionID), slog.Any("err", err))
	}
	return execution.Stored{Execution: e, ETag: etag}, http.StatusCreated, nil
}

// existing decides a request from the stored execution (O1). If that is our own write,
// whose response was lost, the relay sends its task.
func (o *Orchestrator) existing(ctx context.Context, e execution.Execution, cause error) (execution.Stored, int, error) {
	stored, err := o.Store.Load(ctx, e.ExecutionID)
	switch {
	case errors.Is(err, message.ErrNotFound): // not applied, or not at this replica yet
		return execution.Stored{Execution: e}, 0, errors.Join(cause, message.ErrTransient)
	case err != nil:
		return execution.Stored{Execution: e}, 0, errors.Join(cause, err)
	case !stored.Execution.SameRequest(e):
		return stored, 0, problem{KeyReused, "this key or executionId was used for another request, whose execution exists: use a new key only if this is a separate task"}
	case errors.Is(cause, message.ErrUnknown) && stored.Execution.CreatedAt.Equal(e.CreatedAt):
		return stored, http.StatusCreated, nil
	}
	return stored, http.StatusOK, nil
}

// validate turns a request into an execution, with an outbox entry for each task.
func (o *Orchestrator) validate(ctx context.Context, req request) (execution.Execution, []execution.Entry, error) {
	var none execution.Execution
	runAt, err := parseTime("runAt", req.RunAt)
	if err != nil {
		return none, nil, err
	}
	e, entries, err := newExecution(req, time.Now().UTC())
	if err == nil {
		err = e.Schedule(runAt)
	}
	if err != nil {
		return none, nil, problem{InvalidExecution, err.Error()}
	}
	switch {
	case !e.RunAt.IsZero():
		err = o.requireUpgrade(ctx, "runAt")
	case req.hasLargeInteger() || slices.ContainsFunc(req.Tasks, task.hasLargeInteger):
		err = o.requireUpgrade(ctx, "an integer beyond 2^53")
	}
	if err != nil {
		return none, nil, err
	}
	e.TraceParent, e.History[0].By = traceparent(ctx), PrincipalOf(ctx).Name
	for i, entry := range entries {
		sent := e
		if len(e.Tasks) > 0 {
			sent.ExecutionID, sent.Type, sent.Payload, sent.Orchestration = entry.Child, e.Tasks[i].Type, e.Tasks[i].Payload, e.ExecutionID
		}
		if err := o.sendable(sent, entry); err != nil {
			return none, nil, err
		}
	}
	return e, entries, nil
}

// sendable rejects a task that Cosmos DB or Service Bus would not accept.
func (o *Orchestrator) sendable(e execution.Execution, entry execution.Entry) error {
	if message.TooDeep(e.Payload) {
		return problem{InvalidExecution, fmt.Sprintf("the payload is nested more than %d levels deep, which Cosmos DB rejects: flatten it, or store the data elsewhere and send a reference", message.MaxDepth)}
	}
	if len(e.Payload)+besidePayload <= o.MaxMessage {
		return nil
	}
	m, err := taskFor(e, entry, execution.ETag(make([]byte, 64))) // as long as a real ETag, and longer
	if err != nil {
		return problem{InvalidExecution, err.Error()}
	}
	if len(m.Body) > o.MaxMessage {
		return problem{BodyTooLarge, fmt.Sprintf("the task message would have %d bytes, and the limit is %d (-max-message): store the data elsewhere and send a reference", len(m.Body), o.MaxMessage)}
	}
	return nil
}

func newExecution(req request, now time.Time) (execution.Execution, []execution.Entry, error) {
	id := req.ExecutionID
	if err := message.CheckExecutionID(id); err != nil {
		return execution.Execution{}, nil, fmt.Errorf("%s; to deduplicate by arbitrary text, send it as Idempotency-Key instead", idError(err))
	}
	if len(req.Tasks) > 0 || req.Tasks != nil && req.Type == "" {
		return newOrchestration(id, req, now)
	}
	part, err := req.part()
	if err != nil {
		return execution.Execution{}, nil, err
	}
	entry := execution.OutboxEntry(id, message.TaskMessageID(id, 1), 1)
	e := execution.New(id, part.Type, part.Payload, part.Request, now)
	e.Digits = message.Digits(part.Payload)
	return e, []execution.Entry{entry}, nil
}

// idError describes an invalid ID by the field's name in the API, not in a message.
func idError(err error) string {
	return strings.Replace(err.Error(), "taskExecutionId", "executionId", 1)
}

func newOrchestration(id string, req request, now time.Time) (execution.Execution, []execution.Entry, error) {
	if req.Type != "" || req.Payload != nil && req.Payload.Kind() != 'n' {
		return execution.Execution{}, nil, errors.New("give either type and payload, or tasks")
	}
	parts := make([]execution.Child, len(req.Tasks))
	for i, t := range req.Tasks {
		var err error
		if parts[i], err = t.part(); err != nil {
			return execution.Execution{}, nil, fmt.Errorf("tasks[%d]: %w", i, err)
		}
	}
	whole, err := json.Marshal(parts)
	if err != nil {
		return execution.Execution{}, nil, err
	}
	fingerprint, err := claim.Fingerprint(execution.TypeOrchestration, whole)
	if err != nil {
		return execution.Execution{}, nil, err
	}
	e, entries, err := execution.NewOrchestration(id, parts, fingerprint, now)
	e.Digits = message.Digits(whole)
	return e, entries, err
}

func (t task) hasLargeInteger() bool { return message.HasLargeInteger(t.Payload) }

// part validates a task and computes its fingerprint.
func (t task) part() (execution.Child, error) {
	if t.Payload == nil {
		t.Payload = jsontext.Value("{}")
	}
	if err := message.CheckType(t.Type); err != nil {
		return execution.Child{}, err
	}
	fingerprint, err := claim.Fingerprint(t.Type, t.Payload)
	return execution.Child{Type: t.Type, Payload: t.Payload, Request: fingerprint}, err
}
