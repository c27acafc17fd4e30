package api

import (
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
)

// Limits on the text that an operator adds to the history.
const (
	maxReason    = 500
	maxResultRef = 2048
)

type reasonBody struct {
	Reason string `json:"reason"`
}

const reasonForm = `{"reason":…}`

// readOperation reads what all operator actions share: the execution ID, the operator and
// If-Match. reason points into body.
func readOperation(r *http.Request, body any, form string, reason *string, required bool) (id string, by execution.Operator, match orchestrator.Precondition, err error) {
	if id, err = executionID(r); err != nil {
		return
	}
	if match, err = ifMatch(r); err != nil {
		return
	}
	if err = readBody(r, body, form, required); err != nil {
		return
	}
	by, err = operator(r, *reason, required)
	return
}

// operator returns the caller and the validated reason.
func operator(r *http.Request, reason string, required bool) (execution.Operator, error) {
	if required && reason == "" {
		return execution.Operator{}, problem{InvalidRequest, "reason is required: it is recorded with the action"}
	}
	if utf8.RuneCountInString(reason) > maxReason {
		return execution.Operator{}, problem{InvalidRequest, fmt.Sprintf("the reason has more than %d characters", maxReason)}
	}
	return execution.Operator{Name: PrincipalOf(r.Context()).Name, Reason: reason}, nil
}

// cancel requires If-Match, so that an operator cancels only the version that they saw (orchestrator/E8).
func (o *Server) cancel(w http.ResponseWriter, r *http.Request) {
	var body reasonBody
	id, by, match, err := readOperation(r, &body, reasonForm, &body.Reason, false)
	if err == nil && match == nil {
		err = problem{PreconditionRequired, "cancel requires If-Match: send the execution's ETag, or * for any version"}
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	stored, err := o.Orchestrator.Cancel(r.Context(), id, by, match)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.respondChanged(w, r, stored)
}

func (o *Server) discard(w http.ResponseWriter, r *http.Request) {
	var body reasonBody
	id, by, match, err := readOperation(r, &body, reasonForm, &body.Reason, true)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	stored, err := o.Orchestrator.Discard(r.Context(), id, by, match)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.respondChanged(w, r, stored)
}

func (o *Server) replay(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Reason               string `json:"reason"`
		AssertNothingApplied bool   `json:"assertNothingApplied"`
		NewKey               bool   `json:"newKey"`
	}
	id, by, match, err := readOperation(r, &body, `{"reason":…, "assertNothingApplied":…, "newKey":…}`, &body.Reason, true)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	stored, err := o.Orchestrator.Replay(r.Context(), id, by, match, orchestrator.ReplayOptions{AssertNothingApplied: body.AssertNothingApplied, NewKey: body.NewKey})
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.respondChanged(w, r, stored)
}

type resolveRequest struct {
	Reason    string         `json:"reason"`
	ResultRef string         `json:"resultRef"`
	Value     jsontext.Value `json:"value"`
	All       bool           `json:"all"`
	Step      string         `json:"step"`
}

func (b resolveRequest) parse(by execution.Operator) (claim.ResolveRequest, error) {
	req := claim.ResolveRequest{Step: b.Step, All: b.All, Ref: b.ResultRef, By: by.Name, Reason: by.Reason}
	if b.Value.Kind() != 'n' {
		req.Value = b.Value
	}
	if req.Ref == "" || len(req.Ref) > maxResultRef {
		return req, problem{InvalidRequest, fmt.Sprintf("the resultRef has %d bytes: use 1 to %d to identify the effect, such as its URL", len(req.Ref), maxResultRef)}
	}
	if err := req.Validate(); err != nil {
		return req, problem{InvalidRequest, err.Error()}
	}
	return req, nil
}

func (o *Server) resolve(w http.ResponseWriter, r *http.Request) {
	var body resolveRequest
	id, by, match, err := readOperation(r, &body, `{"reason":…, "resultRef":…, "value":…, "step":…, "all":…}`, &body.Reason, true)
	var req claim.ResolveRequest
	if err == nil {
		req, err = body.parse(by)
	}
	var result orchestrator.Resolution
	if err == nil {
		result, err = o.Orchestrator.Resolve(r.Context(), id, req, match)
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	v := o.changedView(r.Context(), result.Stored)
	switch earlier := result.Claim.Repeats(req); {
	case v.Status == execution.Running:
		v.RemainingSteps = result.Claim.Unfinished()
	case result.NoRun != nil:
		v.warn(fmt.Sprintf("the step is resolved, but the remaining steps will not run, because %v: discard the execution or, if you apply them yourself, resolve with all", result.NoRun))
	case v.Status == execution.Failed && earlier != nil:
		v.warn(fmt.Sprintf("nothing was changed, because step %q is already resolved with this result: to resolve a later step, name it", earlier.Step))
	}
	o.respond(w, r, http.StatusOK, v, result.ETag)
}
