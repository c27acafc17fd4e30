package dashboard

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks"
)

const overviewPath = "/overview"

type overviewPage struct {
	layout
	Overview catalog.Overview
	Types    []wire.TaskType
	Totals   catalog.Counts
	ByType   []catalog.TypeCounts
	Statuses []tasks.Status
	Period   string
	Periods  []string
	Charts   []chart
}

// chart is a bar chart. In its SVG, one horizontal unit is one bar, and a bar's height is its count.
type chart struct {
	Title, Class  string
	From, To      time.Time
	BucketSeconds int
	Bars          []bar
	Peak          bar
	Total         int
	Link          string // the address of its tasks; may be empty
}

type bar struct {
	Start time.Time
	Count int
	Link  string // the address of its tasks; may be empty
}

func newCharts(from, to time.Time, bucketSeconds int) (completed, failed chart) {
	completed = chart{Title: "Throughput", Class: "completed", From: from, To: to, BucketSeconds: bucketSeconds}
	failed = completed
	failed.Title, failed.Class = "Failures", "failed"
	return completed, failed
}

// Interval returns the time that one bar covers, to a tenth of a minute if it is that long.
func (c chart) Interval() string {
	if c.BucketSeconds >= 60 {
		return fmt.Sprintf("%.4g\u00a0min", math.Round(float64(c.BucketSeconds)/6)/10)
	}
	return fmt.Sprint(c.BucketSeconds, "\u00a0s")
}

func (c *chart) add(b bar) {
	c.Bars = append(c.Bars, b)
	if c.Total += b.Count; b.Count > c.Peak.Count {
		c.Peak = b
	}
}

func (s *Server) showOverview(w http.ResponseWriter, r *http.Request) {
	data := overviewPage{
		layout: s.layout(r, "Overview", overviewPath), Statuses: tasks.Statuses(),
		Period: cmp.Or(r.URL.Query().Get("period"), "1h"), Periods: []string{"5m", "1h", "24h", "168h"},
	}
	var list struct {
		Types []wire.TaskType `json:"types"`
	}
	err := s.call(r, "/v1/overview?period="+url.QueryEscape(data.Period), nil, &data.Overview)
	err = cmp.Or(err, s.call(r, "/v1/types", nil, &list))
	if data.Types = list.Types; err != nil { // after an error, still show the paused types and their forms
		data.Problem = s.problemOf(r, err)
		s.render(w, r, data.Problem.Status, "overview.html", data)
		return
	}
	completed, failed := newCharts(data.Overview.From, data.Overview.To, data.Overview.BucketSeconds)
	for _, b := range data.Overview.Buckets {
		completed.add(bar{Start: b.Start, Count: b.Completed})
		failed.add(bar{Start: b.Start, Count: b.Failed})
	}
	data.Charts = []chart{completed, failed}
	data.Totals, data.ByType = withBacklog(data.Overview)
	s.render(w, r, http.StatusOK, "overview.html", data)
}

// withBacklog returns the counts for the selected period, except that RUNNING and FAILED count executions of any age.
func withBacklog(o catalog.Overview) (totals catalog.Counts, types []catalog.TypeCounts) {
	totals = catalog.Counts{}
	maps.Copy(totals, o.Counts)
	maps.Copy(totals, o.Backlog.Counts)
	byType := map[string]catalog.Counts{}
	for _, t := range slices.Concat(o.Types, o.Backlog.Types) {
		if byType[t.Type] == nil {
			byType[t.Type] = catalog.Counts{}
		}
		maps.Copy(byType[t.Type], t.Counts)
	}
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		types = append(types, catalog.TypeCounts{Type: name, Counts: byType[name]})
	}
	return totals, types
}

// controlType pauses or resumes a task type.
func (s *Server) controlType(w http.ResponseWriter, r *http.Request) {
	path := "/v1/types/" + url.PathEscape(r.PostForm.Get("type")) + "/" + actionOf(r)
	if err := s.call(r, path, wire.Pause{Reason: r.PostForm.Get("reason"), Early: r.PostForm.Has("early")}, &wire.TaskType{}); err != nil {
		s.renderError(w, r, overviewPath, err)
		return
	}
	http.Redirect(w, r, overviewPath, http.StatusSeeOther)
}
