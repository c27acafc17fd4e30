// Package dashboard serves the web dashboard of the orchestrator and of taskctl console.
//
//	/                     the overview of the user's only source, or the sources, or else the executions
//	/executions           executions, with filters, search, live updates and bulk cancel
//	/executions/{id}      one execution: its timeline and actions
//	/dead-letters         groups, filters and bulk actions
//	/overview             counts, charts, paused types and circuit breakers
//	/sources              existing queues and subscriptions with their counts, and paused types
//	/sources/overview     what needs a person in one of them, and its totals
//	/sources/tasks        the tasks of one of them, by label, status, type and date; the target of the search box
//	/sources/schedules    the schedules of one of them, and forms that run skipped times
//	/sources/start        a form that starts a task in one of them
//	/sources/children     all children of one of their tasks
//	/message              one of their dead letters: its body, claim and actions
//	/find                 their claims and dead letters by business key or claim id
//	/workers              the registered workers
//	/live                 server-sent events
//
// Pages are rendered on the server, from what a tasks.Source returns. That of the orchestrator calls the API in process as
// the signed-in user, so it has only that user's permissions. Each form about a task is one function in changes.go.
// Only live updates need JavaScript.
//
//	P1  Input from callers, downstreams and operators is rendered only as plain text. The
//	    dashboard loads and runs only this package's files.
//	P2  Every change goes through the API and its rules, conditional on the version that
//	    the user saw. An API error names no request field. Cross-origin requests
//	    change nothing. A user who may not read sees only the result of a form, as ids and statuses,
//	    and never its page.
//	P3  All viewers share one read of Cosmos DB. There are at most MaxSubscribers. A slow
//	    subscriber is disconnected; on reconnecting, it receives the missed events or an
//	    instruction to reload. All subscribers get that instruction when anything may
//	    have changed.
package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

//go:embed templates/*.html
var templateFiles embed.FS

//go:embed assets/*
var assetFiles embed.FS

// Options configures a Server.
type Options struct {
	API            http.Handler     // the orchestrator's API; nil when "taskctl console" serves the dashboard
	Queues         queues.Directory // optional; existing queues and subscriptions
	SignOut        string           // the sign-out path; empty without browser sign-in
	MaxSubscribers int              // the limit on browsers that receive live updates
	Log            *slog.Logger

	// Workers, if set, reports the registered workers for the warning banner. If API is nil, it also supplies the
	// workers page. The banner uses whatever report it returns. After an error, a source's overview is incomplete.
	Workers func(context.Context) (registry.Report, error)
}

// Server serves the dashboard. Its Run method must be running while it serves requests.
type Server struct {
	Live *Live

	opts       Options
	tasks      http.Handler // nil without Options.Queues
	actions    *actions
	executions *executions.Source // nil without Options.API
	board      *overview.Board
	templates  *template.Template
	files      http.Handler
	submitted  atomic.Bool // the orchestrator is known to have an execution
	version    string      // the assets' digest, which is part of their paths
}

// New returns a dashboard server for the orchestrator's API, for existing queues, or for both.
func New(o Options) (*Server, error) {
	assets, err := fs.Sub(assetFiles, "assets")
	if err != nil {
		return nil, err
	}
	templates, err := parsedTemplates()
	if err != nil {
		return nil, err
	}
	version, err := digest(assets)
	if err != nil {
		return nil, err
	}
	s := &Server{
		opts: o, templates: templates, files: http.FileServerFS(assets), version: version,
		Live: newLive(o.MaxSubscribers), actions: newActions(), board: overview.New(o.Queues, o.Workers),
	}
	if o.Queues != nil {
		s.tasks = api.Tasks{Sources: o.Queues, Overview: s.board, Log: o.Log}.Handler()
	}
	if o.API != nil {
		s.executions, err = connect(o.API)
	}
	return s, err
}

// Run sends live updates until ctx is cancelled. It then stops the operators' running actions, such as a bulk replay.
func (s *Server) Run(ctx context.Context) error {
	defer s.board.Close()
	defer s.actions.shutDown()
	return s.Live.Run(ctx)
}

// digest returns one hash of all the files.
func digest(files fs.FS) (string, error) {
	all := sha256.New()
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		fmt.Fprintf(all, "%q%q", name, text)
		return err
	})
	return hex.EncodeToString(all.Sum(nil)[:8]), err
}

// Handler serves the dashboard and the API.
func (s *Server) Handler() http.Handler { return api.OwnOrigin(http.HandlerFunc(s.route)) }

// route serves the pages for existing queues, dead letters and workers, and the static assets. Other requests go
// to routeOrchestrator, or get 404 if the dashboard runs without an orchestrator.
func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	get, post, path := isGet(r), r.Method == http.MethodPost, r.URL.EscapedPath()
	if post && !strings.HasPrefix(path, "/v1/") { // the operator expects to see what a form has changed
		defer s.board.Invalidate()
	}
	switch {
	case s.isForTasks(path):
		s.tasks.ServeHTTP(w, r)
	case s.opts.Queues != nil && s.routeQueues(w, r):
	case path == deadLettersPath && get:
		s.deadLetters(w, r)
	case post && (path == deadLettersPath+"/replay" || path == deadLettersPath+"/discard"):
		withForm(w, r, s.bulk)
	case path == workersPath && get:
		s.workers(w, r)
	case strings.HasPrefix(path, "/assets/") && get && s.asset(w, r):
	case s.opts.API != nil:
		s.routeOrchestrator(w, r)
	default:
		s.renderError(w, r, "/", &problem{Status: http.StatusNotFound, Title: "Not found", Detail: "the console has no such page"})
	}
}

