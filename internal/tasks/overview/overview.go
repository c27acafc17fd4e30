package overview

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// LongestPeriod is the longest period of a source's totals.
const LongestPeriod = 24 * time.Hour

// Overview is the response of GET /v1/tasks/overview.
type Overview struct {
	Attention     string                       `json:"attention"`
	Conditions    Checks                       `json:"conditions"` // they decide Attention; the next six fields have details of some
	DeadLetters   Finding[deadletter.Group]    `json:"deadLetters"`
	BlockedKeys   Finding[tasks.Holder]        `json:"blockedKeys"`
	LateSchedules Finding[queues.ScheduleView] `json:"lateSchedules"`
	Overdue       Finding[queues.OverdueTask]  `json:"overdue"`
	Parked        Finding[tasks.Relative]      `json:"waitingForHandler"`
	Holds         Finding[string]              `json:"holds"` // for people: what keeps workers from running tasks, such as a pause

	// Skipped has the schedules with skipped times that have no task. It does not affect Attention, because skipping is
	// the purpose of a policy and cannot be dismissed. The search for LateSchedules finds them.
	Skipped []queues.ScheduleView `json:"skippedSchedules"`

	Backlog Figure `json:"backlog"`
	Waiting Figure `json:"waiting"` // the tasks that wait for a signal

	WaitGroups []queues.WaitGroup `json:"waitingFor"`

	// Unfinished counts the tasks in progress that have a claim, by the reason why they wait, or as "running".
	Unfinished map[string]int    `json:"unfinished"`
	ByType     Finding[TypeWork] `json:"unfinishedByType"` // its Count is their sum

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
// taken as long as wait.
func (b *Board) Read(ctx context.Context, source *queues.Source, period, wait time.Duration) (o Overview) {
	// The causes include the number of dead letters, so the queues are peeked at only once.
	wanted := slices.DeleteFunc(judged(), func(f figure) bool { return f == figureDeadLetters })
	found := b.start(source, append(wanted, figureCauses, figureBacklog, figureWaiting, figureDormant, figureEndings), 0).await(ctx, wait)
	counts := found.counts
	counts[figureDeadLetters] = counts[figureCauses]
	checks := found.checks(source)
	o = Overview{
		Attention: checks.Attention(), Conditions: checks, Counting: found.counting, Held: heldIn(source, counts[figureStates].states),
		DeadLetters: Finding[deadletter.Group]{checks.of(idDeadLetters).Figure, counts[figureCauses].causes},
		BlockedKeys: Finding[tasks.Holder]{checks.of(idBlockedKeys).Figure, counts[figureBlockedKeys].holders},
		Overdue:     Finding[queues.OverdueTask]{checks.of(idOverdue).Figure, counts[figureOverdue].overdue},
		Parked:      Finding[tasks.Relative]{checks.of(idHandlers).Figure, parked(counts[figureActive].count)[:len(checks.of(idHandlers).Items)]},
		Holds:       holds(checks),
		Backlog:     counts[figureBacklog].figure(), Waiting: counts[figureWaiting].figure(), WaitGroups: counts[figureWaiting].groups,
	}
	o.LateSchedules.Figure = checks.of(idSchedules).Figure
	for _, v := range counts[figureSchedules].schedules {
		if needsPerson(v, source.Fleet.Now) {
			o.LateSchedules.Items = append(o.LateSchedules.Items, v)
		}
		if len(v.NotRun) > 0 {
			o.Skipped = append(o.Skipped, v)
		}
	}
	o.Unfinished, o.ByType = countWork(source, counts[figureStates].states, counts[figureActive], counts[figureWaiting], counts[figureDormant])
	totals := counts[figureEndings]
	if o.TotalsProblem = totals.Note; totals.endings != nil {
		o.Totals = new(queues.TotalsOf(*totals.endings, period, source.Types()))
	}
	return o
}

// holds joins the checks of what keeps workers from running tasks.
func holds(checks Checks) (all Finding[string]) {
	for _, id := range []string{idPauses, idOutages, idWorkers, idUnserved} {
		c := checks.of(id)
		all.Figure = all.plus(c.Figure)
		for _, issue := range c.Items {
			all.Items = append(all.Items, strings.TrimPrefix(issue.Subject+": "+issue.Description, ": "))
		}
	}
	return all
}

// plus returns the sum of two figures, as of the older one.
func (f Figure) plus(other Figure) Figure {
	if f.AsOf.IsZero() || !other.AsOf.IsZero() && other.AsOf.Before(f.AsOf) {
		f.AsOf = other.AsOf
	}
	return Figure{f.Count + other.Count, f.Incomplete || other.Incomplete, cmp.Or(f.Problem, other.Problem), f.AsOf}
}
