package dashboard

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"

	"github.com/go-json-experiment/json/jsontext"
)

// messageConfirmations has the success message of each action on a dead letter of an existing queue.
var messageConfirmations = map[string]string{
	"replay":  "The message was sent to the worker again.",
	"repair":  "The repaired message was sent to the worker.",
	"resolve": "Resolved as applied. A worker does any remaining steps.",
	"discard": "Dead letter discarded.",
}

const canStillRun = "the task can still run, as after a resend: only a cancel stops it"

// confirmationOf returns the success message for the parameter "did".
func confirmationOf(did string) string {
	if did == "discard-runnable" {
		return messageConfirmations["discard"] + " " + sentence(canStillRun)
	}
	return messageConfirmations[did]
}

// submitMessage handles a form that requests an action on one dead letter. It does not perform the action if the
// dead letter has changed since the operator saw it.
func (s *Server) submitMessage(w http.ResponseWriter, r *http.Request) {
	name := actionOf(r)
	a, err := s.actions.await(w, r, func(r *http.Request, a *action) error { return s.changeMessage(r, name, a) })
	if err != nil {
		s.showMessage(w, r, rejectedForm{name, r.PostForm, s.problemOf(r, err)})
		return
	}
	query := url.Values{"source": {r.URL.Query().Get("source")}, "did": {name}}
	for _, done := range a.tally.Listed[deadletter.Done] {
		if api.PrincipalOf(r.Context()).May(api.Read) {
			query.Set("to", done.Key)
		}
		if done.Detail == canStillRun {
			query.Set("did", "discard-runnable")
		}
	}
	http.Redirect(w, r, deadLettersPath+"?"+query.Encode(), http.StatusSeeOther)
}

func (s *Server) changeMessage(r *http.Request, name string, a *action) error {
	ctx, form := r.Context(), r.PostForm
	reason := form.Get("reason")
	source, m, err := s.readMessage(r)
	if err := cmp.Or(err, checkReason(reason)); err != nil {
		return err
	}
	if form.Get("version") == "" {
		return errIncomplete
	}
	var rejected error
	one := operator.Action{Selection: operator.Selection{IDs: []string{m.ID}}, IfVersion: form.Get("version"), Report: func(r operator.Result, _ deadletter.Progress) {
		rejected = r.Err
		if r.Outcome == deadletter.Done { // also if the dead letter could not be removed afterwards
			source.LogLetterAction(ctx, s.opts.Log, name, r.Message, reason)
		}
		shown := messageResult(source.Name, r)
		if name == "discard" && r.CanStillRun() {
			shown.Detail = canStillRun
		}
		a.add(shown, 1)
	}}
	switch name {
	case "discard":
		one.Confirmed = func(string) bool { return form.Has("halfDone") }
		_, err = source.Discard(ctx, one)
	case "resolve":
		var request claim.ResolveRequest
		if request, err = resolveRequest(form, source.Operator.Name); err == nil {
			_, err = source.Resolve(ctx, one, request)
		}
	default:
		o := deadletter.ReplayOptions{Reason: reason, Asserted: form.Get("assertNothingApplied") == "yes", NewKey: form.Get("newKey") == "yes", ReplayDelay: source.ReplayDelay}
		if o.ForgetSignals = form.Get("forgetSignals") == "yes"; name == "repair" {
			o.Body = editedBody(form.Get("body"), m)
		}
		_, err = source.Replay(ctx, one, o)
	}
	switch {
	case err != nil:
		return queueProblem(err)
	case rejected != nil:
		return &problem{Status: http.StatusConflict, Title: "Rejected", Detail: rejected.Error()}
	}
	return nil
}

// editedBody undoes the CR LF with which a browser ends every line of a form field.
func editedBody(text string, m deadletter.Message) []byte {
	if original, _ := operator.ReadableBody(m.Dead); !strings.Contains(original, "\r\n") {
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	return append([]byte{}, text...) // not nil even if text is empty, because nil means that the body was not edited
}

// resolveRequest reads the form that resolves a task of an existing queue. It validates the values as the
// API does when it resolves an execution.
func resolveRequest(form url.Values, by string) (claim.ResolveRequest, error) {
	o, err := readResolve(form)
	r := claim.ResolveRequest{Step: o.Step, All: o.All, Ref: o.ResultRef, Value: jsontext.Value(o.Value), Force: o.Force, By: by, Reason: o.Reason, Now: time.Now().UTC()}
	if err != nil {
		return r, err
	}
	if r.Ref == "" || len(r.Ref) > message.MaxRef {
		return r, invalid(fmt.Sprintf("enter a result reference of at most %d bytes", message.MaxRef))
	}
	if err := r.Validate(); err != nil {
		return r, invalid(err.Error())
	}
	return r, nil
}
