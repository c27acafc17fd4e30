package executions

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/deadletter"
)

// Query returns the parameters with which the API and the dashboard select dead letters.
func Query(f deadletter.Filter) url.Values {
	query := url.Values{"key": {f.Key}, "type": {f.Type}, "reason": {f.Reason}, "cause": {f.Cause}, "verdict": {f.Verdict}}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	for name, at := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !at.IsZero() {
			query.Set(name, at.Format(time.RFC3339))
		}
	}
	if f.Unreadable {
		query.Set("unreadable", "true")
	}
	return query
}

// DeadLetters implements tasks.Source. The cursor is a sequence number.
func (s *Source) DeadLetters(ctx context.Context, f deadletter.Filter, cursor string, limit int) (page []tasks.Letter, next string, _ error) {
	query, conn := Query(f), s.Conn
	if len(query) > 0 { // the search may read the whole queue
		conn = s.patient()
	}
	query.Set("from", cmp.Or(cursor, "0"))
	query.Set("limit", strconv.Itoa(limit))
	list, err := get[wire.DeadLetterPage](ctx, conn, "/v1/dead-letters?"+query.Encode())
	if err != nil {
		return nil, "", err
	}
	for _, d := range list.DeadLetters {
		page = append(page, tasks.Letter{DeadLetter: d})
	}
	_, link, _ := strings.Cut(list.Next, "?")
	query, err = url.ParseQuery(link)
	return page, query.Get("from"), err
}

// Groups implements tasks.Source.
func (s *Source) Groups(ctx context.Context, f deadletter.Filter) (deadletter.Summary, error) {
	return get[deadletter.Summary](ctx, s.patient(), "/v1/dead-letters/groups?"+Query(f).Encode())
}

// Letter returns the dead letter that has the ID or sequence number.
func (s *Source) Letter(ctx context.Context, text string) (none tasks.Letter, _ error) {
	id, err := deadletter.ParseID(text)
	if err != nil {
		return none, err
	}
	switch page, _, err := s.DeadLetters(ctx, deadletter.Filter{}, strconv.FormatInt(id.Sequence, 10), 1); {
	case err != nil:
		return none, err
	case len(page) == 0 || page[0].Sequence != id.Sequence:
		return none, tasks.NoSuchLetter(text)
	case id.Check != "" && page[0].ID != id.String():
		return none, deadletter.ReusedError(id)
	default:
		return page[0], nil
	}
}

// ErrNotOfExecution is wrapped by the error for an action on a task whose dead letter has none.
var ErrNotOfExecution = errors.New("does not belong to an execution")

// LetterOfTask is Letter for an action on the dead letter's execution.
func (s *Source) LetterOfTask(ctx context.Context, id string) (tasks.Letter, error) {
	d, err := s.Letter(ctx, id)
	if err == nil && !deadletter.OfExecution(d.DeadLetter) {
		err = tasks.Refused.Errorf("dead letter %s %w: %s", id, ErrNotOfExecution, d.Why)
	}
	return d, err
}

// bulk replays or discards the dead letters that a selects, with one request for each page of them.
func (s *Source) bulk(ctx context.Context, verb string, a tasks.Action, request wire.BulkRequest) (p deadletter.Progress, _ error) {
	request.Filter, request.Reason, request.DryRun, request.From = wire.Filter(a.Filter), a.Reason, a.DryRun, a.From
	requests, err := narrow(request, a.Selection)
	p.Total = len(a.Only)
	for i := 0; err == nil && i < len(requests); i++ {
		_, err = deadletter.Follow(requests[i], func(r wire.BulkRequest) (wire.BulkResponse, error) {
			response, _, err := send[wire.BulkResponse](ctx, s.patient(), apiclient.Request{Path: "/v1/dead-letters/" + verb, Body: r, Retry: r.DryRun})
			return response, err
		}, func(b wire.BulkResult, page deadletter.Progress) error {
			p.Add(deadletter.Outcome(b.Result))
			if p.Total = max(p.Total, page.Total); a.Report != nil {
				a.Report(resultOf(b), p)
			}
			return nil
		})
	}
	return p, err
}

// narrow returns the requests that cover the IDs of a selection.
func narrow(request wire.BulkRequest, s tasks.Selection) ([]wire.BulkRequest, error) {
	for _, text := range s.IDs {
		id, err := deadletter.ParseID(text)
		if err != nil {
			return nil, err
		}
		if request.Filter.Sequences = append(request.Filter.Sequences, id.Sequence); id.Check != "" {
			request.Filter.IDs = s.IDs
		}
	}
	if s.Only == nil {
		return []wire.BulkRequest{request}, wire.CheckFilter(request.Filter)
	}
	sequenceOf := func(text string) int64 {
		id, _ := deadletter.ParseID(text) // Batches reports an invalid one
		return id.Sequence
	}
	return deadletter.Batches(request, slices.SortedFunc(maps.Keys(s.Only), func(a, b string) int { return cmp.Compare(sequenceOf(a), sequenceOf(b)) }))
}

func resultOf(b wire.BulkResult) tasks.Result {
	r := tasks.Result{Outcome: deadletter.Outcome(b.Result), NeedsCheck: deadletter.NeedsCheck(b.Verdict)}
	r.DeadLetter = wire.DeadLetter{Key: b.Key, Sequence: b.Sequence, ID: b.ID, ExecutionID: b.ExecutionID, Type: b.Type, Verdict: b.Verdict, Compensation: b.Compensation, Effect: b.Effect}
	if r.Outcome == deadletter.Done {
		r.Detail = b.Detail
	} else {
		r.Err = errors.New(b.Detail)
	}
	return r
}

// BulkResultOf returns the result of a bulk action as the API has reported it.
func BulkResultOf(r tasks.Result) wire.BulkResult {
	if r.Err != nil {
		r.Detail = r.Err.Error()
	}
	return wire.BulkResult{
		Key: r.Key, Sequence: r.Sequence, ID: r.ID, ExecutionID: r.ExecutionID, Type: r.Type, Verdict: r.Verdict,
		Compensation: r.Compensation, Effect: r.Effect, Result: string(r.Outcome), Detail: r.Detail,
	}
}
