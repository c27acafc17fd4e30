package api

import (
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator"
)

// maxResultRef limits the length of resultRef, the effect's id or URL that an operator gives in a resolve.
const maxResultRef = 2048

const reasonForm = `{"reason":…}`

// operation is what all operator actions on an execution have in common.
type operation struct {
	id    string
	by    execution.Operator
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
func operator(r *http.Request, reason string, required bool) (execution.Operator, error) {
	if required && reason == "" {
		return execution.Operator{}, problem{InvalidRequest, "reason is required: it is recorded with the action"}
	}
	if utf8.RuneCountInString(reason) > execution.MaxOperatorReason {
		return execution.Operator{}, problem{InvalidRequest, fmt.Sprintf("the reason has more than %d characters", execution.MaxOperatorReason)}
	}
	return execution.Operator{Name: PrincipalOf(r.Context()).Name, Reason: reason}, nil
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
	if tags, _ := tagsOf(r, "If-Match"); err != nil && stored.Execution.Status == execution.Failed && !tags.wildcard {
		stored, err = srv.Orchestrator.CancelHalfDone(r.Context(), op.id, op.by, op.match)
	}
	return srv.respondChanged(w, r, stored, err)
}

func (srv *Server) discard(w http.ResponseWriter, r *http.Request) error {
	var body wire.Action
	op, err := readOperation(r, &body, reasonForm, &body.Reason, true)
	if err != nil {
		return err
	}
	stored, err := srv.Orchestrator.Discard(r.Context(), op.id, op.by, op.match)
	return srv.respondChanged(w, r, stored, err)
}

// replay returns the handler of a replay, or of its dry run.
func (srv *Server) replay(dryRun bool) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		var body wire.Replay
		op, err := readOperation(r, &body, `{"reason":…, "assertNothingApplied":…, "ifNotFound":…, "newKey":…, "payload":…, "forgetSignals":…}`, &body.Reason, !dryRun)
		if err != nil {
			return err
		}
		payload := jsontext.Value(body.Payload)
		if payload.Kind() == 'n' { // many encoders write null for a field that is not set
			payload = nil
		}
		stored, err := srv.Orchestrator.Replay(r.Context(), op.id, op.by, op.match, orchestrator.ReplayOptions{AssertNothingApplied: body.AssertNothingApplied, IfNotFound: body.IfNotFound, NewKey: body.NewKey, Payload: payload, ForgetSignals: body.ForgetSignals, DryRun: dryRun})
		return srv.respondChanged(w, r, stored, err)
	}
}

func parseResolve(b wire.Resolve, by execution.Operator) (claim.ResolveRequest, error) {
	req := claim.ResolveRequest{Step: b.Step, All: b.All, Ref: b.ResultRef, Value: []byte(b.Value), Force: b.Force, By: by.Name, Reason: by.Reason}
	if req.Ref == "" || len(req.Ref) > maxResultRef {
		return req, problem{InvalidRequest, fmt.Sprintf("the resultRef has %d bytes: use 1 to %d to identify the effect, such as its URL", len(req.Ref), maxResultRef)}
	}
	if err := req.Validate(); err != nil {
		return req, problem{InvalidRequest, err.Error()}
	}
	return req, nil
}

func (srv *Server) resolve(w http.ResponseWriter, r *http.Request) error {
	var body wire.Resolve
	op, err := readOperation(r, &body, `{"reason":…, "resultRef":…, "value":…, "step":…, "all":…, "force":…}`, &body.Reason, true)
	if err != nil {
		return err
	}
	req, err := parseResolve(body, op.by)
	if err != nil {
		return err
	}
	result, err := srv.Orchestrator.Resolve(r.Context(), op.id, req, op.match)
	if err != nil {
		return err
	}
	v := srv.changedView(r.Context(), result.Stored)
	switch earlier := result.Claim.Repeats(req); {
	case v.Status == execution.Running:
		v.RemainingSteps = result.Claim.Unfinished()
	case result.NoRun != nil && result.Claim.Workflow != nil && result.Claim.Workflow.Undoing != "":
		v.warn(fmt.Sprintf("the compensation is resolved, but no other will run, because %v: any that remain are yours to apply", result.NoRun))
	case result.NoRun != nil:
		v.warn(fmt.Sprintf("the step is resolved, but the remaining steps will not run, because %v: if you apply them yourself, resolve every step at once", result.NoRun))
	case v.Status == execution.Failed && earlier != nil:
		v.warn(fmt.Sprintf("nothing was changed, because step %q is already resolved with this result: to resolve a later step, name it", earlier.Step))
	}
	return srv.respond(w, r, http.StatusOK, v, result.ETag)
}
