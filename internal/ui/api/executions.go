package api

import (
	"errors"
	"net/http"

	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks"
)

const requestForm = `{"type":…, "payload":…} or {"tasks":[…]}, with optional "executionId" and "runAt"`

// request is the body of POST /v1/executions: one task, or a fan-out of several.
type request struct {
	orchestrator.Task
	Tasks       []orchestrator.Task `json:"tasks,omitzero"`
	ExecutionID string              `json:"executionId,omitzero"`
	RunAt       string              `json:"runAt,omitzero"`
}

func (req *request) submission(by, shownKey string) (orchestrator.Submission, error) {
	runAt, err := parseTime("runAt", req.RunAt)
	return orchestrator.Submission{ExecutionID: req.ExecutionID, Task: req.Task, Tasks: req.Tasks, RunAt: runAt, By: by, Key: shownKey}, err
}

func (srv *Server) create(w http.ResponseWriter, r *http.Request) error {
	var req request
	key, err := idempotencyKey(r)
	if err == nil {
		err = readBody(r, &req, requestForm, true)
	}
	if err != nil {
		return err
	}
	submission, err := req.submission(PrincipalOf(r.Context()).Name, catalog.UnquoteKey(key))
	if err != nil {
		return err
	}
	stored, created, err := srv.Submit(r.Context(), &submission, key)
	if id := stored.Execution.ExecutionID; id != "" {
		w.Header().Set("Location", "/v1/executions/"+id)
	}
	if err != nil {
		return err
	}
	return srv.respond(w, r, statusOfSubmit(created), srv.Submitted(r.Context(), stored, created))
}

func statusOfSubmit(created bool) int {
	if created {
		return http.StatusCreated
	}
	return http.StatusOK
}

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
	stored, err := srv.Await(r.Context(), id, wait)
	if err != nil {
		return err
	}
	if ifNoneMatch.matchesWeakly(string(stored.Version())) {
		w.Header().Set("ETag", string(stored.Version()))
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	v, err := srv.Describe(r.Context(), stored)
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, v)
}

func (srv *Server) respond(w http.ResponseWriter, r *http.Request, status int, v tasks.Task) error {
	w.Header().Set("ETag", v.ETag)
	w.Header().Set("Cache-Control", "no-store") // the response includes the claim, which can change without a new ETag
	orchestrator.Annotate(r.Context(), v.Execution)
	if !srv.mayRead(r.Context(), v.Caller(), v.ParentID) {
		return writeJSON(w, status, statusOfView(v))
	}
	return writeJSON(w, status, &v)
}
