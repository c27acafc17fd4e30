package dashboard

import (
	"net/http"
	"net/url"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/apiclient"
)

// executionPage is the page of one execution.
type executionPage struct {
	layout
	Task     task
	Timeline tasks.Timeline
	Done     string // the success message
}

func executionAddress(id string) string { return "/executions/" + url.PathEscape(id) }

// showExecution renders the page of an execution in its current state. If the operator's form submission was
// rejected, the page also shows that error.
func (s *Server) showExecution(w http.ResponseWriter, r *http.Request, id string, rejected rejectedForm) {
	if s.showOnlyError(w, r, "/", rejected) {
		return
	}
	data := executionPage{layout: s.layout(r, id, "/")}
	data.LastEventID = s.Live.LastEventID()
	v, err := s.executions.Find(r.Context(), tasks.Ref{ID: id}, tasks.ForAdvice)
	if err == nil {
		data.Timeline, err = s.executions.Timeline(r.Context(), tasks.Ref{ID: id})
	}
	if err != nil {
		s.renderError(w, r, "/", err)
		return
	}
	body, etag := showPayload(v.Payload, apiclient.ExecutionPath(id)), v.ETag
	if v.Erasure != nil || len(v.Children) > 0 { // each child has its own payload
		body = nil
	}
	if len(v.Children) > 0 && v.Status == tasks.Running {
		etag = "*" // a parent's ETag changes whenever a child finishes, which must not prevent a cancel
	}
	data.Task = task{
		Situation: advice.Of(v), Body: body, Timeline: drawTimeline(data.Timeline), CanOperate: data.CanOperate,
		target: func(s advice.Step) (string, []field) {
			switch {
			case s.Do == advice.Show:
				return executionAddress(s.Task), nil
			case s.Do == advice.Resume:
				return "/types/resume", []field{{"type", v.Type}}
			case pathOf(s) == "":
				return "", nil
			}
			return executionAddress(id) + "/" + pathOf(s), []field{{"etag", etag}}
		},
		rejected: rejected, eraseAddress: executionAddress(id) + "/erase",
	}
	if data.Problem = rejected.problem; data.Problem == nil {
		data.Done = confirmations[r.URL.Query().Get("done")]
	}
	s.render(w, r, rejected.status(), "execution.html", data)
}

// submitExecution handles a form on the page of an execution.
func (s *Server) submitExecution(w http.ResponseWriter, r *http.Request, id string) {
	a, err := s.submit(w, r, func(r *http.Request, c *change) error {
		c.source, c.task, c.version = s.executions, tasks.Ref{ID: id}, r.PostForm.Get("etag")
		return nil
	})
	switch {
	case tasks.KindOf(err) == tasks.NotFound:
		s.renderError(w, r, "/", err)
	case err != nil:
		s.showExecution(w, r, id, s.rejected(r, err))
	case r.PostForm.Get("back") == deadLettersPath:
		http.Redirect(w, r, deadLettersPath+"?done="+url.QueryEscape(id), http.StatusSeeOther)
	default:
		http.Redirect(w, r, executionAddress(id)+"?done="+a.confirmation, http.StatusSeeOther)
	}
}
