package api

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/deadletter"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Handler returns the HTTP interface that openapi.json describes. Errors are problem documents
// (RFC 9457). It rejects cross-origin writes from browsers; authentication is up to the
// handler in front of it.
func (o *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	for _, r := range []resource{
		{path: "/v1/executions", get: o.list, post: o.create, query: []string{"status", "type", "q", "limit", "after", "details"}},
		{path: "/v1/executions/{id}", get: o.show, query: []string{"wait"}},
		{path: "/v1/executions/{id}/timeline", get: o.timeline},
		{path: "/v1/executions/{id}/cancel", post: o.cancel},
		{path: "/v1/executions/{id}/replay", post: o.replay},
		{path: "/v1/executions/{id}/resolve", post: o.resolve},
		{path: "/v1/executions/{id}/discard", post: o.discard},
		{path: "/v1/batches", post: o.batch, maxBody: maxBatchBody},
		{path: "/v1/dead-letters", get: o.deadLetters, query: append([]string{"from", "limit", "verdict"}, messageFilters...)},
		{path: "/v1/dead-letters/groups", get: o.deadLetterGroups, query: messageFilters},
		{path: "/v1/dead-letters/replay", post: o.bulk(deadletter.ReplayAll)},
		{path: "/v1/dead-letters/discard", post: o.bulk(deadletter.DiscardAll)},
		{path: "/v1/overview", get: o.overview, query: []string{"period"}},
		{path: "/v1/types", get: o.listTypes},
		{path: "/v1/types/{type}/pause", post: o.pauseType},
		{path: "/v1/types/{type}/resume", post: o.resumeType},
		{path: "/openapi.json", get: o.openAPI},
		{path: "/livez", get: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }},
		{path: "/readyz", get: o.ready},
		{path: "/{$}", get: o.home},
	} {
		if r.post != nil {
			r.post = o.limitBody(cmp.Or(r.maxBody, maxBody), r.post)
		}
		mux.Handle(r.path, r)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { noSuchResource(w) })
	api := OwnOrigin(routed(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !canonical(r.URL) {
			noSuchResource(w) // a mux would answer with a page that sends elsewhere
			return
		}
		api.ServeHTTP(w, r)
	})
}

// OwnOrigin is next, but for what a web page of another origin has a browser ask to
// change.
func OwnOrigin(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		WriteProblem(w, CrossOrigin, "cross-origin browser requests are not allowed")
	}))
	return origins.Handler(next)
}

// canonical reports whether a path is written as its resource is named, without
// dots and doubled slashes.
func canonical(u *url.URL) bool {
	written := u.EscapedPath()
	clean := path.Clean(written)
	if strings.HasSuffix(written, "/") && clean != "/" {
		clean += "/"
	}
	return strings.HasPrefix(written, "/") && written == clean
}

func noSuchResource(w http.ResponseWriter) {
	WriteProblem(w, NoSuchResource, "no such resource: the executions are at /v1/executions, and /openapi.json lists all routes")
}

// resource is what one path answers to.
type resource struct {
	path      string
	get, post http.HandlerFunc // nil: it has no such method
	query     []string         // the parameters of its GET
	maxBody   int64            // 0: the default
}

func (s resource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	serve, query := s.get, s.query
	switch {
	case r.Method == http.MethodPost:
		serve, query = s.post, nil
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		serve = nil
	}
	if serve == nil {
		w.Header().Set("Allow", s.allowed())
		WriteProblem(w, NoSuchMethod, "method "+strconv.QuoteToASCII(r.Method)+" is not allowed: use "+s.allowed())
		return
	}
	for _, check := range []func(*http.Request) error{
		acceptable, jsonBody, func(r *http.Request) error { return onlyParameters(r, query) },
	} {
		if p, ok := errors.AsType[problem](check(r)); ok {
			WriteProblem(w, p.kind, p.detail)
			return
		}
	}
	serve(w, r)
}

func (s resource) allowed() string {
	switch {
	case s.post == nil:
		return "GET, HEAD"
	case s.get == nil:
		return "POST"
	}
	return "GET, HEAD, POST"
}

// acceptable refuses who takes anything but JSON. A range that cannot be read says
// nothing.
func acceptable(r *http.Request) error {
	ranges := strings.Split(strings.Join(r.Header.Values("Accept"), ","), ",")
	some := false
	for _, text := range ranges {
		taken, parameters, err := mime.ParseMediaType(text)
		if err != nil {
			continue
		}
		some = true
		quality, err := strconv.ParseFloat(parameters["q"], 64)
		if zero := err == nil && quality == 0; zero {
			continue
		}
		if slices.Contains([]string{"*/*", "application/*", "application/json"}, taken) {
			return nil
		}
	}
	if some {
		return problem{NotAcceptable, "responses are application/json: add it to the Accept header"}
	}
	return nil
}

// jsonAnyText writes what is no UTF-8 as the replacement character: an error may
// quote a caller's bytes.
var jsonAnyText = jsontext.AllowInvalidUTF8(true)

// writeJSON answers with a JSON document.
func (o *Server) writeJSON(w http.ResponseWriter, r *http.Request, status int, v any) {
	body, err := json.Marshal(v, jsonAnyText)
	if err != nil {
		o.fail(w, r, fmt.Errorf("%w: write JSON: %w", message.ErrRefused, err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body) // the peer may be gone: nothing to do about it
	_, _ = io.WriteString(w, "\n")
}

func (o *Server) home(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "oneeffect orchestrator\n\nPOST /v1/executions       {\"type\":\"customer.create\",\"payload\":{\"name\":\"Ada\"}}\nGET  /v1/executions\nGET  /v1/executions/{id}\nGET  /openapi.json\n")
}
