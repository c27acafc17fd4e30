package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

const (
	sourcesPath = "/sources"
	readTimeout = 20 * time.Second // a count or search of dead letters that takes longer is shown as incomplete
	maxReading  = 8                // how many sources are read at a time
)

// queue returns the existing queue or subscription with the given name.
func (s *Server) queue(r *http.Request, name string) (*queues.Source, error) {
	return queues.Named(r.Context(), s.opts.Queues, name)
}

// source is like queue, but an empty name selects the orchestrator.
func (s *Server) source(r *http.Request, name string) (tasks.Source, error) {
	if name == "" && s.opts.API != nil {
		return s.executions, nil
	}
	return s.queue(r, name)
}

type sourcesPage struct {
	layout
	overview.Held
	Counts overview.Counts
	Types  []string

	registered []string // also those of the orchestrator's workers
}

// Refresh returns how long a browser waits before it reloads the page.
func (p sourcesPage) Refresh() time.Duration { return refreshAfter(p.Counts.Counting) }

func refreshAfter(counting bool) time.Duration {
	if counting {
		return 2 * time.Second
	}
	return 10 * time.Second
}

// MayExist reports whether some worker may handle the task type, judging by the workers' registrations.
func (p sourcesPage) MayExist(taskType string) bool {
	return len(p.registered) == 0 || slices.Contains(p.registered, taskType)
}

func (s *Server) sources(w http.ResponseWriter, r *http.Request) {
	data := sourcesPage{layout: s.layout(r, "Sources", sourcesPath)}
	sources, err := s.opts.Queues.Sources(r.Context())
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	states, err := s.opts.Queues.States(r.Context())
	var fleet registry.Fleet
	if len(sources) > 0 {
		fleet = sources[0].Fleet // every source has the whole fleet
	}
	if data.Held = overview.HeldOf(states, fleet, func(string) bool { return true }); err != nil {
		data.Problem = &problem{Status: http.StatusBadGateway, Title: "Paused types are not shown", Detail: err.Error()}
	}
	data.registered = fleet.Types()
	data.Counts = s.board.Counts(r.Context(), sources)
	for _, source := range sources {
		data.Types = append(data.Types, source.Types()...)
	}
	data.Types = slices.Compact(slices.Sorted(slices.Values(data.Types)))
	s.render(w, r, http.StatusOK, "sources.html", data)
}

// setPause pauses or resumes a task type directly in Cosmos DB, without calling the orchestrator's API.
func (s *Server) setPause(w http.ResponseWriter, r *http.Request) {
	taskType, reason, paused := strings.TrimSpace(r.PostForm.Get("type")), r.PostForm.Get("reason"), actionOf(r) == "pause"
	err := message.CheckHandlerName(taskType)
	if err != nil {
		err = invalid(err.Error())
	} else if paused {
		err = tasks.CheckReason(reason, true)
	}
	if err == nil {
		err = s.opts.Queues.SetPause(r.Context(), taskType, paused, r.PostForm.Has("early"), reason)
	}
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	back := sourcesPath
	if source := r.PostForm.Get("source"); source != "" {
		back = sourceOverviewPath + "?source=" + url.QueryEscape(source)
	}
	http.Redirect(w, r, back, http.StatusSeeOther)
}

// leadsWithSources reports whether a request for / gets the sources. Next to an orchestrator, it gets the executions
// instead if the user has no source, or if it has their filters.
func (s *Server) leadsWithSources(r *http.Request) bool {
	if s.opts.API == nil {
		return true
	}
	if !wantsHTML(r) || r.URL.RawQuery != "" {
		return false
	}
	return s.hasOwnSource(r)
}

// hasOwnSource reports whether the user may have a source that is not a sample.
func (s *Server) hasOwnSource(r *http.Request) bool {
	sources, err := s.opts.Queues.Sources(r.Context())
	return err != nil || slices.ContainsFunc(sources, func(s *queues.Source) bool { return !s.Sample })
}

// showsOrchestrator reports whether pages link to the orchestrator. "oneeffect dev" always runs one, which a user with
// a source of their own does not meet until they submit an execution.
func (s *Server) showsOrchestrator(r *http.Request) bool {
	if s.opts.API == nil || s.opts.Queues == nil || s.submitted.Load() || !s.hasOwnSource(r) {
		return s.opts.API != nil
	}
	var page tasks.ExecutionPage
	err := s.call(r, "/v1/executions?limit=1", nil, &page)
	if err == nil && len(page.Executions) == 0 && page.Next != "" { // those older than the index
		err = s.call(r, page.Next, nil, &page)
	}
	if len(page.Executions) > 0 {
		s.submitted.Store(true)
	}
	return err != nil || s.submitted.Load()
}

// routeQueues serves the pages of existing queues. It returns false for any other request.
func (s *Server) routeQueues(w http.ResponseWriter, r *http.Request) bool {
	get, post, path := isGet(r), r.Method == http.MethodPost, r.URL.EscapedPath()
	action, isMessage := strings.CutPrefix(path, messagePath+"/")
	change, isTask := strings.CutPrefix(path, findPath+"/")
	switch {
	case get && path == "/" && s.leadsWithSources(r):
		s.home(w, r)
	case get && path == sourceOverviewPath:
		s.sourceOverview(w, r, r.URL.Query().Get("source"))
	case get && (path == sourcesPath || path == deadLettersPath && r.URL.Query().Get("source") == "" && !s.showsOrchestrator(r)):
		s.sources(w, r)
	case get && path == sourceTasksPath:
		s.searchTasks(w, r)
	case get && path == schedulesPath:
		s.schedules(w, r, rejectedForm{})
	case post && path == api.SkippedTimeFormPath:
		withForm(w, r, s.submitStart(readSkippedTime, s.schedules))
	case get && path == api.StartFormPath:
		s.startForm(w, r, rejectedForm{})
	case post && path == api.StartFormPath:
		withForm(w, r, s.submitStart(readStart, s.startForm))
	case get && path == childrenPath:
		s.children(w, r)
	case post && (path == sourcesPath+"/pause" || path == sourcesPath+"/resume"):
		withForm(w, r, s.setPause)
	case get && path == findPath:
		s.find(w, r, rejectedForm{})
	case post && isTask && changes[change] != nil && (messageConfirmations[change] == "" || change == "resolve"): // a child may have no dead letter
		withForm(w, r, s.submitTask)
	case get && path == messagePath:
		s.showMessage(w, r, rejectedForm{})
	case get && isMessage && action == "body":
		s.downloadBody(w, r)
	case post && isMessage && changes[action] != nil && messageConfirmations[action] != "":
		withForm(w, r, s.submitMessage)
	default:
		return false
	}
	return true
}
