package api

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Handler returns the HTTP interface that openapi.json describes. Errors are problem documents
// (RFC 9457). It rejects cross-origin writes from browsers; authentication is up to the
// handler in front of it.
func (srv *Server) Handler() http.Handler {
	return serveResources([]resource{
		{path: "/v1/executions", get: srv.list, post: srv.create, query: []string{"status", "type", "q", "key", "caller", "limit", "after", "details"}},
		{path: "/v1/executions/{id}", get: srv.show, query: []string{"wait"}},
		{path: "/v1/executions/{id}/timeline", get: srv.timeline},
		{path: "/v1/executions/{id}/cancel", post: srv.cancel},
		{path: "/v1/executions/{id}/replay", post: srv.replay(false)},
		{path: "/v1/executions/{id}/replay/dry-run", post: srv.replay(true)},
		{path: "/v1/executions/{id}/resolve", post: srv.resolve, maxBody: maxBody + message.MaxStepResult},
		{path: "/v1/executions/{id}/discard", post: srv.discard},
		{path: "/v1/executions/{id}/data", remove: srv.bodies.limitBody(maxBody, srv.erase), query: []string{"reason"}},
		{path: "/v1/executions/{id}/signals/{name}", post: srv.signal},
		{path: "/v1/cancellations", post: srv.cancelAll},
		{path: "/v1/batches", post: srv.batch, maxBody: maxBatchBody},
		{path: "/v1/dead-letters", get: srv.deadLetters, query: append([]string{"from", "limit", "verdict"}, messageFilters...)},
		{path: "/v1/dead-letters/groups", get: srv.deadLetterGroups, query: messageFilters},
		{path: "/v1/dead-letters/replay", post: srv.bulk(deadletter.ReplayAll)},
		{path: "/v1/dead-letters/discard", post: srv.bulk(deadletter.DiscardAll)},
		{path: "/v1/overview", get: srv.overview, query: []string{"period"}},
		{path: "/v1/types", get: srv.listTypes},
		{path: "/v1/types/{type}/pause", post: srv.setPause(true)},
		{path: "/v1/types/{type}/resume", post: srv.setPause(false)},
		{path: "/v1/workers", get: srv.listWorkers},
		{path: "/openapi.json", get: serveDocument(openAPI)},
		{path: "/livez", get: serveLive},
		{path: "/readyz", get: srv.ready},
		{path: "/{$}", get: serveHome},
	}, srv.bodies, srv.fail, "the executions are at /v1/executions, and /openapi.json lists all routes")
}

// serveResources routes requests, and passes a handler's error to fail. The response for an unknown path has the hint.
func serveResources(all []resource, bodies bodyBudget, fail func(http.ResponseWriter, *http.Request, error), hint string) http.Handler {
	noSuchResource := func(w http.ResponseWriter) { WriteProblem(w, NoSuchResource, "no such resource: "+hint) }
	mux := http.NewServeMux()
	for _, r := range all {
		if r.post != nil {
			r.post = bodies.limitBody(cmp.Or(r.maxBody, maxBody), r.post)
		}
		mux.HandleFunc(r.path, func(w http.ResponseWriter, req *http.Request) {
			if err := r.serve(w, req); err != nil {
				fail(w, req, err)
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { noSuchResource(w) })
	next := OwnOrigin(traceRoutes(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !canonical(r.URL) {
			noSuchResource(w) // the mux would redirect with an HTML page
			return
		}
		next.ServeHTTP(w, r)
	})
}

// OwnOrigin rejects state-changing browser requests from other origins, to prevent CSRF.
func OwnOrigin(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		WriteProblem(w, CrossOrigin, "cross-origin browser requests are not allowed")
	}))
	return origins.Handler(next)
}

// canonical reports whether a path is absolute and has no dot segments or doubled slashes.
func canonical(u *url.URL) bool {
	written := u.EscapedPath()
	clean := path.Clean(written)
	if strings.HasSuffix(written, "/") && clean != "/" {
		clean += "/"
	}
	return strings.HasPrefix(written, "/") && written == clean
}

// handlerFunc writes a response, or returns an error that becomes a problem document.
type handlerFunc func(http.ResponseWriter, *http.Request) error

