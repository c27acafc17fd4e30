package dashboard

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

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
	source, err := s.queue(r, r.URL.Query().Get("source"))
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data := startPage{layout: s.layout(r, "Start a task", sourcesPath), Tabs: sourceTabs{source.Name(), api.StartFormPath}, Entered: rejected.form}
	data.Problem = rejected.problem
	data.Setup, _ = source.WorkflowSetup()
	data.MessageTypes, _ = source.MessageTypes(r.Context()) // after an error, the form only lacks the suggestions
	s.render(w, r, rejected.status(), "start.html", data)
}

// readStart reads the form that starts a task. Source.Start validates the key and the types.
func readStart(_ context.Context, _ *queues.Source, form url.Values) (queues.StartRequest, error) {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	to := tasks.Ref{Key: field("key"), MessageType: field("messageType"), Untyped: form.Has("untyped")}
	if to.Untyped && to.MessageType != "" {
		return queues.StartRequest{}, invalid("either enter a message type, or select “The producer’s messages have no type”")
	}
	payload := jsontext.Value(cmp.Or(field("payload"), "null"))
	if err := payload.Compact(); err != nil {
		return queues.StartRequest{}, invalid("the payload is not valid JSON: " + err.Error())
	}
	return queues.StartRequest{Ref: to, Type: field("type"), Payload: payload, Again: form.Has("again")}, nil
}

// submitStart returns the handler of a form that starts the task which read finds in it, as "taskctl start" does. After
// an error, it shows formPage again.
func (s *Server) submitStart(read func(context.Context, *queues.Source, url.Values) (queues.StartRequest, error), formPage func(http.ResponseWriter, *http.Request, rejectedForm)) http.HandlerFunc {
	start := func(r *http.Request, a *action) error {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		source, err := s.queue(r, r.URL.Query().Get("source"))
		if err != nil {
			return err
		}
		request, err := read(ctx, source, r.PostForm)
		if err != nil {
			return err
		}
		request.PeekLetters = true
		started, err := source.Start(ctx, request)
		if err != nil && tasks.KindOf(err) == 0 {
			return unavailable(err.Error() + "; the task may have started: send this form again with the same key, which starts it once")
		}
		if a.key, a.done = started.Key, "Task "+started.Outcome()+"."; started.Warning != "" {
			a.warnings = []string{started.Warning}
		}
		return err
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if a, err := s.actions.await(w, r, start); err != nil {
			formPage(w, r, s.rejected(r, err))
		} else {
			http.Redirect(w, r, findAddress(a.key)+"&action="+a.id(), http.StatusSeeOther)
		}
	}
}
