package dashboard

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
)

const queuePageSize = 50

// queueLetters is the letterQueue of an existing queue or subscription.
type queueLetters struct {
	s      *Server
	source Source
}

func messageRow(source string, m deadletter.Message) letterRow {
	return letterRow{
		Name: cmp.Or(m.Key(), "message "+m.ID), Link: messageAddress("", source, m.ID), Inherited: m.Inherited, HoldsKey: m.HoldsKey(),
		DeadLetter: wire.DeadLetter{
			ID: m.ID, Key: m.Key(), Preview: operator.Preview(m.Dead),
			Sequence: m.Sequence, MessageID: m.OriginalID, Reason: m.Reason, Description: m.Description, EnqueuedAt: m.EnqueuedAt,
			DeliveryCount: m.DeliveryCount, Type: m.Type(), Run: m.Run, Verdict: m.Verdict, Why: m.Why, Compensation: m.Compensation, Effect: m.Effect(),
			Warning: m.Claim.ReplayWarning(),
		},
	}
}

func messageResult(source string, r operator.Result) result {
	shown := result{letterRow: messageRow(source, r.Message), Outcome: r.Outcome, NeedsCheck: r.MayHaveSucceeded()}
	if r.Compensation.NeedsCheck() {
		shown.Detail = r.Why
	}
	if r.Err != nil {
		shown.Detail = r.Err.Error()
	}
	return shown
}

// onlyStatus returns what a user without the role Read may see of a result (dashboard/P2).
func (r result) onlyStatus() result {
	letter := wire.DeadLetter{ID: r.ID, Sequence: r.Sequence, Reason: r.Reason, Verdict: r.Verdict, Effect: r.Effect, Compensation: r.Compensation}
	return result{letterRow: letterRow{DeadLetter: letter, Name: "message " + r.ID, Inherited: r.Inherited}, Outcome: r.Outcome, NeedsCheck: r.NeedsCheck}
}

func (q queueLetters) page(r *http.Request, f deadletter.Filter) (rows []letterRow, next string, err error) {
	page, next, err := q.source.Page(r.Context(), f, r.URL.Query().Get("from"), queuePageSize)
	for _, m := range page {
		rows = append(rows, messageRow(q.source.Name, m))
	}
	return rows, next, queueProblem(err)
}

func (q queueLetters) groups(r *http.Request, f deadletter.Filter) (deadletter.Summary, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	summary, err := q.source.Groups(ctx, f)
	if ctx.Err() != nil && summary.Total > 0 {
		summary.Truncated, err = true, nil
	}
	return summary, queueProblem(err)
}

func (q queueLetters) bulk(r *http.Request, request bulkRequest, report func(result, int)) (err error) {
	ctx := r.Context()
	all := operator.Action{
		Selection: operator.Selection{Filter: request.Filter}, DryRun: request.Preview,
		Report: func(r operator.Result, p deadletter.Progress) {
			if !request.Preview && r.Outcome == deadletter.Done {
				q.source.LogLetterAction(ctx, q.s.opts.Log, request.Action, r.Message, request.Reason)
			}
			shown := messageResult(q.source.Name, r)
			if request.Action == "replay" && !request.Asserted && r.Outcome == deadletter.Skipped && request.Filter.Verdict == "" && !request.Filter.Replays(r.Verdict) {
				// Show why this message is not safe to replay. The default text advises a replay with a filter on the
				// message's verdict, but such a replay would not run most of these tasks either.
				shown.Detail = r.Why
			}
			if request.Action == "replay" && r.Outcome == deadletter.Done && shown.Warning != "" {
				shown.Detail = strings.TrimSuffix(shown.Warning+"; "+shown.Detail, "; ")
			}
			if request.Action == "discard" && shown.Detail == "" && r.CanStillRun() {
				shown.Detail = canStillRun
			}
			if !api.PrincipalOf(ctx).May(api.Read) {
				shown = shown.onlyStatus()
			}
			report(shown, p.Total)
		},
	}
	if !request.Preview {
		all.Only = map[string]bool{}
		for _, id := range request.IDs {
			all.Only[id] = true
		}
	}
	if request.Action == "discard" {
		_, err = q.source.Discard(ctx, all)
	} else {
		_, err = q.source.Replay(ctx, all, deadletter.ReplayOptions{Reason: request.Reason, Asserted: request.Asserted})
	}
	return queueProblem(err)
}

// logAction logs the action on a task that r's form has requested.
func (s *Server) logAction(r *http.Request, name string, source Source, id string, count int) {
	source.LogAction(r.Context(), s.opts.Log, name, id, count, r.PostForm.Get("reason"))
}

// ErrOutsideSources is wrapped by the error of an action that a hosted console does not permit.
var ErrOutsideSources = errors.New("this console acts only on its own sources")

// queueProblem converts an error of Service Bus or Cosmos DB for display. Its text may name resources, but no secret.
func queueProblem(err error) error {
	_, isProblem := errors.AsType[*problem](err)
	_, reused := errors.AsType[deadletter.ReusedError](err)
	switch {
	case err == nil, isProblem:
		return err
	case errors.Is(err, message.ErrNotFound):
		return &problem{Status: http.StatusNotFound, Title: "Not found", Detail: err.Error()}
	case errors.Is(err, ErrOutsideSources):
		return &problem{Status: http.StatusForbidden, Title: "Not permitted", Detail: err.Error()}
	case errors.Is(err, operator.ErrNoTarget):
		return &problem{Status: http.StatusConflict, Title: "No retry queue", Detail: err.Error() + ": " + operator.UseRetryQueue}
	case errors.Is(err, operator.ErrChanged):
		return stale(http.StatusConflict)
	case reused, errors.Is(err, operator.ErrBulkAssertion):
		return &problem{Status: http.StatusConflict, Title: "Changed", Detail: err.Error()}
	}
	return &problem{Status: http.StatusBadGateway, Title: "Failed", Detail: err.Error()}
}
