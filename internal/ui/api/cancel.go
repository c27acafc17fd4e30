package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

const cancellationForm = `{"type":…, "since":…, "until":…, "reason":…, "dryRun":…, "after":…}`

func (srv *Server) cancelAll(w http.ResponseWriter, r *http.Request) error {
	req, by, err := readCancellation(r)
	if err != nil {
		return err
	}
	allowTime(w, bulkTimeout)
	ctx, stop := context.WithTimeout(r.Context(), bulkTimeout)
	defer stop()
	page, err := srv.CancelAll(ctx, req, by, func(result *wire.CancelResult, submitted string, err error) {
		if !srv.mayReadID(ctx, submitted) {
			result.Execution = statusOfSummary(result.Execution)
		}
		if err != nil {
			result.Detail = srv.problemFor(ctx, r.URL.Path, err).detail
		}
	})
	return writeResult(w, page, err)
}

func readCancellation(r *http.Request) (req wire.Cancellation, by tasks.Actor, err error) {
	if err := readBody(r, &req, cancellationForm, true); err != nil {
		return req, by, err
	}
	// Fix the end of the period now, so that later pages do not cancel executions that are submitted meanwhile.
	req.Until = cmp.Or(req.Until, time.Now().UTC())
	switch err := message.CheckType(req.Type); {
	case err != nil:
		return req, by, problem{InvalidRequest, err.Error()}
	case !req.Since.Before(req.Until):
		return req, by, problem{InvalidRequest, "since is not before until, which defaults to now: both compare with the time of submission"}
	}
	by, err = operator(r, req.Reason, !req.DryRun)
	return req, by, err
}
