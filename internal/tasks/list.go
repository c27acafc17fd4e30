package tasks

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
)

// AllStatuses is the name that selects tasks of every status.
const AllStatuses = "all"

// Filter selects tasks. An orchestrator has no labels, and selects by no time.
type Filter struct {
	Labels       map[string]string // every one must match
	Statuses     []claim.Status    // empty: all
	Types        []string          // task types; empty: all
	Waiting      []string          // on an existing queue: "running", or reasons to wait that a claim stores; empty: all
	Signal       string            // on an existing queue: a signal that the task waits for
	Since, Until time.Time         // of the last update: see claim.Filter

	// Only Source.List uses these.
	Limit int
	After string // Page.Next of the previous page; empty for the first

	// Only an orchestrator uses these.
	Key     string   // the idempotency key of the submission
	Callers []string // who else may have submitted Key
	Details bool     // read why each execution waits, at one read per row
}

// Selects reports whether tasks with the status can match.
func (f Filter) Selects(status Status) bool {
	return len(f.Statuses) == 0 || slices.ContainsFunc(f.Statuses, func(s claim.Status) bool { return s.Name() == string(status) })
}

// ParseStatuses returns the statuses that have the given names or stored values, in either case.
func ParseStatuses(names []string) (statuses []claim.Status, err error) {
	for _, name := range names {
		named := slices.DeleteFunc(claim.Statuses(), func(s claim.Status) bool {
			return !strings.EqualFold(name, s.Name()) && !strings.EqualFold(name, string(s)) && !strings.EqualFold(name, AllStatuses)
		})
		if len(named) == 0 {
			return nil, fmt.Errorf("%.100q is not a status: use RUNNING, COMPLETED, FAILED, CANCELLED or %s", name, AllStatuses)
		}
		statuses = append(statuses, named...)
	}
	return slices.Compact(slices.Sorted(slices.Values(statuses))), nil
}

// ParseLabels parses labels of the form name=value. A value may be empty, and may contain "=".
func ParseLabels(pairs []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, errors.New("a label has no \"=\": write name=value, such as account=42")
		}
		if earlier, twice := labels[name]; twice && earlier != value {
			return nil, fmt.Errorf("label %.40q has two values, and a task has only one: search for each in turn", name)
		}
		labels[name] = value
	}
	return labels, claim.Filter{Labels: labels}.Check()
}

// Page is a part of a list of tasks. Its JSON is that of an existing queue: see Document.
type Page struct {
	Tasks []Row `json:"tasks"`
	More  bool  `json:"more"` // further tasks match, or may match
	// Next is the Filter.After of the next page. It is set whenever More is.
	Next string `json:"next,omitzero"`
	// SearchedFrom is set if the search reached its limit of cost before the page was full. The next page continues there.
	SearchedFrom time.Time `json:"searchedFrom,omitzero"`

	AsOf       time.Time      `json:"-"` // when the orchestrator last updated its index
	Warning    string         `json:"-"`
	Unordered  int            `json:"-"` // how many rows are older than that index, and so in no order
	Executions []ExecutionRow `json:"-"` // the same tasks as an orchestrator lists them; nil on an existing queue
}

// Row summarises a task.
type Row struct {
	Key         string    `json:"key"`
	Type        string    `json:"type"`
	MessageType string    `json:"messageType,omitzero"` // set if it is part of the task's identity
	Status      string    `json:"status"`               // see claim.Status.Name
	Effect      string    `json:"effect,omitzero"`      // see claim.Claim.ReportedEffect
	Run         int       `json:"run"`
	UpdatedAt   time.Time `json:"updatedAt"`
	Waiting     string    `json:"waiting,omitzero"` // why no worker runs a RUNNING task: see claim.Waiting
	Holder      string    `json:"holder,omitzero"`  // the claim that had the exclusive key when the task last recorded its wait
	Reason      string    `json:"reason,omitzero"`  // the failure of a FAILED task, or of one that was then cancelled; or claim.LabelDoneElsewhere
	Claim       string    `json:"claim"`

	Labels   map[string]string `json:"labels,omitempty"`
	Progress jsontext.Value    `json:"progress,omitzero"`
}

// RowOf summarises a task of an existing queue.
func RowOf(s claim.Stored) Row {
	c := &s.Claim
	row := Row{
		Key: c.Origin.Key, Type: c.TaskType, MessageType: c.Origin.Type, Status: c.Status.Name(), Effect: ReportedEffect(c),
		Run: c.Run, UpdatedAt: s.UpdatedAt.UTC(), Claim: c.ID, Labels: c.Labels, Progress: progressOf(c),
	}
	if w := c.WaitingFor(); w != nil {
		row.Waiting = w.Reason
	}
	if c.Excluded() {
		row.Holder = c.Exclusion.Wait.Holder
	}
	if c.Failure != nil && (c.Status == claim.StatusFailed || c.Status == claim.StatusCancelled) {
		row.Reason = c.Failure.Reason
	}
	if c.DoneElsewhere() {
		row.Reason = claim.LabelDoneElsewhere
	}
	return row
}

// Document returns the JSON form of the page.
func (p Page) Document() any {
	if p.Executions == nil {
		return p
	}
	return struct {
		Executions []ExecutionRow `json:"executions"`
		AsOf       time.Time      `json:"asOf,omitzero"`
		More       bool           `json:"more"`
	}{p.Executions, p.AsOf, p.More}
}

// ExecutionRow is an execution in a list.
type ExecutionRow struct {
	execution.Summary
	RowDetails
}

// RowDetails are the fields that ?details=true adds, at one point read per row.
type RowDetails struct {
	DurationMillis int64       `json:"durationMs,omitzero"` // set for a finished execution
	Attempts       int         `json:"attempts,omitzero"`   // at most 32, because the claim records no more
	Waiting        *wire.Cause `json:"waiting,omitzero"`
	LastError      string      `json:"lastError,omitzero"`
	Warning        string      `json:"warning,omitzero"`
}

// ExecutionSummary is the part of an ExecutionRow that needs no read of its claim.
type ExecutionSummary = execution.Summary

// ExecutionPage is the response of GET /v1/executions.
type ExecutionPage struct {
	Executions []ExecutionRow `json:"executions"`
	Order      string         `json:"order"`
	AsOf       time.Time      `json:"asOf,omitzero"` // when the change feed was last read to its end
	Next       string         `json:"next,omitzero"`
	Warning    string         `json:"warning,omitzero"` // set if the in-memory index of executions is stale or incomplete

	SearchedFrom time.Time `json:"searchedFrom,omitzero"` // SearchedFrom is how far back a text search reached. Older executions match only by their whole idempotency key.
}

// The values of ExecutionPage.Order.
const (
	NewestFirst = "newest first"
	NoOrder     = "none"
)

// ExecutionRow returns an execution as a list shows it.
func (t Task) ExecutionRow() ExecutionRow {
	return ExecutionRow{execution.Stored{Execution: t.Execution, ETag: execution.ETag(t.ETag)}.Summary(), RowDetails{Waiting: t.Waiting}}
}
