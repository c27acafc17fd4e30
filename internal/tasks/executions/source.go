// Package executions is the tasks.Source of an orchestrator. It calls the orchestrator's HTTP API, so that the API's roles
// and rules apply to every front end. It adds what a person needs besides: a task may be named by its key, and an action
// applies only to the run that the person means.
package executions

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
)

// Source is the tasks.Source of an orchestrator. It is safe for concurrent use.
//
// An error response is returned as an *apiclient.Error, inside a tasks.Error if it is a rejection.
type Source struct {
	Conn    *apiclient.Conn
	Patient *apiclient.Conn // for the requests that may take minutes, such as an erase; nil: Conn
	Warn    func(string)    // may be nil
}

var _ tasks.Source = (*Source)(nil)

// kinds has the tasks.Kind of each problem type that is a rejection.
var kinds = map[string]tasks.Kind{
	"invalid-request":   tasks.Invalid,
	"invalid-execution": tasks.InvalidTask,
	"body-too-large":    tasks.TooLarge,
	"unexpected-value":  tasks.UnexpectedValue,
	"key-reused":        tasks.KeyReused,
	"not-permitted":     tasks.NotPermitted,
	"no-such-resource":  tasks.NotFound,
	"not-possible":      tasks.Refused,
	"changed":           tasks.Changed,
}

// send makes a request, and decodes its response. Unknown fields are ignored, because the orchestrator may be newer.
func send[T any](ctx context.Context, conn *apiclient.Conn, r apiclient.Request) (result T, resp apiclient.Response, err error) {
	resp, err = conn.Do(ctx, r, &result)
	if e, ok := errors.AsType[*apiclient.Error](err); ok {
		if kind := kinds[strings.TrimPrefix(e.Type, apiclient.TypePrefix)]; kind != 0 {
			err = kind.Of(e.Fix.For(err))
		}
	}
	return result, resp, err
}

func get[T any](ctx context.Context, conn *apiclient.Conn, path string) (T, error) {
	result, _, err := send[T](ctx, conn, apiclient.Request{Path: path, Retry: true})
	return result, err
}

// sendTo makes a request whose path follows that of an execution, and whose response is that execution.
func sendTo(ctx context.Context, conn *apiclient.Conn, id string, r apiclient.Request) (tasks.Task, error) {
	r.Path = apiclient.ExecutionPath(id) + r.Path
	t, resp, err := send[tasks.Task](ctx, conn, r)
	t.ExecutionID, t.ETag, t.Response = id, resp.ETag, resp.Body
	return t, err
}

func ifMatch(etag string) http.Header { return apiclient.OptionalHeader("If-Match", etag) }

func (s *Source) patient() *apiclient.Conn { return cmp.Or(s.Patient, s.Conn) }

func (s *Source) warn(text string) {
	if s.Warn != nil {
		s.Warn(text)
	}
}
