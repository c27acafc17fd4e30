package dashboard

import (
	"net/http"
	"net/url"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/operate/advice"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/diagram"
)

// executionPage is the page of one execution.
type executionPage struct {
	layout
	Task     task
	Timeline diagram.Timeline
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
	var v api.View
	etag, err := s.call(r, http.MethodGet, executionPath(id), nil, nil, &v)
	if err == nil {
		err = s.get(r, executionPath(id)+"/timeline", &data.Timeline)
	}
	if err != nil {
		s.renderError(w, r, "/", err)
		return
	}
	body := showPayload(v.Payload, executionPath(id))
	if v.Erasure != nil || len(v.Children) > 0 { // each child has its own payload
		body = nil
	}
	if len(v.Children) > 0 && v.Status == execution.Running {
		etag = "*" // a parent's ETag changes whenever a child finishes, which must not prevent a cancel
	}
	data.Task = task{
		Situation: advice.OfExecution(v), Body: body, Timeline: drawTimeline(data.Timeline), CanOperate: data.CanOperate,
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
