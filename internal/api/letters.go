package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
)

const (
	lettersPage = 20
	bulkTimeout = 2 * time.Minute
	bulkForm    = `{"reason":…, "filter":{"type":…, "reason":…, "cause":…, "verdict":…, "since":…, "until":…, "unreadable":…, "sequences":[…]}, "dryRun":…, "limit":…, "from":…}`
)

// LetterPage is the response of GET /v1/dead-letters.
type LetterPage struct {
	DeadLetters []orchestrator.Letter `json:"deadLetters"`
	Next        string                `json:"next,omitzero"`
}

// deadLetters lists dead letters in sequence order. It locks and changes nothing (O4).
func (o *Server) deadLetters(w http.ResponseWriter, r *http.Request) {
	from, err := number(r, "from", 0, math.MaxInt64, 0)
	limit, err2 := number(r, "limit", 1, orchestrator.MaxLettersPage, lettersPage)
	filter, err3 := letterFilterOf(r)
	if err := errors.Join(err, err2, err3); err != nil {
		o.fail(w, r, err)
		return
	}
	letters, next, err := o.Orchestrator.SelectLetters(r.Context(), filter, from, int(limit))
	if err != nil {
		o.fail(w, r, err)
		return
	}
	page := LetterPage{DeadLetters: letters}
	if next > 0 {
		query := r.URL.Query()
		query.Set("from", strconv.FormatInt(next, 10))
		query.Set("limit", strconv.FormatInt(limit, 10))
		page.Next = "/v1/dead-letters?" + query.Encode()
		w.Header().Set("Link", "<"+page.Next+`>; rel="next"`)
	}
	o.writeJSON(w, r, http.StatusOK, page)
}

// letterParameters are the filters that need only the message.
var letterParameters = []string{"type", "reason", "cause", "since", "until", "unreadable"}

func letterFilterOf(r *http.Request) (f orchestrator.LetterFilter, err error) {
	query := r.URL.Query()
	for name, values := range query {
		if len(values) > 1 {
			return f, problem{InvalidRequest, name + " is repeated: give one value"}
		}
		if values[0] == "" {
			return f, orchestrator.EmptyFilter(name)
		}
	}
	f = orchestrator.LetterFilter{Type: query.Get("type"), Reason: query.Get("reason"), Cause: query.Get("cause"), Verdict: orchestrator.Verdict(query.Get("verdict"))}
	if f.Since, err = parseTime("since", query.Get("since")); err != nil {
		return f, err
	}
	if f.Until, err = parseTime("until", query.Get("until")); err != nil {
		return f, err
	}
	if f.Unreadable, err = boolean(r, "unreadable"); err != nil {
		return f, err
	}
	return f, f.Check()
}

func (o *Server) letterGroups(w http.ResponseWriter, r *http.Request) {
	filter, err := letterFilterOf(r)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	summary, err := o.Orchestrator.GroupLetters(r.Context(), filter)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.writeJSON(w, r, http.StatusOK, summary)
}

func readBulk(r *http.Request) (req orchestrator.BulkRequest, by execution.Operator, err error) {
	switch err = readBody(r, &req, bulkForm, true); {
	case err != nil:
	case req.Filter == nil:
		err = problem{InvalidRequest, `filter is required: use {} to select every dead letter`}
	case req.Limit < 0 || req.Limit > orchestrator.MaxBulk || req.From < 0:
		err = problem{InvalidRequest, fmt.Sprintf("limit must be 1 to %d, and from must not be negative", orchestrator.MaxBulk)}
	default:
		by, err = operator(r, req.Reason, !req.DryRun)
		err = cmp.Or(err, req.Filter.Check())
	}
	return req, by, err
}

// bulk returns the handler of a bulk command.
func (o *Server) bulk(run func(context.Context, orchestrator.BulkRequest, execution.Operator, func(error) string) (orchestrator.BulkResponse, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, by, err := readBulk(r)
		if err != nil {
			o.fail(w, r, err)
			return
		}
		allowTime(w, bulkTimeout)
		ctx, cancel := context.WithTimeout(r.Context(), bulkTimeout)
		defer cancel()
		response, err := run(ctx, req, by, func(err error) string { return o.problemFor(ctx, r.URL.Path, err).detail })
		if err != nil {
			o.fail(w, r, err)
			return
		}
		o.writeJSON(w, r, http.StatusOK, response)
	}
}
