package dashboard

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
)

const sourceOverviewPath = sourcesPath + "/overview"

type sourceOverviewPage struct {
	layout
	overview.Overview
	Source *queues.Source
	Period string
}

// sourceOverview shows the overview of the named source.
func (s *Server) sourceOverview(w http.ResponseWriter, r *http.Request, name string) {
	data := sourceOverviewPage{Period: cmp.Or(r.URL.Query().Get("period"), "1h")}
	period, err := overview.ParsePeriod(data.Period)
	if err == nil {
		data.Source, err = s.queue(r, name)
	}
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data.layout = s.layout(r, data.Source.Name(), sourcesPath)
	data.Overview = s.board.Read(r.Context(), data.Source, period, overview.Quick)
	s.render(w, r, http.StatusOK, "source.html", data)
}

// home shows the overview of the user's only source, or else the list of sources.
func (s *Server) home(w http.ResponseWriter, r *http.Request) {
	sources, _ := s.opts.Queues.Sources(r.Context()) // the list reports an error
	if own := slices.DeleteFunc(sources, func(s *queues.Source) bool { return s.Sample }); len(own) == 1 && own[0].Err == nil {
		s.sourceOverview(w, r, own[0].Name())
	} else {
		s.sources(w, r)
	}
}

// Refresh returns how long a browser waits before it reloads the page.
func (p sourceOverviewPage) Refresh() time.Duration {
	return refreshAfter(p.Counting)
}

// Checked returns when the oldest finished search for what needs a person started.
func (p sourceOverviewPage) Checked() time.Time {
	oldest := p.Now
	for _, c := range p.Conditions {
		if !c.AsOf.IsZero() && c.AsOf.Before(oldest) {
			oldest = c.AsOf
		}
	}
	return oldest
}

// Gaps returns the names of the incomplete searches, by the cause. One failure usually affects many.
func (p sourceOverviewPage) Gaps() map[string][]string {
	gaps := map[string][]string{}
	for _, c := range p.Conditions {
		cause := c.Problem
		switch {
		case cause != "":
		case c.AsOf.IsZero():
			cause = "it has not finished yet"
		case c.Incomplete && c.Count == 0:
			cause = "it has found none, but it reached its limit or is out of date"
		default:
			continue
		}
		gaps[cause] = append(gaps[cause], c.Name)
	}
	return gaps
}

// shownShare is a figure in the table of unfinished tasks.
type shownShare struct {
	overview.Share
	Name, Link string
}

// Shares returns the figures of one type, each with the address of its tasks.
func (p sourceOverviewPage) Shares(w overview.TypeWork) []shownShare {
	all := []shownShare{{w.Running, "Running", ""}, {w.Retrying, "Retrying", ""}, {w.Waiting, "Waiting", ""}, {w.Held, "Held", ""}}
	for i, s := range all {
		all[i].Link = search{url.Values{"waiting": s.Waiting}}.With("source", p.Source.Name(), "status", string(tasks.Running), "type", w.Type)
	}
	return all
}

// Signals returns the groups of tasks that wait for a signal.
func (p sourceOverviewPage) Signals() waitGroups { return waitGroups{p.Source.Name(), p.WaitGroups} }

// waitGroups is the data of the template "wait-groups".
type waitGroups struct {
	Source string
	Groups []queues.WaitGroup
}

// Tabs returns the links between the views of the page's source.
func (p sourceOverviewPage) Tabs() sourceTabs {
	return sourceTabs{p.Source.Name(), sourceOverviewPath}
}

// LabelsOf returns the labels of a key's holder. They name its account, whereas its claim has only a hash of the key.
func (p sourceOverviewPage) LabelsOf(h tasks.Holder) taskLabels {
	return taskLabels{p.Source.Name(), h.Labels}
}

// Letters returns the address of a group's dead letters.
func (p sourceOverviewPage) Letters(group deadletter.Filter) string {
	return deadLettersPage{Query: url.Values{"source": {p.Source.Name()}}}.Link(group)
}

// Tasks returns the address of the tasks that a total counts. An empty taskType selects every type.
func (p sourceOverviewPage) Tasks(status, taskType string) string {
	return p.tasksBetween(status, taskType, p.Totals.From, p.Totals.To)
}

func (p sourceOverviewPage) tasksBetween(status, taskType string, since, until time.Time) string {
	return search{url.Values{}}.With("source", p.Source.Name(), "status", status, "type", taskType, "since", since.Format(time.RFC3339), "until", until.Format(time.RFC3339))
}

// Charts returns the charts of the totals.
func (p sourceOverviewPage) Charts() []chart {
	t := p.Totals
	completed, failed := newCharts(t.From, t.To, t.BucketSeconds)
	completed.Link, failed.Link = p.Tasks("COMPLETED", ""), p.Tasks("FAILED", "")
	for i, b := range t.Buckets {
		end := t.To
		if i+1 < len(t.Buckets) {
			end = t.Buckets[i+1].Start
		}
		completed.add(bar{b.Start, b.Completed, p.tasksBetween("COMPLETED", "", b.Start, end)})
		failed.add(bar{b.Start, b.Failed, p.tasksBetween("FAILED", "", b.Start, end)})
	}
	return []chart{completed, failed}
}
