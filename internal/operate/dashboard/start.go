package dashboard

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/decoder"
)

// startTimeout limits the start of a task, which may peek at the dead letters.
const startTimeout = 2 * time.Minute

type startPage struct {
	layout
	Tabs         sourceTabs
	Setup        registry.Setup
	MessageTypes []string
	Entered      url.Values // the values of a rejected form
}

// Typed reports whether a message's type is part of its task's identity.
func (p startPage) Typed() bool { return p.Setup.TypeFrom != decoder.NoType }

// startForm shows the form that starts a task, with its values and error if it was rejected.
func (s *Server) startForm(w http.ResponseWriter, r *http.Request, rejected rejectedForm) {
	if s.showOnlyError(w, r, sourcesPath, rejected) {
		return
	}
	source, err := s.source(r, r.URL.Query().Get("source"))
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data := startPage{layout: s.layout(r, "Start a task", sourcesPath), Tabs: sourceTabs{source.Name, api.StartFormPath}, Entered: rejected.form}
	data.Problem = rejected.problem
	data.Setup, _ = source.WorkflowSetup()
	data.MessageTypes, _ = source.MessageTypes(r.Context(), data.Setup) // after an error, the form only lacks the suggestions
	s.render(w, r, rejected.status(), "start.html", data)
}

// readStart reads the form that starts a task. Operator.Start validates the key and the types.
func readStart(_ context.Context, _ Source, form url.Values) (operator.StartRequest, error) {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	to := operator.Address{Key: field("key"), MessageType: field("messageType"), Untyped: form.Has("untyped")}
	if to.Untyped && to.MessageType != "" {
		return operator.StartRequest{}, invalid("either enter a message type, or select “The producer’s messages have no type”")
	}
	payload := jsontext.Value(cmp.Or(field("payload"), "null"))
	if err := payload.Compact(); err != nil {
		return operator.StartRequest{}, invalid("the payload is not valid JSON: " + err.Error())
	}
	return operator.StartRequest{Address: to, Type: field("type"), Payload: payload, Again: form.Has("again")}, nil
}

// startTask returns the change that starts the task which read finds in a form, as "taskctl start" does.
func (s *Server) startTask(read func(context.Context, Source, url.Values) (operator.StartRequest, error)) taskChange {
	return func(r *http.Request, source Source, _ string, a *action) error {
		ctx, cancel := context.WithTimeout(r.Context(), startTimeout)
		defer cancel()
		request, err := read(ctx, source, r.PostForm)
		if err != nil {
			return err
		}
		request.PeekLetters = true
		setup, _ := source.WorkflowSetup()
		started, err := source.Start(ctx, setup, request)
		if err != nil {
			return startProblem(err)
		}
		s.logAction(r, "start", source, started.ClaimID, 1)
		a.key, a.done = started.Key, "Task "+started.Outcome()+"."
		if started.Warning != "" {
			a.warnings = []string{started.Warning}
		}
		return nil
	}
}

func notStarted(status int, detail string) *problem {
	return &problem{Status: status, Title: "Not started", Detail: detail}
}

// startProblem converts the error of a start for display.
func startProblem(err error) error {
	switch _, rejected := errors.AsType[operator.StartError](err); {
	case rejected:
		return notStarted(http.StatusUnprocessableEntity, err.Error())
	case errors.Is(err, operator.ErrStartLater), errors.Is(err, message.ErrUpgradeRequired):
		return notStarted(http.StatusConflict, err.Error())
	}
	return unavailable(err.Error() + "; the task may have started: send this form again with the same key, which starts it once")
}
