package dashboard

import (
	"errors"
	"log/slog"
	"net/http"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/queues"
)

// problem is an error as a page shows it.
type problem apiclient.Error

func (p *problem) Error() string { return p.Title + ": " + p.Detail }

// problems has the status and title of each kind of rejection.
var problems = map[tasks.Kind]problem{
	tasks.Invalid:      {Status: http.StatusBadRequest, Title: "Invalid request"},
	tasks.InvalidTask:  {Status: http.StatusUnprocessableEntity, Title: "Rejected"},
	tasks.TooLarge:     {Status: http.StatusUnprocessableEntity, Title: "Too large"},
	tasks.KeyReused:    {Status: http.StatusUnprocessableEntity, Title: "Rejected"},
	tasks.NotPermitted: {Status: http.StatusForbidden, Title: "Not permitted"},
	tasks.NotFound:     {Status: http.StatusNotFound, Title: "Not found"},
	tasks.Ambiguous:    {Status: http.StatusConflict, Title: "Rejected"},
	tasks.Refused:      {Status: http.StatusConflict, Title: "Rejected"},
	tasks.Changed:      {Status: http.StatusConflict},
	tasks.Later:        {Status: http.StatusConflict, Title: "Not possible yet"},
}

// problemOf returns the error to show the user for err. The text of a failure of Service Bus or Cosmos DB may name
// resources, but no secret.
func (s *Server) problemOf(r *http.Request, err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	kind := tasks.KindOf(err)
	p := problems[kind]
	p.Detail = err.Error()
	if response, ok := errors.AsType[*apiclient.Error](err); ok {
		p = problem(*response)
	}
	switch {
	case kind == tasks.Changed:
		return stale(p.Status)
	case kind == tasks.UnexpectedValue:
		return unexpectedValue(errors.New(p.Detail))
	case kind == tasks.Incomplete:
		return unavailable(p.Detail + "; send this form again to finish the " + actionOf(r) + ", before you do the task's work in another way")
	case errors.Is(err, queues.ErrNoTarget):
		p.Title, p.Detail = "No retry queue", p.Detail+": "+queues.UseRetryQueue
	case p.Status != 0:
	case errors.Is(err, message.ErrNotFound):
		p.Status, p.Title = http.StatusNotFound, "Not found"
	case errors.Is(err, apiclient.ErrInvalidResponse):
		s.opts.Log.LogAttrs(r.Context(), slog.LevelError, "cannot render dashboard page", slog.String("path", r.URL.Path), slog.Any("err", err))
		p = problem{Status: http.StatusInternalServerError, Title: "Failed", Detail: "the API's response cannot be read; see the orchestrator's log"}
	default:
		p.Status, p.Title = http.StatusBadGateway, "Failed"
	}
	return &p
}
