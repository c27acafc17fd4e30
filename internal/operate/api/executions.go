package api

import (
	"context"
	"errors"
	"net/http"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/orchestrator"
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
	stored, status, err := srv.submit(r.Context(), &req, key, unquoteKey(key))
	if id := stored.Execution.ExecutionID; id != "" {
		w.Header().Set("Location", "/v1/executions/"+id)
	}
	if err != nil {
		return err
	}
	v := storedView(stored)
	if status == http.StatusCreated {
		v.Deadline = srv.firstDeadline(stored)
	} else {
		// The claim only makes the deadline in the response more exact, so a failed read must not fail the submission.
		c, _ := srv.Orchestrator.ReadClaim(r.Context(), v.ExecutionID)
		v.Deadline = srv.deadlineOf(r.Context(), stored, c)
	}
	return srv.respond(w, r, status, v, stored.Version())
}

// submit passes a submission to the orchestrator. An empty req.ExecutionID is derived from the idempotency key.
// shownKey is the key as the execution stores and displays it, for example without quotes. After an error, the result
// still names the execution if one may exist.
func (srv *Server) submit(ctx context.Context, req *request, key, shownKey string) (stored execution.Stored, status int, err error) {
	if req.ExecutionID == "" {
		if req.ExecutionID, err = srv.idForKey(ctx, key); err != nil {
			return stored, 0, err
		}
	}
	submission, err := req.submission(PrincipalOf(ctx).Name, shownKey)
	if err != nil {
		return stored, 0, err
	}
	stored, created, err := srv.Orchestrator.Submit(ctx, submission)
	if created {
		return stored, http.StatusCreated, err
	}
	return stored, http.StatusOK, err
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
	stored, err := srv.await(r.Context(), id, wait)
	if err != nil {
		return err
	}
	if ifNoneMatch.matchesWeakly(string(stored.Version())) {
		w.Header().Set("ETag", string(stored.Version()))
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	v, err := srv.view(r.Context(), stored)
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, v, stored.Version())
}

// respondChanged returns the execution after an operator action, or the action's error.
func (srv *Server) respondChanged(w http.ResponseWriter, r *http.Request, s execution.Stored, err error) error {
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, srv.changedView(r.Context(), s), s.Version())
}

// changedView returns the API's representation of an execution that an operator has just changed. The change has
// succeeded, so a failure to read the claim only adds a warning.
func (srv *Server) changedView(ctx context.Context, s execution.Stored) View {
	v, err := srv.view(ctx, s)
	if err != nil {
		v.warn("the claim could not be read: get the execution again for its effect and attempts")
	}
	return v
}

func (srv *Server) respond(w http.ResponseWriter, r *http.Request, status int, v View, etag execution.ETag) error {
	w.Header().Set("ETag", string(etag))
	w.Header().Set("Cache-Control", "no-store") // the response includes the claim, which can change without a new ETag
	orchestrator.Annotate(r.Context(), v.Execution)
	if !srv.mayRead(r.Context(), v.Execution) {
		return writeJSON(w, status, statusOfView(v))
	}
	return writeJSON(w, status, &v)
}
