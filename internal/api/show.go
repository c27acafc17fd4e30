package api

import (
	"context"
	"errors"
	"net/http"

	"oneeffect/internal/orchestrator"

	"oneeffect/internal/execution"
)

func (srv *Server) show(w http.ResponseWriter, r *http.Request) error {
	ifNoneMatch, err := tagsOf(r, "If-None-Match")
	id, err2 := executionID(r)
	wait, err3 := duration(r, "wait", 0, maxWait, 0)
	if err := errors.Join(err, err2, err3); err != nil {
		return err
	}
	if wait > 0 {
		allowTime(w, wait)
	}
	stored, err := srv.await(r.Context(), id, wait)
	if err != nil {
		return err
	}
	if ifNoneMatch.matchesWeakly(string(stored.ETag)) {
		w.Header().Set("ETag", string(stored.ETag))
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	v, err := srv.view(r.Context(), stored)
	if err != nil {
		return err
	}
	return respond(w, r, http.StatusOK, v, stored.ETag)
}

// respondChanged returns the execution after an operator action.
func (srv *Server) respondChanged(w http.ResponseWriter, r *http.Request, s execution.Stored) error {
	return respond(w, r, http.StatusOK, srv.changedView(r.Context(), s), s.ETag)
}

// changedView is the view after an operator action. The action has succeeded, so an
// unreadable claim is only a warning.
func (srv *Server) changedView(ctx context.Context, s execution.Stored) View {
	v, err := srv.view(ctx, s)
	if err != nil {
		v.warn("the claim could not be read: get the execution again for its effect and attempts")
	}
	return v
}

func respond(w http.ResponseWriter, r *http.Request, status int, v View, etag execution.ETag) error {
	w.Header().Set("ETag", string(etag))
	w.Header().Set("Cache-Control", "no-store") // the ETag does not cover the claim
	orchestrator.Annotate(r.Context(), v.Execution)
	return writeJSON(w, status, &v)
}
