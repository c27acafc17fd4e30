package api

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	ops "oneeffect/internal/operate/operator"
)

// TaskPath starts the routes for a task of an existing queue.
const TaskPath = "/v1/task"

const (
	taskTimeout  = 2 * time.Minute // a cancel waits for the task's holder, and an erase peeks at the whole queue
	readyTimeout = 2 * time.Second
)

//go:embed tasks.openapi.json
var tasksOpenAPI []byte

// Tasks is the console's API, which starts, lists, reads, cancels, signals and erases the tasks of existing queues.
type Tasks struct {
	// Operator returns the operator of a source for the caller in ctx, or nil if the console does not serve that source.
	// replayDelay is how long after a call an assertion about it is rejected.
	Operator func(ctx context.Context, source string) (_ *ops.Operator, replayDelay time.Duration, _ error)
	// Overview returns the overview of a source that the console serves.
	Overview func(r *http.Request, source string, period time.Duration) (SourceOverview, error)
	Ready    func(context.Context) error
	Log      *slog.Logger
}

// Handler returns the HTTP interface that tasks.openapi.json describes. It has the limits and errors of
// [Server.Handler], and does not authenticate either.
func (t Tasks) Handler() http.Handler {
	address := []string{"source", "key", "messageType"}
	return serveResources([]resource{
		{path: TaskPath + "s", get: t.list, query: []string{"source", "label", "status", "type", "since", "until", "limit", "after"}},
		{path: TaskPath + "s/overview", get: t.overview, query: []string{"source", "period"}},
		{path: TaskPath, get: t.withTask(t.get), query: address},
		{path: TaskPath + "/start", post: t.withTask(t.start), postQuery: address},
		{path: TaskPath + "/cancel", post: t.withTask(t.cancel), postQuery: address},
		{path: TaskPath + "/signal", post: t.withTask(t.signal), postQuery: address},
		{path: TaskPath + "/erase", post: t.withTask(t.erase), postQuery: address},
		{path: TaskPath + "s/schedules", get: t.schedules, query: []string{"source"}},
		{path: TaskPath + "/openapi.json", get: serveDocument(tasksOpenAPI)}, // next to an orchestrator, which has /openapi.json
		{path: "/openapi.json", get: serveDocument(tasksOpenAPI)},
		{path: "/livez", get: serveLive},
		{path: "/readyz", get: t.ready},
	}, newBodyBudget(DefaultRequestBytes), t.fail, TaskPath+"/openapi.json lists the console's routes")
}

// addressedTask is the task that a request's query names.
type addressedTask struct {
	*ops.Operator
	setup       registry.Setup
	to          ops.Address
	replayDelay time.Duration
}

func (t Tasks) withTask(handle func(http.ResponseWriter, *http.Request, addressedTask) error) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		query := r.URL.Query()
		source, to := query.Get("source"), ops.Address{Key: query.Get("key"), MessageType: query.Get("messageType")}
		to.Untyped = to.MessageType == "" && query.Has("messageType")
		if source == "" || strings.TrimSpace(to.Key) == "" || len(query["source"]) > 1 || len(query["key"]) > 1 || len(query["messageType"]) > 1 {
			return problem{InvalidRequest, "the query must name one task: give one source, one key and at most one messageType"}
		}
		return t.withSource(w, r, func(r *http.Request, task addressedTask) error {
			task.to = to
			task.setup, _ = task.WorkflowSetup()
			if len(task.setup.Types) == 0 { // only a registration shows how the workers derive a claim's id
				return problem{Unavailable, fmt.Sprintf("no worker of %s has registered a handler: start the worker, and retry the request", source)}
			}
			return handle(w, r, task)
		})
	}
}

// withSource calls handle with the operator of the source that the query names, and with a deadline.
func (t Tasks) withSource(w http.ResponseWriter, r *http.Request, handle func(*http.Request, addressedTask) error) error {
	allowTime(w, taskTimeout)
	ctx, cancel := context.WithTimeout(r.Context(), taskTimeout)
	defer cancel()
	source := r.URL.Query().Get("source")
	op, replayDelay, err := t.Operator(ctx, source)
	if err != nil {
		return err
	} else if op == nil { // not 404, which a caller would take for a task without a claim
		return problem{NotPermitted, fmt.Sprintf("this console does not serve the source %+.100q: give one of its sources, as QUEUE or TOPIC/subscriptions/NAME", source)}
	}
	w.Header().Set("Cache-Control", "no-store")
	return handle(r.WithContext(ctx), addressedTask{Operator: op, replayDelay: replayDelay})
}