// routeOrchestrator serves the orchestrator's pages, and passes other paths to the API. A request for / also
// goes to the API if the client does not accept HTML.
func (s *Server) routeOrchestrator(w http.ResponseWriter, r *http.Request) {
	get, post, path := isGet(r), r.Method == http.MethodPost, r.URL.EscapedPath()
	rest, isExecution := strings.CutPrefix(path, "/executions/")
	escaped, action, hasAction := strings.Cut(rest, "/")
	id, _ := url.PathUnescape(escaped) // cannot fail, because EscapedPath returns a valid encoding
	switch {
	case (path == "/" || path == "/executions") && get && wantsHTML(r):
		s.list(w, r)
	case isExecution && get && !hasAction:
		s.showExecution(w, r, id, rejectedForm{})
	case isExecution && post && changes[action] != nil:
		withForm(w, r, func(w http.ResponseWriter, r *http.Request) { s.submitExecution(w, r, id) })
	case path == cancellationsPath && post:
		withForm(w, r, s.bulkCancel)
	case path == overviewPath && get:
		s.showOverview(w, r)
	case post && (path == "/types/pause" || path == "/types/resume"):
		withForm(w, r, s.controlType)
	case path == "/live" && get:
		s.Live.serve(w, r)
	default:
		s.opts.API.ServeHTTP(w, r)
	}
}

// isForTasks reports whether api.Tasks serves a path. An orchestrator has its own probes and /openapi.json.
func (s *Server) isForTasks(path string) bool {
	shared := path == "/openapi.json" || path == "/livez" || path == "/readyz"
	return s.tasks != nil && (strings.HasPrefix(path, api.TaskPath) || shared && s.opts.API == nil)
}

func isGet(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

func wantsHTML(r *http.Request) bool {
	return strings.Contains(strings.Join(r.Header.Values("Accept"), ","), "text/html")
}

// contentSecurityPolicy allows only this origin's scripts, styles and requests. Trusted Types
// stop even our own script from turning text into markup.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

func setPageHeaders(h http.Header) {
	setSecurityHeaders(h)
	h.Set("Content-Type", "text/html; charset=utf-8")
}

// asset serves the static file at /assets/VERSION/NAME. It returns false if NAME is invalid, or VERSION is not the hash
// of this server's static files. The file can be cached forever, because its path changes with its content.
func (s *Server) asset(w http.ResponseWriter, r *http.Request) bool {
	version, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/assets/"), "/")
	if version != s.version || !fs.ValidPath(name) || name == "." {
		return false
	}
	setSecurityHeaders(w.Header())
	w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
	http.StripPrefix("/assets/"+version, s.files).ServeHTTP(w, r)
	return true
}

// layout is the data that every page shares.
type layout struct {
	Title        string
	Assets       string // the path prefix of the static files
	User         string // empty without authentication
	CanOperate   bool   // may cancel, replay and resolve
	CanSubmit    bool   // may start a task
	Orchestrator bool   // the page links to those for executions
	HasSources   bool   // the dashboard has pages for existing queues
	SignOut      string
	Section      string // the current navigation entry
	LastEventID  uint64 // the ID of the last live update that the rendered page already reflects
	Problem      *problem
	Alarms       overview.Alarms
	Now          time.Time
}

// Nonce returns a new random value to embed in a form, so that a repeated submission can be recognised.
func (layout) Nonce() string { return rand.Text() }

func (s *Server) layout(r *http.Request, title, section string) layout {
	caller := api.PrincipalOf(r.Context())
	f := layout{Title: title, Assets: "/assets/" + s.version, CanOperate: caller.May(api.Operate), Section: section, Now: time.Now().UTC()}
	if caller.May(api.Read) {
		f.Alarms = s.board.Alarms(r.Context())
	}
	f.CanSubmit, f.Orchestrator, f.HasSources = caller.May(api.Submit), s.showsOrchestrator(r), s.opts.Queues != nil
	if caller.Name != api.Anonymous {
		f.User, f.SignOut = cmp.Or(caller.UserName, caller.Name), s.opts.SignOut
	}
	return f
}

// render buffers the page, so that a template error can still produce an error response.
func (s *Server) render(w http.ResponseWriter, r *http.Request, status int, name string, data any) {
	var page strings.Builder
	if err := s.templates.ExecuteTemplate(&page, name, data); err != nil {
		s.opts.Log.LogAttrs(r.Context(), slog.LevelError, "cannot render dashboard page", slog.String("page", name), slog.Any("err", err))
		api.WriteProblem(w, api.StoreRefused, "the page cannot be rendered; see the log")
		return
	}
	setPageHeaders(w.Header())
	w.Header().Set("Content-Length", strconv.Itoa(page.Len()))
	w.WriteHeader(status)
	_, _ = w.Write([]byte(page.String())) // the client may have disconnected
}

// renderError shows err on an error page.
func (s *Server) renderError(w http.ResponseWriter, r *http.Request, section string, err error) {
	p := s.problemOf(r, err)
	f := s.layout(r, p.Title, section)
	f.Problem = p
	s.render(w, r, p.Status, "problem.html", f)
}
