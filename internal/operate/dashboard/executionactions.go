package dashboard

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/apierror"
)

// submitAction forwards a form on an execution's page to the API, which makes every change (dashboard/P2).
func (s *Server) submitAction(w http.ResponseWriter, r *http.Request, id, action string) {
	if action == "erase" { // it has its own timeout, which is longer than the server's
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	}
	done, err := s.changeExecution(r, id, action, r.PostForm)
	switch rejection, rejected := errors.AsType[*problem](err); {
	case err == nil && r.PostForm.Get("back") == deadLettersPath:
		http.Redirect(w, r, deadLettersPath+"?done="+url.QueryEscape(id), http.StatusSeeOther)
	case err == nil:
		http.Redirect(w, r, executionAddress(id)+"?done="+done, http.StatusSeeOther)
	case rejected && rejection.Status == http.StatusPreconditionFailed:
		s.showExecution(w, r, id, rejectedForm{action, r.PostForm, stale(rejection.Status)})
	case rejected && rejection.Status != http.StatusNotFound:
		s.showExecution(w, r, id, rejectedForm{action, r.PostForm, rejection})
	default:
		s.renderError(w, r, "/", err)
	}
}

// changeExecution performs an action through the API. done selects the success message from the confirmations map.
func (s *Server) changeExecution(r *http.Request, id, action string, form url.Values) (done string, err error) {
	method, route, reason := http.MethodPost, action, form.Get("reason")
	var body any = wire.Action{Reason: reason}
	switch action {
	case "signal":
		return s.sendSignal(r, id, form)
	case "replay":
		body = wire.Replay{Reason: reason, AssertNothingApplied: form.Get("assertNothingApplied") == "yes", NewKey: form.Get("newKey") == "yes"}
	case "repair":
		repair := wire.Replay{Reason: reason, ForgetSignals: form.Get("forgetSignals") == "yes"}
		repair.Payload, err = readPayload(form)
		route, body = "replay", repair
	case "resolve":
		body, err = readResolve(form)
	case "erase":
		method, route = http.MethodDelete, "data"
	}
	if err != nil {
		return "", err
	}
	header := http.Header{}
	if etag := form.Get("etag"); etag != "" {
		header.Set("If-Match", etag)
	}
	var changed execution.Execution
	_, err = s.call(r, method, executionPath(id)+"/"+route, header, body, &changed)
	if action == "resolve" && changed.Status != execution.Completed {
		return "resolve-" + strings.ToLower(string(changed.Status)), err
	}
	return action, err
}

func (s *Server) sendSignal(r *http.Request, id string, form url.Values) (done string, _ error) {
	signal, err := readSignal(form)
	if err != nil {
		return "", err
	}
	header := http.Header{}
	if !signal.Force {
		header.Set(wire.CheckValueHeader, wire.CheckStrict)
	}
	if signal.Key != "" {
		header.Set("Idempotency-Key", signal.Key)
	}
	var receipt wire.SignalReceipt
	_, err = s.call(r, http.MethodPost, executionPath(id)+"/signals/"+signal.Name, header, signal.Value, &receipt)
	if p, ok := errors.AsType[*problem](err); ok && p.Type == apierror.TypePrefix+string(api.UnexpectedValue) {
		return "", unexpectedValue(errors.New(p.Detail))
	}
	return signalDone(receipt), err
}

// signalDone chooses the success message for a signal, and returns its key in the confirmations map.
func signalDone(r wire.SignalReceipt) string {
	if r.Warning != "" {
		return "signal-doubtful"
	}
	return "signal"
}
