package overview

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// LongestPeriod is the longest period of a source's totals.
const LongestPeriod = 24 * time.Hour

// The values of Overview.Attention.
const (
	AttentionNeeded  = "needed"
	AttentionNone    = "none"
	AttentionUnknown = "unknown" // nothing was found, but a search is incomplete
)

// Overview is the response of GET /v1/tasks/overview.
type Overview struct {
	Attention     string                       `json:"attention"`
	DeadLetters   Finding[deadletter.Group]    `json:"deadLetters"`
	BlockedKeys   Finding[tasks.Holder]        `json:"blockedKeys"`
	LateSchedules Finding[queues.ScheduleView] `json:"lateSchedules"`
	Overdue       Finding[queues.OverdueTask]  `json:"overdue"`
	Parked        Finding[tasks.Relative]      `json:"waitingForHandler"`
	Holds         Finding[string]              `json:"holds"` // for people: what keeps workers from running found, such as a pause

	// Skipped has the schedules with skipped times that have no task. It does not affect Attention, because skipping is
	// the purpose of a policy and cannot be dismissed. The search for LateSchedules finds them.
	Skipped []queues.ScheduleView `json:"skippedSchedules"`

	Backlog Figure `json:"backlog"`
	Waiting Figure `json:"waiting"` // the tasks that wait for a signal

	Totals        *queues.Totals `json:"totals,omitzero"` // nil if they have not been counted
	TotalsProblem string         `json:"totalsProblem,omitzero"`

	Held     `json:"-"`
	Counting bool `json:"-"` // a reading is under way, and its previous result is shown
}

// Figure is how many things a search has found.
type Figure struct {
	Count      int       `json:"count"`
	Incomplete bool      `json:"incomplete"`       // the real number may be higher
	Problem    string    `json:"problem,omitzero"` // why the search has failed, or is uncertain
	AsOf       time.Time `json:"asOf,omitzero"`    // when the search started; zero until the first has finished
}

// Finding is a Figure with what the search has found.
type Finding[T any] struct {
	Figure
	Items []T `json:"items"`
}

// ParsePeriod reads the period of a source's totals.
func ParsePeriod(name string) (time.Duration, error) {
	period, known := map[string]time.Duration{"1h": time.Hour, "24h": LongestPeriod}[cmp.Or(name, "1h")]
	if !known {
		return 0, tasks.Invalid.Errorf("period is %+.40q: give 1h or 24h", name)
	}
	return period, nil
}

// Read starts to read the outdated figures, and returns the latest ones. It waits for each reading until that has
// taken as long as patience.
func (b *Board) Read(ctx context.Context, source *queues.Source, period, patience time.Duration) (o Overview) {
	readings := map[figure]*reading{}
	for _, f := range []figure{figureCauses, figureBlockedKeys, figureLateSchedules, figureOverdue, figureParked, figureBacklog, figureWaiting, figureEndings} {
		readings[f] = b.sharedReading(source, f)
	}
	o.Held, o.Holds = b.readHolds(ctx, source)
	for _, reading := range readings {
		reading.await(ctx, patience)
	}
	latest := func(f figure) (Figure, findings) {
		c, finished := readings[f].latest()
		o.Counting = o.Counting || !finished
		// After a time without viewers, the previous result proves nothing about the present.
		stale := !finished && time.Since(c.expires) > time.Minute
		return Figure{Count: c.N, Incomplete: c.More || stale, Problem: c.Note, AsOf: c.at.UTC()}, c.findings
	}
	var found findings
	o.DeadLetters.Figure, found = latest(figureCauses)
	o.DeadLetters.Items = found.causes
	o.BlockedKeys.Figure, found = latest(figureBlockedKeys)
	o.BlockedKeys.Items = found.holders
	o.LateSchedules.Figure, found = latest(figureLateSchedules)
	o.LateSchedules.Items, o.Skipped = found.schedules, found.skipped
	o.Overdue.Figure, found = latest(figureOverdue)
	o.Overdue.Items = found.overdue
	o.Parked.Figure, found = latest(figureParked)
	o.Parked.Items = found.parked
	o.Backlog, _ = latest(figureBacklog)
	o.Waiting, _ = latest(figureWaiting)
	totals, found := latest(figureEndings)
	if o.TotalsProblem = totals.Problem; found.endings != nil {
		o.Totals = new(queues.TotalsOf(*found.endings, period, source.Types()))
	}
	o.Attention = attention(o.Searches())
	return o
}

// readHolds returns what keeps workers from running the source's tasks.
func (b *Board) readHolds(ctx context.Context, source *queues.Source) (h Held, found Finding[string]) {
	states, err := b.sources.States(ctx)
	h = HeldOf(states, source.Fleet, func(taskType string) bool { return slices.Contains(source.Types(), taskType) })
	for _, pause := range h.Pauses {
		found.Items = append(found.Items, pause.Type+" is paused: "+pause.Reason)
	}
	for _, taskType := range h.HeldBack {
		found.Items = append(found.Items, "a circuit breaker or Retry-After holds back "+taskType)
	}
	alarms := b.Alarms(ctx)
	for _, a := range alarms.Unserved {
		if strings.EqualFold(a.Source, source.Name()) {
			found.Items = append(found.Items, a.Description)
		}
	}
	if w := alarms.Stalled; w != nil && strings.EqualFold(w.Source, source.Name()) {
		found.Items = append(found.Items, "worker "+w.ID+" is stalled: "+w.Cause)
	}
	for _, rows := range source.Fleet.UnsentRows(source.Name()) {
		problem, remedy := registry.DescribeUnsent(rows)
		found.Items = append(found.Items, problem+": "+remedy)
	}
	c := counted(len(found.Items), false, cmp.Or(err, alarms.err))
	found.Figure = Figure{Count: c.N, Incomplete: c.More, Problem: c.Note, AsOf: time.Now().UTC()}
	return h, found
}

// NamedFigure is the result of one search for what needs a person.
type NamedFigure struct {
	Name string
	Figure
}

// Searches returns the searches for what needs a person.
func (o Overview) Searches() []NamedFigure {
	return []NamedFigure{
		{"dead letters", o.DeadLetters.Figure}, {"blocked keys", o.BlockedKeys.Figure}, {"late schedules", o.LateSchedules.Figure},
		{"overdue tasks", o.Overdue.Figure}, {"tasks that wait for a handler", o.Parked.Figure}, {"pauses and outages", o.Holds.Figure},
	}
}

// attention returns AttentionNone only if every search is complete, and has found nothing (consolesvc/Q5).
func attention(searches []NamedFigure) string {
	switch {
	case slices.ContainsFunc(searches, func(f NamedFigure) bool { return f.Count > 0 }):
		return AttentionNeeded
	case slices.ContainsFunc(searches, func(f NamedFigure) bool { return f.Incomplete }):
		return AttentionUnknown
	}
	return AttentionNone
}
