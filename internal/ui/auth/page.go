package auth

import (
	"bytes"
	"encoding/json"
	"html/template"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/ui/api"
)

// page is a message for a browser. It loads none of the dashboard's files, because they require the role read.
type page struct {
	Title, Text string
	Continue    string // the issuer's address; optional
	SignIn      string // the path to return to after a new sign-in; empty offers none
	SignOut     bool
}

var pageTemplate = template.Must(template.New("page").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.Title}} · oneeffect</title>
<main>
<h1>{{.Title}}</h1>
<p>{{.Text}}</p>
<p>{{if .Continue}}<a href="{{.Continue}}">Continue</a>
{{- else if .SignIn}}<a href="` + signInPath + `?to={{.SignIn}}">Sign in again</a>
{{- else}}<a href="/">Go to the start page</a>{{end}}</p>
{{if .SignOut}}<form method="post" action="` + SignOut + `"><button>Sign out</button> to use another account.</form>{{end}}
</main>
</html>
`))

func (p page) write(w http.ResponseWriter, status int) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = pageTemplate.Execute(w, p) // fails only if the client has disconnected
}

// wantsPage reports whether r is a browser's request for a page. The API and the probes are never pages, because some
// HTTP libraries accept text/html by default.
func wantsPage(r *http.Request) bool {
	return strings.Contains(strings.Join(r.Header.Values("Accept"), ","), "text/html") && !strings.HasPrefix(r.URL.Path, "/v1/") && api.Needs(r) != ""
}

// problemsAsPages shows a browser the problem documents of next as pages, with the same status.
func (m *Middleware) problemsAsPages(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !wantsPage(r) {
			next.ServeHTTP(w, r)
			return
		}
		caught := &problemCatcher{ResponseWriter: w}
		next.ServeHTTP(caught, r)
		if caught.status == 0 {
			return
		}
		var problem struct{ Detail string }
		_ = json.Unmarshal(caught.document.Bytes(), &problem) // without a detail, the page still has the status
		p := page{Title: http.StatusText(caught.status), Text: problem.Detail}
		if m.opts.Client != "" && (caught.status == http.StatusUnauthorized || caught.status == http.StatusForbidden) {
			p.SignIn, p.SignOut = returnPath(r), r.Method == http.MethodGet
		}
		p.write(w, caught.status)
	})
}

// returnPath returns the page to show after r has failed and the user has signed in again.
func returnPath(r *http.Request) string {
	if r.URL.Path == callbackPath {
		f, _ := storedFlow(r) // an unknown sign-in has the path "/"
		return f.to
	}
	if r.Method == http.MethodGet {
		return localPath(r.URL.RequestURI())
	}
	// An action is never repeated for the user. Return to its form, unless that page was itself the response to a POST.
	form, err := url.Parse(r.Referer())
	if err != nil || form.Path == r.URL.Path {
		return "/"
	}
	return localPath(form.RequestURI())
}

// problemCatcher withholds a problem document, and passes on any other response.
type problemCatcher struct {
	http.ResponseWriter
	status   int // 0 unless the response is a problem document
	document bytes.Buffer
}

func (c *problemCatcher) WriteHeader(status int) {
	if c.Header().Get("Content-Type") == "application/problem+json" {
		c.status = status
		return
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *problemCatcher) Write(data []byte) (int, error) {
	if c.status != 0 {
		return c.document.Write(data)
	}
	return c.ResponseWriter.Write(data)
}

// Unwrap serves http.ResponseController.
func (c *problemCatcher) Unwrap() http.ResponseWriter { return c.ResponseWriter }
