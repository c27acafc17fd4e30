package api

import (
	"context"
	_ "embed"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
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
	Sources  queues.Directory
	Overview *overview.Board
	Log      *slog.Logger
}

// Handler returns the HTTP interface that tasks.openapi.json describes. It has the limits and errors of
// [Server.Handler], and does not authenticate either.
func (t Tasks) Handler() http.Handler {
	address := []string{"source", "key", "messageType"}
	return serveResources([]resource{
		{path: TaskPath + "s", get: t.withSource(listTasks), query: []string{"source", "label", "status", "type", "waiting", "signal", "since", "until", "limit", "after"}},
		{path: TaskPath + "s/overview", get: t.withSource(t.overview), query: []string{"source", "period"}},
		{path: TaskPath, get: t.withTask(getTask), query: address},
		{path: TaskPath + "/start", post: t.withTask(startTask), postQuery: address},
		{path: TaskPath + "/cancel", post: t.withTask(cancelTask), postQuery: address},
		{path: TaskPath + "/signal", post: t.withTask(signalTask), postQuery: address},
		{path: TaskPath + "/erase", post: t.withTask(eraseTask), postQuery: address},
		{path: TaskPath + "s/schedules", get: t.withSource(listSchedules), query: []string{"source"}},
		{path: TaskPath + "/openapi.json", get: serveDocument(tasksOpenAPI)}, // next to an orchestrator, which has /openapi.json
		{path: "/openapi.json", get: serveDocument(tasksOpenAPI)},
		{path: "/livez", get: serveLive},
		{path: "/readyz", get: t.ready},
	}, newBodyBudget(DefaultRequestBytes), t.fail, TaskPath+"/openapi.json lists the console's routes")
}

// withSource calls handle with the source that the query names, and with a deadline.
func (t Tasks) withSource(handle func(http.ResponseWriter, *http.Request, *queues.Source) error) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		names := r.URL.Query()["source"]
		if len(names) != 1 || names[0] == "" {
			return problem{InvalidRequest, "the query must name one source, as QUEUE or TOPIC/subscriptions/NAME"}
		}
		allowTime(w, taskTimeout)
		ctx, cancel := context.WithTimeout(r.Context(), taskTimeout)
		defer cancel()
		source, err := queues.Named(ctx, t.Sources, names[0])
		if tasks.KindOf(err) == tasks.NotFound { // not 404, which a caller would take for a task without a claim
			return problem{NotPermitted, err.Error() + ": give one of its sources, as QUEUE or TOPIC/subscriptions/NAME"}
		} else if err != nil {
			return err
		}
		w.Header().Set("Cache-Control", "no-store")
		return handle(w, r.WithContext(ctx), source)
	}
}

// withTask is withSource for a query that also names a task.
func (t Tasks) withTask(handle func(http.ResponseWriter, *http.Request, *queues.Source, tasks.Ref) error) handlerFunc {
	return t.withSource(func(w http.ResponseWriter, r *http.Request, source *queues.Source) error {
		query := r.URL.Query()
		task := tasks.Ref{Key: query.Get("key"), MessageType: query.Get("messageType")}
		task.Untyped = task.MessageType == "" && query.Has("messageType")
		if strings.TrimSpace(task.Key) == "" || len(query["key"]) > 1 || len(query["messageType"]) > 1 {
			return problem{InvalidRequest, "the query must name one task: give one source, one key and at most one messageType"}
		}
		return handle(w, r, source, task)
	})
}

// ready checks Cosmos DB alone, because tasks can be read without Service Bus.
func (t Tasks) ready(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if _, err := t.Sources.Sources(ctx); err != nil {
		t.Log.LogAttrs(ctx, slog.LevelWarn, "not ready", slog.Any("err", err))
		return problem{Unavailable, "the claims container cannot be read: the console's log names the cause"}
	}
	return serveLive(w, r)
}

// fail writes the error response for err. The details of a failure of Azure go to the log, not to the caller.
func (t Tasks) fail(w http.ResponseWriter, r *http.Request, err error) {
	p, shown := asProblem(err)
	if !shown {
		t.Log.LogAttrs(r.Context(), slog.LevelWarn, "request failed", slog.String("path", r.URL.Path), slog.Any("err", err))
		p = problem{Unavailable, "the request has not finished, and the console's log names the cause: retry it, a signal with the same Idempotency-Key"}
		if errors.Is(err, message.ErrNotFound) || errors.Is(err, message.ErrRefused) && !errors.Is(err, message.ErrUnknown) {
			p = problem{StoreRefused, "Cosmos DB or Service Bus rejected an operation: remove the cause that the console's log names, and repeat the request"}
		}
		p.detail = strings.TrimPrefix(tasks.ErrorOf(err).State+"; "+p.detail, "; ")
	}
	if p.kind == Unavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeProblem(w, p.document())
}
