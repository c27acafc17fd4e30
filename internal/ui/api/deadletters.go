package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

const (
	deadLetterPageSize = 20
	listTimeout        = 25 * time.Second // below taskctl's timeout of 30 s, so that taskctl receives the cause of the error
	bulkTimeout        = 2 * time.Minute
	bulkForm           = `{"reason":…, "filter":{"key":…, "type":…, "reason":…, "cause":…, "verdict":…, "since":…, "until":…, "unreadable":…, "ids":[…], "sequences":[…]}, "dryRun":…, "limit":…, "from":…}`
)

// deadLetters lists dead letters in sequence order.
func (srv *Server) deadLetters(w http.ResponseWriter, r *http.Request) error {
	from, err := number(r, "from", 0, math.MaxInt64, 0)
	limit, err2 := number(r, "limit", 1, deadletter.MaxPage, deadLetterPageSize)
	filter, err3 := srv.readFilter(r)
	if err := errors.Join(err, err2, err3); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), listTimeout)
	defer cancel()
	letters, next, err := deadletter.Select(ctx, srv.Orchestrator.DeadLetterSource(), filter, from, int(limit))
	if err != nil {
		return err
	}
	var page wire.DeadLetterPage
	for _, t := range letters {
		if !deadletter.OfExecution(t.DeadLetter) && !PrincipalOf(r.Context()).May(Operate) {
			t.Preview = "" // the role Read may see executions, but not other messages that were sent to the queue
		}
		page.DeadLetters = append(page.DeadLetters, t.DeadLetter)
	}
	if next > 0 {
		query := r.URL.Query()
		query.Set("from", strconv.FormatInt(next, 10))
		query.Set("limit", strconv.FormatInt(limit, 10))
		page.Next = "/v1/dead-letters?" + query.Encode()
		w.Header().Set("Link", "<"+page.Next+`>; rel="next"`)
	}
	return writeJSON(w, http.StatusOK, page)
}

// messageFilters are the query parameters that filter a dead-letter list without a Cosmos DB read per message.
var messageFilters = []string{"key", "type", "reason", "cause", "since", "until", "unreadable"}

func (srv *Server) readFilter(r *http.Request) (none deadletter.TaskFilter, err error) {
	query := r.URL.Query()
	for name, values := range query {
		if len(values) > 1 {
			return none, problem{InvalidRequest, name + " is repeated: give one value"}
		}
		if values[0] == "" {
			return none, deadletter.EmptyFieldError(name)
		}
	}
	f := deadletter.Filter{Key: query.Get("key"), Type: query.Get("type"), Reason: query.Get("reason"), Cause: query.Get("cause"), Verdict: query.Get("verdict")}
	since, err := parseTime("since", query.Get("since"))
	until, err2 := parseTime("until", query.Get("until"))
	unreadable, err3 := boolean(r, "unreadable")
	if err := cmp.Or(err, err2, err3); err != nil {
		return none, err
	}
	f.Since, f.Until, f.Unreadable = since, until, unreadable
	return srv.taskFilter(r.Context(), f)
}

// taskFilter validates a filter, and finds the executions that have the filter's key. The key may also be the ID
// of an execution.
func (srv *Server) taskFilter(ctx context.Context, f deadletter.Filter) (deadletter.TaskFilter, error) {
	if err := checkFilter(f); err != nil {
		return deadletter.TaskFilter{}, err
	}
	return srv.TaskFilter(ctx, f, withCaller(ctx, nil))
}

func checkFilter(f deadletter.Filter) error {
	switch {
	case f.Verdict != "" && !slices.Contains(deadletter.Verdicts(), f.Verdict):
		return problem{InvalidRequest, fmt.Sprintf("unknown verdict %+.64q: use one of %q", f.Verdict, deadletter.Verdicts())}
	case len(f.Key) > maxKey:
		return problem{InvalidRequest, fmt.Sprintf("key has %d bytes: use at most %d", len(f.Key), maxKey)}
	case len(f.Sequences) > deadletter.MaxBulk:
		return problem{InvalidRequest, fmt.Sprintf("the filter has %d sequences: give at most %d", len(f.Sequences), deadletter.MaxBulk)}
	case len(f.IDs) > deadletter.MaxBulk:
		return problem{InvalidRequest, fmt.Sprintf("the filter has %d ids: give at most %d", len(f.IDs), deadletter.MaxBulk)}
	}
	return nil
}

func (srv *Server) deadLetterGroups(w http.ResponseWriter, r *http.Request) error {
	filter, err := srv.readFilter(r)
	if err != nil {
		return err
	}
	allowTime(w, bulkTimeout)
	summary, err := deadletter.Summarise(r.Context(), srv.Orchestrator.DeadLetterSource(), filter)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, summary)
}

func (srv *Server) readBulk(r *http.Request) (req deadletter.BulkRequest, by tasks.Actor, err error) {
	var body struct {
		wire.BulkRequest
		Filter *deadletter.Filter `json:"filter"` // required; unlike wire.Filter, this type rejects empty fields
	}
	switch err = readBody(r, &body, bulkForm, true); {
	case err != nil:
	case body.Filter == nil:
		err = problem{InvalidRequest, `filter is required: use {} to select every dead letter`}
	case body.Limit < 0 || body.Limit > deadletter.MaxBulk || body.From < 0:
		err = problem{InvalidRequest, fmt.Sprintf("limit must be 1 to %d, and from must not be negative", deadletter.MaxBulk)}
	case (body.IfNotFound || body.SameDownstream) && path.Base(r.URL.Path) != "replay":
		err = problem{InvalidRequest, "ifNotFound and sameDownstream apply only to a replay"}
	default:
		if by, err = operator(r, body.Reason, !body.DryRun); err == nil {
			req.Filter, err = srv.taskFilter(r.Context(), *body.Filter)
		}
	}
	req.BulkRequest = body.BulkRequest
	return req, by, err
}

// bulk returns the HTTP handler of a bulk replay or discard of dead letters.
func (srv *Server) bulk(run func(context.Context, deadletter.Source, deadletter.BulkRequest, tasks.Actor, func(error) string) (wire.BulkResponse, error)) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		req, by, err := srv.readBulk(r)
		if err != nil {
			return err
		}
		allowTime(w, bulkTimeout)
		ctx, cancel := context.WithTimeout(r.Context(), bulkTimeout)
		defer cancel()
		response, err := run(ctx, srv.Orchestrator.DeadLetterSource(), req, by, func(err error) string { return srv.problemFor(ctx, r.URL.Path, err).detail })
		if err != nil {
			return err
		}
		_ = concurrency.ForEach(len(response.Results), readConcurrency, func(i int) error { // it returns no error
			if result := &response.Results[i]; !mayReadAll(ctx) && (result.ExecutionID == "" || !srv.mayReadID(ctx, result.ExecutionID)) {
				*result = statusOfBulkResult(*result)
			}
			return nil
		})
		return writeJSON(w, http.StatusOK, response)
	}
}
