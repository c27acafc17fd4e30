package api

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"

	"oneeffect/internal/core/claim"
	ops "oneeffect/internal/operate/operator"
)

// The default and the largest number of tasks on a page. The search reads each one's whole claim.
const (
	taskPageSize    = 50
	maxTaskPageSize = 200
)

// ParseTaskFilter reads the query of GET /v1/tasks, except for its source and limit.
func ParseTaskFilter(query url.Values) (f ops.TaskFilter, _ error) {
	for _, name := range []string{"since", "until", "after"} {
		if len(query[name]) > 1 {
			return f, problem{InvalidRequest, name + " is repeated: give it at most once"}
		}
	}
	f = ops.TaskFilter{Types: query["type"], After: query.Get("after"), Limit: taskPageSize}
	var labelErr, statusErr, sinceErr, untilErr error
	f.Labels, labelErr = ops.ParseLabels(query["label"])
	f.Statuses, statusErr = ops.ParseStatuses(query["status"])
	f.Since, sinceErr = parseTime("since", query.Get("since"))
	f.Until, untilErr = parseTime("until", query.Get("until"))
	if err := cmp.Or(labelErr, statusErr, sinceErr, untilErr, f.Check()); err != nil {
		return f, problem{InvalidRequest, err.Error()}
	}
	return f, nil
}

func (t Tasks) list(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	if query.Get("source") == "" || len(query["source"]) > 1 {
		return problem{InvalidRequest, "the query must name one source, as QUEUE or TOPIC/subscriptions/NAME"}
	}
	filter, err := ParseTaskFilter(query)
	limit, limitErr := number(r, "limit", 1, maxTaskPageSize, taskPageSize)
	if err := cmp.Or(err, limitErr); err != nil {
		return err
	}
	filter.Limit = int(limit)
	return t.withSource(w, r, func(r *http.Request, source addressedTask) error {
		page, err := ops.Recent(r.Context(), source.Operator, source.ConsumerName(), filter)
		if errors.Is(err, claim.ErrLabelsNotIndexed) {
			return problem{NotPossible, err.Error()}
		} else if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, page)
	})
}