func (Tasks) get(w http.ResponseWriter, r *http.Request, task addressedTask) error {
	stored, err := task.ReadKey(r.Context(), task.setup, task.to)
	if err != nil {
		return err
	}
	task.NoteDeadStarts(r.Context(), &stored)
	return writeJSON(w, http.StatusOK, ops.ViewOf(stored, task.Family(r.Context(), &stored.Claim)))
}

func (t Tasks) start(w http.ResponseWriter, r *http.Request, task addressedTask) error {
	body := struct {
		Type    string         `json:"type"`
		Payload jsontext.Value `json:"payload"`
		Again   bool           `json:"again"`
	}{Payload: jsontext.Value("null")}
	if err := readBody(r, &body, `{"type":…, "payload":…, "again":…}`, true); err != nil {
		return err
	}
	started, err := task.Start(r.Context(), task.setup, ops.StartRequest{Address: task.to, Type: body.Type, Payload: body.Payload, Again: body.Again})
	if err != nil {
		return err
	}
	task.LogAction(r.Context(), t.Log, "start", started.ClaimID, 1, "") // also a repeat, whose first request may have failed after its send
	if !started.Sent {
		return writeJSON(w, http.StatusOK, started.View())
	}
	return writeJSON(w, http.StatusAccepted, started.View())
}

func (t Tasks) cancel(w http.ResponseWriter, r *http.Request, task addressedTask) error {
	request, err := readCancel(r, task.replayDelay)
	if err != nil {
		return err
	}
	done, err := task.CancelKey(r.Context(), task.setup, task.to, request)
	if err != nil {
		return err
	}
	task.LogAction(r.Context(), t.Log, "cancel", done.Claim.ID, 1, request.Reason)
	if done.Leftover != nil { // no error, because they cannot run
		t.Log.LogAttrs(r.Context(), slog.LevelWarn, "dead letters of a cancelled task may remain", slog.String("task", done.Claim.ID), slog.Any("err", done.Leftover))
	}
	if !mayReadAll(r.Context()) {
		return writeJSON(w, http.StatusOK, statusOfCancelled(done.View(), task.to))
	}
	return writeJSON(w, http.StatusOK, done.View())
}

func (t Tasks) signal(w http.ResponseWriter, r *http.Request, task addressedTask) error {
	var body struct {
		Name  string         `json:"name"`
		Value jsontext.Value `json:"value"`
	}
	key, err := idempotencyKey(r)
	if err := cmp.Or(err, readBody(r, &body, `{"name":…, "value":…}`, true)); err != nil {
		return err
	}
	if err := message.CheckSignal(body.Name); err != nil {
		return problem{InvalidRequest, err.Error()}
	}
	receipt, err := task.SignalKey(r.Context(), task.setup, task.to, ops.SignalRequest{Name: body.Name, Value: body.Value, Key: unquoteKey(key), MustDecode: true})
	if err != nil {
		return err
	}
	if receipt.Warning != "" && !mayReadAll(r.Context()) {
		receipt.Warning = withheldWarning
	}
	if receipt.Repeated {
		return writeJSON(w, http.StatusOK, receipt)
	}
	task.LogAction(r.Context(), t.Log, "signal", receipt.ExecutionID, 1, "")
	return writeJSON(w, http.StatusAccepted, receipt)
}

func (t Tasks) erase(w http.ResponseWriter, r *http.Request, task addressedTask) error {
	reason, err := readReason(r)
	if err != nil {
		return err
	}
	done, err := task.EraseKey(r.Context(), task.setup, task.to, ops.EraseRequest{Reason: reason})
	if len(done.Claims) > 0 {
		task.LogAction(r.Context(), t.Log, "erase", done.Claims[0].ID, len(done.Claims), reason)
	}
	if err != nil {
		return err
	}
	if !mayReadAll(r.Context()) {
		return writeJSON(w, http.StatusOK, statusOfErased(done.Report()))
	}
	return writeJSON(w, http.StatusOK, done.Report())
}

