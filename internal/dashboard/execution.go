package dashboard

import (
	"html/template"
	"net/http"
	"net/url"

	"oneeffect/internal/api"
	"oneeffect/internal/diagram"

	"github.com/go-json-experiment/json/jsontext"
)

// executionPage is the page of one execution.
type executionPage struct {
	layout
	Execution        api.View
	ETag             string
	Timeline         diagram.Timeline
	Diagram          diagram.Diagram
	SVG              template.HTML
	Payload          string
	PayloadTruncated bool
	Done             string     // the success message
	RejectedAction   string     // the action that the API rejected
	Form             url.Values // the rejected form's values
}

// OffersAssertion reports whether the replay form lets the operator assert that the failed
// call was not applied.
func (p executionPage) OffersAssertion() bool {
	return p.Execution.Uncertain() || p.Execution.Replay != nil && !p.Execution.Replay.NotBefore.IsZero()
}

// CanRunAgain reports whether a replay or a resolve of a failed task can start a run.
func (p executionPage) CanRunAgain() bool {
	return p.Execution.Replay == nil || !p.Execution.Replay.Barred
}

// CanComplete reports whether a resolve may complete the execution.
func (p executionPage) CanComplete() bool {
	return p.Execution.WorkflowResolve == nil || !p.Execution.WorkflowResolve.Compensating
}

// CancelCondition is the If-Match of the cancel form. A parent's ETag changes with every
// child that finishes, which must not prevent its cancel.
func (p executionPage) CancelCondition() string {
	if len(p.Execution.Children) > 0 {
		return "*"
	}
	return p.ETag
}

// FormValue returns what the user entered in a rejected form, so that it need not be retyped.
func (p executionPage) FormValue(action, field string) string {
	if p.RejectedAction != action {
		return ""
	}
	return p.Form.Get(field)
}

// maxPayload is the number of payload bytes that a page shows.
const maxPayload = 16 << 10

func (s *Server) execution(w http.ResponseWriter, r *http.Request, escaped string) {
	id, err := url.PathUnescape(escaped)
	if err != nil {
		s.opts.API.ServeHTTP(w, r)
		return
	}
	s.showExecution(w, r, id, http.StatusOK, rejectedForm{})
}

// showExecution renders the current execution, with the error of a rejected form, if any.
func (s *Server) showExecution(w http.ResponseWriter, r *http.Request, id string, status int, rejected rejectedForm) {
	if s.showOnlyError(w, r, "/", rejected) {
		return
	}
	data := executionPage{layout: s.layout(r, id, "/"), RejectedAction: rejected.action, Form: rejected.form}
	data.LastEventID = s.Live.LastEventID()
	etag, err := s.call(r, http.MethodGet, executionPath(id), nil, nil, &data.Execution)
	if err == nil {
		err = s.get(r, executionPath(id)+"/timeline", &data.Timeline)
	}
	if err != nil {
		s.renderError(w, r, "/", err)
		return
	}
	data.ETag, data.Problem = etag, rejected.problem
	data.Diagram = diagram.Of(data.Timeline)
	data.SVG = template.HTML(diagram.SVG(data.Diagram)) //nolint:gosec // the SVG escapes all input (diagram/G3)
	data.Payload, data.PayloadTruncated = pretty(data.Execution.Payload)
	if rejected.problem == nil {
		data.Done = confirmations[r.URL.Query().Get("done")]
	}
	s.render(w, r, status, "execution.html", data)
}

func pretty(payload jsontext.Value) (text string, truncated bool) {
	if len(payload) > maxPayload {
		return string(payload[:maxPayload]), true
	}
	indented := payload.Clone()
	if err := indented.Indent(jsontext.WithIndent("  ")); err != nil {
		return string(payload), false
	}
	return string(indented), false
}
