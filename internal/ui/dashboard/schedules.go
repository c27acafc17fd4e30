package dashboard

import (
	"context"
	"encoding/json/jsontext"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oneeffect/internal/core/schedule"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

const schedulesPath = sourcesPath + "/schedules"

type schedulesPage struct {
	layout
	Tabs       sourceTabs
	Schedules  []queues.ScheduleView
	Registered bool // the source has a current worker
}

// Key returns the key of the task of a scheduled time.
func (schedulesPage) Key(taskType string, due time.Time) string { return schedule.Key(taskType, due) }

// schedules shows what "taskctl schedules" prints, with the error of a rejected form, if any.
func (s *Server) schedules(w http.ResponseWriter, r *http.Request, rejected rejectedForm) {
	if s.showOnlyError(w, r, sourcesPath, rejected) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	source, err := s.queue(r, r.URL.Query().Get("source"))
	data := schedulesPage{layout: s.layout(r, "Schedules", sourcesPath), Tabs: sourceTabs{strings.ToLower(r.URL.Query().Get("source")), schedulesPath}}
	if err == nil {
		data.Schedules, err = source.Schedules(ctx)
	}
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data.Problem, data.Registered = rejected.problem, source.CheckRegistered() == nil
	s.render(w, r, rejected.status(), "schedules.html", data)
}

// readSkippedTime reads the form that runs a skipped time. It accepts only a time that the page would offer now.
func readSkippedTime(ctx context.Context, source *queues.Source, form url.Values) (queues.StartRequest, error) {
	views, err := source.Schedules(ctx)
	if err != nil {
		return queues.StartRequest{}, err
	}
	for _, v := range views {
		for _, due := range v.NotRun {
			if key := schedule.Key(v.Type, due); key == form.Get("key") {
				return queues.StartRequest{Ref: tasks.Ref{Key: key}, Type: v.Type, Payload: jsontext.Value("null")}, nil
			}
		}
	}
	return queues.StartRequest{}, tasks.Refused.New("that time is not a recently skipped time without a task, so it may have started meanwhile: search for its key")
}
