package api

import (
	"context"
	"net/http"

	"oneeffect/internal/execution"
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

func (srv *Server) create(w http.ResponseWriter, r *http.Request) error {
	var req request
	key, err := idempotencyKey(r)
	if err == nil {
		err = readBody(r, &req, requestForm, true)
	}
	if err != nil {
		return err
	}
	stored, status, err := srv.submit(r.Context(), &req, key)
	if id := stored.Execution.ExecutionID; id != "" {
		w.Header().Set("Location", "/v1/executions/"+id)
	}
	if err != nil {
		return err
	}
	return respond(w, r, status, storedView(stored), stored.ETag)
}

// submit fills in req.ExecutionID and submits the request. After an error, the result
// still names the execution if one may exist.
func (srv *Server) submit(ctx context.Context, req *request, key string) (stored execution.Stored, status int, err error) {
	if req.ExecutionID == "" {
		if req.ExecutionID, err = srv.idForKey(ctx, key); err != nil {
			return stored, 0, err
		}
	}
	runAt, err := parseTime("runAt", req.RunAt)
	if err != nil {
		return stored, 0, err
	}
	stored, created, err := srv.Orchestrator.Submit(ctx, orchestrator.Submission{
		ExecutionID: req.ExecutionID, Task: req.Task, Tasks: req.Tasks, RunAt: runAt, By: PrincipalOf(ctx).Name,
	})
	if created {
		return stored, http.StatusCreated, err
	}
	return stored, http.StatusOK, err
}