func readCancel(r *http.Request, replayDelay time.Duration) (request ops.CancelRequest, _ error) {
	var body struct {
		Reason   string `json:"reason"`
		Asserted bool   `json:"assertNothingApplied"`
		Run      int    `json:"run"`
	}
	if err := readBody(r, &body, `{"reason":…, "assertNothingApplied":…, "run":…}`, false); err != nil {
		return request, err
	}
	if body.Asserted {
		request.Assertion = &claim.Assertion{Run: body.Run, Delay: replayDelay}
	} else if body.Run != 0 {
		return request, problem{InvalidRequest, "run requires assertNothingApplied"}
	}
	by, err := operator(r, strings.TrimSpace(body.Reason), false)
	request.Reason, request.Early = by.Reason, true
	return request, err
}

func readReason(r *http.Request) (string, error) {
	var body wire.Action
	if err := readBody(r, &body, reasonForm, false); err != nil {
		return "", err
	}
	by, err := operator(r, strings.TrimSpace(body.Reason), true)
	return by.Reason, err
}

func (t Tasks) ready(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if err := t.Ready(ctx); err != nil {
		t.Log.LogAttrs(ctx, slog.LevelWarn, "not ready", slog.Any("err", err))
		return problem{Unavailable, "the claims container cannot be read: the console's log names the cause"}
	}
	return serveLive(w, r)
}

// fail writes the error response for err. The details of a failure of Azure go to the log, not to the caller.
func (t Tasks) fail(w http.ResponseWriter, r *http.Request, err error) {
	p := problem{rejectionOfTask(err), err.Error()}
	if p.kind == "" {
		t.Log.LogAttrs(r.Context(), slog.LevelWarn, "request failed", slog.String("path", r.URL.Path), slog.Any("err", err))
		p = problem{Unavailable, "the request has not finished, and the console's log names the cause: retry it, a signal with the same Idempotency-Key"}
		if errors.Is(err, message.ErrNotFound) || errors.Is(err, message.ErrRefused) && !errors.Is(err, message.ErrUnknown) {
			p = problem{StoreRefused, "Cosmos DB or Service Bus rejected an operation: remove the cause that the console's log names, and repeat the request"}
		}
		for _, state := range []error{claim.ErrStopPending, ops.ErrMessagesRemain} {
			if errors.Is(err, state) {
				p.detail = state.Error() + "; " + p.detail
			}
		}
	}
	if p.kind == Unavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeProblem(w, p.document())
}

// rejectionOfTask returns the problem type of an error whose text is meant for the caller, or "".
func rejectionOfTask(err error) Problem {
	p, isProblem := asProblem(err)
	signal, isSignal := errors.AsType[ops.SignalError](err)
	start, isStart := errors.AsType[ops.StartError](err)
	_, isRead := errors.AsType[ops.ReadError](err)
	_, isCancel := errors.AsType[ops.CancelError](err)
	_, isErase := errors.AsType[ops.EraseError](err)
	switch {
	case isProblem:
		return p.kind
	case start.Conflict:
		return KeyReused
	case isStart && errors.Is(err, delivery.ErrTooLarge):
		return BodyTooLarge
	case isStart:
		return InvalidExecution
	case errors.Is(err, ops.ErrStartLater), errors.Is(err, message.ErrUpgradeRequired):
		return Unavailable
	case errors.Is(err, ops.ErrNoTask):
		return NoSuchResource
	case isRead:
		return InvalidRequest
	case signal.Unexpected:
		return UnexpectedValue
	case signal.Temporary:
		return Unavailable
	case errors.Is(err, journal.ErrSignalTooLarge):
		return BodyTooLarge
	case errors.Is(err, ops.ErrSignalKeyReused):
		return KeyReused
	case isCancel, isErase, isSignal && !signal.Incomplete:
		return NotPossible
	}
	return ""
}
