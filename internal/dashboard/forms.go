package dashboard

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/api"
	"oneeffect/internal/execution"

	"github.com/go-json-experiment/json/jsontext"
)

// Size limits of a form, in bytes.
const (
	maxForm      = 16 << 10
	maxValueForm = 64 << 10 // fits the value of a resolve or signal
	maxLargeForm = 8 << 20  // fits the IDs of a million dead letters, or a message's body
)

// readForm parses a form, or writes a problem and returns false.
func readForm(w http.ResponseWriter, r *http.Request) bool {
	media, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || media != "application/x-www-form-urlencoded" {
		api.WriteProblem(w, api.InvalidRequest, "this path accepts only dashboard forms; use the API under /v1")
		return false
	}
	limit := int64(maxForm)
	if path.Dir(r.URL.Path) == deadLettersPath || path.Base(r.URL.Path) == "repair" {
		limit = maxLargeForm
	} else if path.Base(r.URL.Path) == "resolve" || path.Base(r.URL.Path) == "signal" {
		limit = maxValueForm
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	if err := r.ParseForm(); err != nil {
		api.WriteProblem(w, api.InvalidRequest, "the form is malformed or too large")
		return false
	}
	return true
}

// rejectedForm is a form that was rejected. The zero value means none.
type rejectedForm struct {
	action  string
	form    url.Values
	problem *problem
}

// showOnlyError shows a rejected form's error without its page if the user may not read that
// page, and reports whether it did (P2).
func (s *Server) showOnlyError(w http.ResponseWriter, r *http.Request, section string, rejected rejectedForm) bool {
	if rejected.problem == nil || api.PrincipalOf(r.Context()).May(api.Read) {
		return false
	}
	s.renderError(w, r, section, rejected.problem)
	return true
}

func invalid(detail string) *problem {
	return &problem{Status: http.StatusBadRequest, Title: "Invalid request", Detail: detail}
}

func checkReason(reason string) error {
	if strings.TrimSpace(reason) == "" || utf8.RuneCountInString(reason) > execution.MaxOperatorReason {
		return invalid(fmt.Sprintf("enter a reason of at most %d characters", execution.MaxOperatorReason))
	}
	return nil
}

// addResolve adds the fields of the resolve form to a request.
func addResolve(body map[string]any, form url.Values) *problem {
	body["resultRef"] = form.Get("resultRef")
	if form.Get("all") == "yes" {
		body["all"] = true
	} else if step := form.Get("step"); step != "" {
		body["step"] = step
	}
	value, problem := resolveValue(form)
	if value != nil {
		body["value"] = value
	}
	return problem
}

// resolveValue returns the value of the resolve form, or nil if it is empty.
func resolveValue(form url.Values) (jsontext.Value, *problem) {
	value := jsontext.Value(strings.TrimSpace(form.Get("value")))
	switch {
	case len(value) == 0:
		return nil, nil
	case !value.IsValid():
		return nil, invalid(`the value is not JSON: enter it as in {"id": "ch_1"}, or leave it empty`)
	}
	return value, nil
}

// submitAction forwards an execution's form to the API (P2).
func (s *Server) submitAction(w http.ResponseWriter, r *http.Request, escaped, action string) {
	id, err := url.PathUnescape(escaped)
	if err != nil {
		s.renderError(w, r, "/", invalid("the execution ID is not valid"))
		return
	}
	if !readForm(w, r) {
		return
	}
	if action == "signal" {
		s.submitSignal(w, r, id)
		return
	}
	form, route := r.PostForm, action
	body := map[string]any{"reason": form.Get("reason")}
	switch action {
	case "replay":
		body["assertNothingApplied"] = form.Get("assertNothingApplied") == "yes"
		body["newKey"] = form.Get("newKey") == "yes"
	case "repair":
		route = "replay"
		if problem := addRepair(body, form); problem != nil {
			s.showExecution(w, r, id, problem.Status, rejectedForm{action, form, problem})
			return
		}
	case "resolve":
		if problem := addResolve(body, form); problem != nil {
			s.showExecution(w, r, id, problem.Status, rejectedForm{action, form, problem})
			return
		}
	}
	header := http.Header{}
	if etag := form.Get("etag"); etag != "" {
		header.Set("If-Match", etag)
	}
	var changed execution.Execution
	_, err = s.call(r, http.MethodPost, executionPath(id)+"/"+route, header, body, &changed)
	apiErr, isAPIErr := errors.AsType[*problem](err)
	switch {
	case err == nil && form.Get("back") == deadLettersPath:
		http.Redirect(w, r, deadLettersPath+"?done="+url.QueryEscape(id), http.StatusSeeOther)
	case err == nil && action == "resolve" && changed.Status != execution.Completed:
		http.Redirect(w, r, "/executions/"+url.PathEscape(id)+"?done=resolve-"+strings.ToLower(string(changed.Status)), http.StatusSeeOther)
	case err == nil:
		http.Redirect(w, r, "/executions/"+url.PathEscape(id)+"?done="+action, http.StatusSeeOther)
	case isAPIErr && apiErr.Status != http.StatusNotFound:
		s.showExecution(w, r, id, apiErr.Status, rejectedForm{action, form, apiErr})
	default:
		s.renderError(w, r, "/", err)
	}
}
