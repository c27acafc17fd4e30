package api

import (
	"cmp"
	"net/http"
	"net/url"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
)

// The default and the largest number of tasks on a page. The search reads each one's whole claim.
const (
	taskPageSize    = 50
	maxTaskPageSize = 200
)

// ParseTaskFilter reads the query of GET /v1/tasks, except for its source and limit.
func ParseTaskFilter(query url.Values) (f tasks.Filter, _ error) {
	for _, name := range []string{"since", "until", "after", "signal"} {
		if len(query[name]) > 1 {
			return f, tasks.Invalid.New(name + " is repeated: give it at most once")
		}
	}
	f = tasks.Filter{Types: query["type"], Waiting: query["waiting"], Signal: query.Get("signal"), After: query.Get("after"), Limit: taskPageSize}
	var labelErr, statusErr, sinceErr, untilErr error
	f.Labels, labelErr = tasks.ParseLabels(query["label"])
	f.Statuses, statusErr = tasks.ParseStatuses(query["status"])
	f.Since, sinceErr = parseTime("since", query.Get("since"))
	f.Until, untilErr = parseTime("until", query.Get("until"))
	if err := cmp.Or(labelErr, statusErr, sinceErr, untilErr, queues.CheckFilter(f)); err != nil {
		return f, tasks.Invalid.Of(err)
	}
	return f, nil
}

func listTasks(w http.ResponseWriter, r *http.Request, source *queues.Source) error {
	filter, err := ParseTaskFilter(r.URL.Query())
	limit, limitErr := number(r, "limit", 1, maxTaskPageSize, taskPageSize)
	if err := cmp.Or(err, limitErr); err != nil {
		return err
	}
	filter.Limit = int(limit)
	page, err := source.List(r.Context(), filter)
	return writeResult(w, page, err)
}

func listSchedules(w http.ResponseWriter, r *http.Request, source *queues.Source) error {
	if err := source.CheckRegistered(); err != nil {
		return err
	}
	views, err := source.Schedules(r.Context())
	return writeResult(w, map[string][]queues.ScheduleView{"schedules": views}, err)
}

func (t Tasks) overview(w http.ResponseWriter, r *http.Request, source *queues.Source) error {
	if len(r.URL.Query()["period"]) > 1 {
		return problem{InvalidRequest, "period is repeated: give it at most once"}
	}
	period, err := overview.ParsePeriod(r.URL.Query().Get("period"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, t.Overview.Read(r.Context(), source, period, overview.Patient)) // a program does not reload
}
