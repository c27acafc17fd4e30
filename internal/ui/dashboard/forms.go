package dashboard

import (
	"mime"
	"net/http"
	"net/url"
	"path"

	"oneeffect/internal/ui/api"
)

// Size limits of a form, in bytes.
const (
	maxForm      = 16 << 10
	maxValueForm = 64 << 10 // fits the value of a signal
	maxLargeForm = 8 << 20  // fits the IDs of half a million dead letters, a message's body or a step's result
)

// withForm parses the request's form, and calls handle unless the form is invalid.
func withForm(w http.ResponseWriter, r *http.Request, handle http.HandlerFunc) {
	media, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || media != "application/x-www-form-urlencoded" {
		api.WriteProblem(w, api.InvalidRequest, "this path accepts only dashboard forms; use the API under /v1")
		return
	}
	limit := int64(maxForm)
	if path.Dir(r.URL.Path) == deadLettersPath || actionOf(r) == "repair" || actionOf(r) == "resolve" || r.URL.Path == api.StartFormPath {
		limit = maxLargeForm
	} else if actionOf(r) == "signal" {
		limit = maxValueForm
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	if err := r.ParseForm(); err != nil {
		api.WriteProblem(w, api.InvalidRequest, "the form is malformed or too large")
		return
	}
	handle(w, r)
}

// actionOf returns the action that a form requests, which is the last part of its path.
func actionOf(r *http.Request) string { return path.Base(r.URL.Path) }

// rejectedForm has the values and the error of a failed form submission, so that the page can show them. The zero value
// means that no submission was rejected.
type rejectedForm struct {
	action  string
	form    url.Values
	problem *problem
}

func (s *Server) rejected(r *http.Request, err error) rejectedForm {
	return rejectedForm{actionOf(r), r.PostForm, s.problemOf(r, err)}
}

func (f rejectedForm) status() int {
	if f.problem == nil {
		return http.StatusOK
	}
	return f.problem.Status
}

// showOnlyError handles a rejected form of a user who lacks the Read role. Such a user must not see the form's page
// (dashboard/P2), so it shows the error alone. It reports whether it has written a response.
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

var errIncomplete = invalid("the form is incomplete; reload the page")

const staleTitle = "Nothing was done"

// stale returns the error for a form whose task has changed since the page was loaded.
func stale(status int) *problem {
	return &problem{Status: status, Title: staleTitle, Detail: "the task has changed since the form was loaded, possibly because this action was already taken"}
}

// IsStale reports whether p rejects a form because its task has changed. The page then explains that instead of
// showing a status code.
func (p *problem) IsStale() bool { return p.Title == staleTitle }
