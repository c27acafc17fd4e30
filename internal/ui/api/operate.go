package api

import (
	"encoding/json/jsontext"
	"net/http"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
)

const reasonForm = `{"reason":…}`

// operation is what all operator actions on an execution have in common.
type operation struct {
	id    string
	by    tasks.Actor
	match orchestrator.Precondition // from If-Match
}

// readOperation parses the request of an operator action, and decodes its JSON into body. The argument "reason" must
// point into body, as in &body.Reason, because it is read after the decoding.
func readOperation(r *http.Request, body any, form string, reason *string, required bool) (op operation, err error) {
	if op.id, err = executionID(r); err != nil {
		return op, err
	}
	if op.match, err = ifMatch(r); err != nil {
		return op, err
	}
	if err = readBody(r, body, form, required); err != nil {
		return op, err
	}
	op.by, err = operator(r, *reason, required)
	return op, err
}

// operator validates the reason given for an action, and returns it with the name of the user who sent r.
func operator(r *http.Request, reason string, required bool) (tasks.Actor, error) {
	return tasks.Actor{Name: PrincipalOf(r.Context()).Name, Reason: reason}, tasks.CheckReason(reason, required)
}

// cancel requires If-Match, so that an operator cancels only the version that they saw (orchestrator/E8).
func (srv *Server) cancel(w http.ResponseWriter, r *http.Request) error {
	var body wire.Action
	op, err := readOperation(r, &body, reasonForm, &body.Reason, false)
	if err != nil {
		return err
	}
	if op.match == nil {
		return problem{PreconditionRequired, "cancel requires If-Match: send the execution's ETag, or * for any version"}
	}
	stored, err := srv.Orchestrator.Cancel(r.Context(), op.id, op.by, op.match)
	// A cancel of any version may be meant for a run that has just failed, which can still be replayed or resolved.
	if tags, _ := tagsOf(r, "If-Match"); err != nil && stored.Execution.Status == tasks.Failed && !tags.wildcard {
		stored, err = srv.Orchestrator.CancelHalfDone(r.Context(), op.id, op.by, op.match)
	}
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, srv.AfterChange(r.Context(), stored))
}

func (srv *Server) discard(w http.ResponseWriter, r *http.Request) error {
	var body wire.Action
	op, err := readOperation(r, &body, reasonForm, &body.Reason, true)
	if err != nil {
		return err
	}
	stored, err := srv.Orchestrator.Discard(r.Context(), op.id, op.by, op.match)
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, srv.AfterChange(r.Context(), stored))
}

// replay returns the handler of a replay, or of its dry run.
func (srv *Server) replay(dryRun bool) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		var body wire.Replay
		op, err := readOperation(r, &body, `{"reason":…, "assertNothingApplied":…, "ifNotFound":…, "sameDownstream":…, "newKey":…, "payload":…, "forgetSignals":…}`, &body.Reason, !dryRun)
		if err != nil {
			return err
		}
		payload := jsontext.Value(body.Payload)
		if payload.Kind() == 'n' { // many encoders write null for a field that is not set
			payload = nil
		}
		stored, err := srv.Orchestrator.Replay(r.Context(), op.id, op.by, op.match, orchestrator.ReplayOptions{AssertNothingApplied: body.AssertNothingApplied, IfNotFound: body.IfNotFound, SameDownstream: body.SameDownstream, NewKey: body.NewKey, Payload: payload, ForgetSignals: body.ForgetSignals, DryRun: dryRun})
		if err != nil {
			return err
		}
		return srv.respond(w, r, http.StatusOK, srv.AfterChange(r.Context(), stored))
	}
}

func (srv *Server) resolve(w http.ResponseWriter, r *http.Request) error {
	var body wire.Resolve
	op, err := readOperation(r, &body, `{"reason":…, "resultRef":…, "value":…, "step":…, "all":…, "force":…}`, &body.Reason, true)
	if err != nil {
		return err
	}
	req := tasks.ResolveRequest{Step: body.Step, All: body.All, Ref: body.ResultRef, Value: []byte(body.Value), Force: body.Force, By: op.by.Name, Reason: op.by.Reason}
	if err := tasks.CheckResolve(req); err != nil {
		return err
	}
	v, err := srv.Resolve(r.Context(), op.id, req, op.match)
	if err != nil {
		return err
	}
	return srv.respond(w, r, http.StatusOK, v)
}
