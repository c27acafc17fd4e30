package dashboard

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

const sourceTasksPath = sourcesPath + "/tasks"

// search is the query of the page that lists a source's tasks. It is that of GET /v1/tasks, except that since and
// until may be dates, and until then includes its day.
type search struct{ url.Values }

// searchOf reads a query. An earlier form had a label's name and value in two fields, and its addresses still work.
func searchOf(form url.Values) search {
	q := search{url.Values{}}
	for _, name := range []string{"source", "label", "status", "type", "waiting", "signal", "since", "until"} {
		for _, value := range form[name] {
			if value != "" {
				q.Add(name, value)
			}
		}
	}
	if value := strings.TrimSpace(form.Get("value")); value != "" {
		q.Add("label", strings.ToLower(strings.TrimSpace(form.Get("name")))+"="+value)
	}
	return q
}

// filter returns the filter of the page that follows the cursor after.
func (q search) filter(after string) (tasks.Filter, error) {
	query := maps.Clone(q.Values)
	query.Set("after", after)
	for name, days := range map[string]int{"since": 0, "until": 1} {
		if day, err := time.Parse(time.DateOnly, q.Get(name)); err == nil {
			query.Set(name, day.AddDate(0, 0, days).Format(time.RFC3339))
		}
	}
	filter, err := api.ParseTaskFilter(query)
	if err == nil && !filter.Until.IsZero() && filter.Until.Equal(filter.Since) {
		err = errors.New("the period ends before it starts: swap the two dates")
	}
	return filter, err
}

// With returns the address of this search with some parameters replaced. It accepts pairs of a name and a value, and an
// empty value removes the parameter.
func (q search) With(pairs ...string) string {
	query := maps.Clone(q.Values)
	for pair := range slices.Chunk(pairs, 2) {
		if query.Del(pair[0]); pair[1] != "" {
			query.Set(pair[0], pair[1])
		}
	}
	return sourceTasksPath + "?" + query.Encode()
}

// Statuses returns the names by which tasks can be selected.
func (search) Statuses() []string {
	names := []string{tasks.AllStatuses}
	for _, s := range tasks.Statuses() {
		names = append(names, string(s))
	}
	return names
}

// Dated reports whether the search is limited to a period.
func (q search) Dated() bool { return q.Has("since") || q.Has("until") }

// InputType returns the type of the form's field for since or until. A field for a date would drop the time of a link.
func (q search) InputType(name string) string {
	if len(q.Get(name)) > len(time.DateOnly) {
		return "text"
	}
	return "date"
}

// taskLabels is the data of the template "labels", which links each label to the tasks that share it.
type taskLabels struct {
	Source string
	Labels map[string]string
}

type searchPage struct {
	layout
	tasks.Page
	Search     search
	Source     *queues.Source
	Sources    []*queues.Source
	Text       string   // in the search box
	IsKey      bool     // a task or receipt has Text as its key
	Elsewhere  []string // the other sources in which a search by label has a match
	Unsearched []string // those whose search has failed, or has reached its limit without a match
	LabelNames []string // those of the listed tasks or, if there are none, of the source's newest
}

// LabelsOf returns the labels of a listed task.
func (p searchPage) LabelsOf(t tasks.Row) taskLabels {
	return taskLabels{p.Source.Name(), t.Labels}
}

// searchTasks shows a page of the tasks that match a query. Its parameter q is the text of the search box, which
// leads to the page of a key or claim id unless it finds tasks by their labels.
func (s *Server) searchTasks(w http.ResponseWriter, r *http.Request) {
	text := r.URL.Query().Get("q")
	readings := labelReadings(text)
	if readings == nil && strings.TrimSpace(text) != "" {
		http.Redirect(w, r, findAddress(text), http.StatusSeeOther)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	q := searchOf(r.URL.Query())
	sources, err := s.opts.Queues.Sources(ctx)
	anySource := !q.Has("source")
	if err == nil && anySource {
		if len(sources) == 0 {
			s.sources(w, r) // explains how to add one
			return
		}
		q.Set("source", sources[max(slices.IndexFunc(sources, func(s *queues.Source) bool { return !s.Sample }), 0)].Name())
	}
	data := searchPage{layout: s.layout(r, "Search tasks", findPath), Search: q, Sources: sources}
	if err == nil {
		data.Source, err = queues.Among(sources, q.Get("source"))
	}
	if err != nil {
		s.renderError(w, r, findPath, err)
		return
	}
	if !q.Has("status") {
		q.Set("status", tasks.AllStatuses)
	}
	if readings == nil {
		err = data.read(ctx, r.URL.Query().Get("after"))
	} else {
		err = data.readLabelled(ctx, readings, anySource)
		if data.IsKey = isKey(ctx, sources, text, len(data.Tasks) == 0); data.IsKey && len(data.Tasks) == 0 {
			http.Redirect(w, r, findAddress(text), http.StatusSeeOther)
			return
		}
	}
	q.Set("source", data.Source.Name())
	data.Text = cmp.Or(text, strings.Join(q.Values["label"], " "))
	status := http.StatusOK
	if err != nil {
		data.Problem = s.problemOf(r, err)
		status = data.Problem.Status
	}
	data.suggestLabels(ctx)
	if err == nil && q.Has("label") {
		data.searchOthers(ctx)
	}
	s.render(w, r, status, "tasks.html", data)
}

// read runs the search.
func (p *searchPage) read(ctx context.Context, after string) error {
	filter, err := p.Search.filter(after)
	if err != nil {
		return invalid(err.Error())
	}
	p.Page, err = p.Source.List(ctx, filter)
	if errors.Is(err, tasks.ErrLabelsNotIndexed) {
		return &problem{Status: http.StatusConflict, Title: "No index of labels", Detail: err.Error()}
	}
	return err
}

// searchOthers repeats the search in each other source, for any task type, until it has a match.
func (p *searchPage) searchOthers(ctx context.Context) {
	filter, _ := p.Search.filter("") // read has accepted it
	filter.Types, filter.Limit = nil, 1
	for _, source := range p.Sources {
		if source.Name() == p.Source.Name() {
			continue
		}
		found, err := tasks.Page{}, source.Err
		if err == nil {
			found, err = source.List(ctx, filter)
		}
		if len(found.Tasks) > 0 {
			p.Elsewhere = append(p.Elsewhere, source.Name())
		} else if err != nil || found.More {
			p.Unsearched = append(p.Unsearched, source.Name())
		}
	}
}

// suggestLabels sets LabelNames. No registration has the names of labels, so it learns them from tasks.
func (p *searchPage) suggestLabels(ctx context.Context) {
	rows := p.Tasks
	if len(rows) == 0 && p.Search.Has("label") {
		newest, _ := p.Source.List(ctx, tasks.Filter{Limit: queuePageSize}) // after an error, the form has no hint
		rows = newest.Tasks
	}
	for _, t := range rows {
		p.LabelNames = slices.AppendSeq(p.LabelNames, maps.Keys(t.Labels))
	}
	p.LabelNames = slices.Compact(slices.Sorted(slices.Values(p.LabelNames)))
}