// resource is one path with its methods.
type resource struct {
	path      string
	get, post handlerFunc // nil if the method is not allowed
	remove    handlerFunc // DELETE; a path that has it has no other method
	query     []string    // the parameters that GET or DELETE accepts
	postQuery []string    // the parameters that POST accepts
	maxBody   int64       // the limit of a request body; 0 means the constant maxBody
}

// serve validates the request's method, Accept and Content-Type headers and query parameters, and then calls the
// handler for the method.
func (res resource) serve(w http.ResponseWriter, r *http.Request) error {
	handle, query := res.get, res.query
	switch {
	case r.Method == http.MethodPost:
		handle, query = res.post, res.postQuery
	case r.Method == http.MethodDelete:
		handle = res.remove
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		handle = nil
	}
	if handle == nil {
		w.Header().Set("Allow", res.allowed())
		return problem{NoSuchMethod, "method " + strconv.QuoteToASCII(r.Method) + " is not allowed: use " + res.allowed()}
	}
	if err := cmp.Or(checkAccept(r), checkContentType(r), checkParameters(r, query)); err != nil {
		return err
	}
	return handle(w, r)
}

func (res resource) allowed() string {
	switch {
	case res.remove != nil:
		return "DELETE"
	case res.post == nil:
		return "GET, HEAD"
	case res.get == nil:
		return "POST"
	}
	return "GET, HEAD, POST"
}

// checkAccept rejects a request that does not accept JSON. It ignores malformed media ranges.
func checkAccept(r *http.Request) (rejection error) {
	for text := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		mediaType, parameters, err := mime.ParseMediaType(text)
		if err != nil {
			continue
		}
		quality, err := strconv.ParseFloat(parameters["q"], 64)
		if (err != nil || quality != 0) && slices.Contains([]string{"*/*", "application/*", "application/json"}, mediaType) {
			return nil
		}
		rejection = errNotAcceptable
	}
	return rejection
}

var errNotAcceptable error = problem{NotAcceptable, "responses are application/json: add it to the Accept header"}

func serveHome(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "oneeffect orchestrator\n\nPOST /v1/executions       {\"type\":\"customer.create\",\"payload\":{\"name\":\"Ada\"}}\nGET  /v1/executions\nGET  /v1/executions/{id}\nGET  /openapi.json\n")
	return nil
}

// openAPI is written by hand. The tests check every request and response against it.
//
//go:embed openapi.json
var openAPI []byte

func serveDocument(document []byte) handlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(document) // fails only if the client has disconnected
		return nil
	}
}

// traceRoutes names a request's span, and labels its metrics, after the route that matched.
func traceRoutes(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r) // sets r.Pattern
		if r.Pattern == "" {
			return
		}
		if labels, ok := otelhttp.LabelerFromContext(r.Context()); ok {
			labels.Add(semconv.HTTPRoute(r.Pattern))
		}
		if span := trace.SpanFromContext(r.Context()); span.IsRecording() {
			span.SetName(r.Method + " " + r.Pattern)
			span.SetAttributes(semconv.HTTPRoute(r.Pattern), semconv.URLPath(r.Pattern)) // the path itself may contain a business key
		}
	})
}

// ready reports whether the API can accept submissions. That needs Cosmos DB, but not a reachable Service Bus,
// because tasks wait in the outbox. A Service Bus entity that does not exist is a configuration error, and fails
// the readiness probe so that a bad deployment stops.
func (srv *Server) ready(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	if srv.Missing != nil {
		if err := srv.Missing(); err != nil {
			return problem{Unavailable, err.Error()}
		}
	}
	if _, err := srv.Orchestrator.Store.Load(ctx, "readyz"); err != nil && !errors.Is(err, message.ErrNotFound) {
		return err
	}
	var broker error
	if srv.Orchestrator.Attached != nil {
		broker = srv.Orchestrator.Attached(ctx)
	}
	switch {
	case errors.Is(broker, message.ErrNotFound):
		return problem{Unavailable, broker.Error()}
	case broker != nil:
		return writeJSON(w, http.StatusOK, map[string]string{"status": "degraded", "detail": broker.Error()})
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func serveLive(w http.ResponseWriter, _ *http.Request) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}
