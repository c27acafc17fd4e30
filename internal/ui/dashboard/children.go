package dashboard

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
)

const childrenPath = sourcesPath + "/children"

type childrenPage struct {
	layout
	queues.ChildPage
	Source string
}

// children shows a page of all children of a task. The task's own page lists only the first few of each step.
func (s *Server) children(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	source, err := s.queue(r, query.Get("source"))
	data := childrenPage{layout: s.layout(r, "Children", sourcesPath), Source: strings.ToLower(query.Get("source"))}
	if message.CheckExecutionID(query.Get("claim")) != nil {
		err = invalid("claim must be the id of a claim: open this list from the page of its task")
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
		defer cancel()
		from, _ := strconv.Atoi(query.Get("from")) // 0 selects the first page
		data.ChildPage, err = source.Children(ctx, query.Get("claim"), from, queuePageSize)
	}
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	s.render(w, r, http.StatusOK, "children.html", data)
}
