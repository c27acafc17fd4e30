package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/deadletter"
	"oneeffect/internal/execution"
)

const (
	deadLetterPageSize = 20
	listTimeout        = 25 * time.Second // taskctl waits 30, and could not then name the cause
	bulkTimeout        = 2 * time.Minute
	bulkForm           = `{"reason":…, "filter":{"key":…, "type":…, "reason":…, "cause":…, "verdict":…, "since":…, "until":…, "unreadable":…, "ids":[…], "sequences":[…]}, "dryRun":…, "limit":…, "from":…}`
)

// DeadLetterPage is the response of GET /v1/dead-letters.
type DeadLetterPage struct {
	DeadLetters []deadletter.Task `json:"deadLetters"`
	Next        string            `json:"next,omitzero"`
}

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
	tasks, next, err := deadletter.Select(ctx, srv.Orchestrator.DeadLetterSource(), filter, from, int(limit))
	if err != nil {
		return err
	}
	for i, t := range tasks {
		if !t.OfExecution() && !PrincipalOf(r.Context()).May(Operate) {
			tasks[i].Preview = "" // the role Read covers executions, not whatever was sent to the queue
		}
	}
	page := DeadLetterPage{DeadLetters: tasks}
	if next > 0 {
		query := r.URL.Query()
		query.Set("from", strconv.FormatInt(next, 10))
		query.Set("limit", strconv.FormatInt(limit, 10))
		page.Next = "/v1/dead-letters?" + query.Encode()
		w.Header().Set("Link", "<"+page.Next+`>; rel="next"`)
	}
	return writeJSON(w, http.StatusOK, page)
}

// messageFilters are the filters that need no read per message.
var messageFilters = []string{"key", "type", "reason", "cause", "since", "until", "unreadable"}

func (srv *Server) readFilter(r *http.Request) (f deadletter.Filter, err error) {
	query := r.URL.Query()
	for name, values := range query {
		if len(values) > 1 {
			return f, problem{InvalidRequest, name + " is repeated: give one value"}
		}
		if values[0] == "" {
			return f, deadletter.EmptyFieldError(name)
		}
	}
	f = deadletter.Filter{Key: query.Get("key"), Type: query.Get("type"), Reason: query.Get("reason"), Cause: query.Get("cause"), Verdict: deadletter.Verdict(query.Get("verdict"))}
	if f.Since, err = parseTime("since", query.Get("since")); err != nil {
		return f, err
	}
	if f.Until, err = parseTime("until", query.Get("until")); err != nil {
		return f, err
	}
	if f.Unreadable, err = boolean(r, "unreadable"); err != nil {
		return f, err
	}
	if err = checkFilter(f); err == nil {
		err = srv.resolveKey(r.Context(), &f)
	}
	return f, err
}

// resolveKey finds the executions that a filter's key stands for. As in a list, the ID of an
// execution stands in for its key.
func (srv *Server) resolveKey(ctx context.Context, f *deadletter.Filter) error {
	if f.Key == "" {
		return nil
	}
	found, err := srv.withKey(ctx, f.Key, nil)
	f.Executions = map[string]bool{f.Key: true}
	for _, s := range found {
		f.Executions[s.ExecutionID] = true
	}
	return err
}

// verdicts is in the order in which the API's error lists them.
var verdicts = []deadletter.Verdict{
	deadletter.Inert, deadletter.PayloadConflict, deadletter.AlreadyDone, deadletter.HorizonExpired,
	deadletter.OutcomeUnknown, deadletter.RejectionStored, deadletter.HandlerChanged, deadletter.Safe,
}

func checkFilter(f deadletter.Filter) error {
	switch {
	case f.Verdict != "" && !slices.Contains(verdicts, f.Verdict):
		return problem{InvalidRequest, fmt.Sprintf("unknown verdict %+.64q: use one of %q", f.Verdict, verdicts)}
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

func readBulk(r *http.Request) (req deadletter.BulkRequest, by execution.Operator, err error) {
	switch err = readBody(r, &req, bulkForm, true); {
	case err != nil:
	case req.Filter == nil:
		err = problem{InvalidRequest, `filter is required: use {} to select every dead letter`}
	case req.Limit < 0 || req.Limit > deadletter.MaxBulk || req.From < 0:
		err = problem{InvalidRequest, fmt.Sprintf("limit must be 1 to %d, and from must not be negative", deadletter.MaxBulk)}
	default:
		by, err = operator(r, req.Reason, !req.DryRun)
		err = cmp.Or(err, checkFilter(*req.Filter))
	}
	return req, by, err
}

// bulk returns the handler of a bulk command.
func (srv *Server) bulk(run func(context.Context, deadletter.Source, deadletter.BulkRequest, execution.Operator, func(error) string) (deadletter.BulkResponse, error)) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		req, by, err := readBulk(r)
		if err == nil {
			err = srv.resolveKey(r.Context(), req.Filter)
		}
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
		return writeJSON(w, http.StatusOK, response)
	}
}
