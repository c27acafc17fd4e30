package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// listPage is the list of executions.
type listPage struct {
	layout
	tasks.ExecutionPage // its Next is the address of the next page of the dashboard
	Statuses            []statusCheckbox
	Type                string
	Text                string
	First               bool // this is the first page, the only one that gets live updates
	Filtered            bool
}

// statusCheckbox is one option of the status filter.
type statusCheckbox struct {
	Value   tasks.Status
	Checked bool
}

// list shows executions. A search for an exact ID redirects to that execution, whatever its
// age.
func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	data := listPage{layout: s.layout(r, "Executions", "/"), Type: query.Get("type"), Text: query.Get("q"), First: query.Get("after") == ""}
	// Get the event ID before reading the list, so that live updates cover any change in between.
	data.LastEventID = s.Live.LastEventID()
	if s.executionExists(r, data.Text) {
		http.Redirect(w, r, executionAddress(data.Text), http.StatusSeeOther)
		return
	}
	apiQuery := url.Values{"details": {"true"}}
	for _, name := range []string{"status", "type", "q", "caller", "after", "limit"} {
		for _, value := range query[name] {
			if value != "" {
				apiQuery.Add(name, value)
			}
		}
	}
	for _, status := range tasks.Statuses() {
		data.Statuses = append(data.Statuses, statusCheckbox{status, slices.Contains(query["status"], string(status))})
	}
	data.Filtered = apiQuery.Has("status") || apiQuery.Has("type") || apiQuery.Has("q")
	err := s.call(r, "/v1/executions?"+apiQuery.Encode(), nil, &data.ExecutionPage)
	// If the page is empty, older executions may still match, so read one more page.
	if first := data.ExecutionPage; err == nil && len(first.Executions) == 0 && first.Next != "" {
		data.ExecutionPage = tasks.ExecutionPage{}
		err = s.call(r, first.Next, nil, &data.ExecutionPage)
		data.AsOf, data.Warning = first.AsOf, first.Warning
	}
	if err != nil {
		s.renderError(w, r, "/", err)
		return
	}
	data.Next = strings.Replace(data.Next, "/v1/executions?", "/?", 1)
	s.render(w, r, http.StatusOK, "list.html", data)
}

// executionExists reports whether text is the ID of an execution.
func (s *Server) executionExists(r *http.Request, text string) bool {
	if message.CheckExecutionID(text) != nil {
		return false
	}
	_, err := s.executions.Find(r.Context(), tasks.Ref{ID: text}, tasks.Alone)
	return err == nil
}
