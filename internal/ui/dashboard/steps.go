package dashboard

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

const (
	// openRows is how many of the newest steps are visible. The others are collapsed, so that the page's
	// forms stay near the top.
	openRows   = 8
	maxNamed   = 4   // a summary of more steps than this shows their number instead of their names
	inlineData = 100 // a value with more characters is collapsed
)

// stepRow is one row of the steps table: a step or wait, with the downstream and key of its call.
type stepRow struct {
	diagram.Row
	Sent wire.Sent
}

// stepTable lists a task's steps. The dashboard collapses the rows in Earlier, so that those in Latest are
// in view.
type stepTable struct {
	Earlier, Latest []stepRow
}

// stepRows returns the journal of a workflow, or the steps of any other handler.
func (t task) stepRows() (rows []stepRow) {
	if t.Workflow != nil {
		rows = t.journalRows()
	}
	return append(rows, t.declaredRows(rows)...)
}

// appliedSteps names or counts the steps that were applied and not undone.
func (t task) appliedSteps() string {
	switch steps := t.appliedInRound(); {
	case t.Workflow == nil || !t.Workflow.EarlierEffect:
		return steps
	case steps == "":
		return "the steps of earlier rounds"
	default:
		return "the steps of earlier rounds, and " + steps
	}
}

func (t task) appliedInRound() string {
	var names []string
	for _, row := range t.stepRows() {
		if row.Outcome == "applied" && row.Kind != "compensation" {
			names = append(names, "“"+row.Name+"”")
		} else if row.Try && row.Outcome == "unknown" {
			names = append(names, "possibly “"+row.Name+"”")
		}
	}
	return nameSteps(names)
}

// missingSteps names or counts the failed step, if it was not applied, and the steps that have not run.
func (t task) missingSteps() string {
	var names []string
	for _, row := range t.stepRows() {
		if row.Outcome == "not run" || row.Outcome == "not applied" || row.Outcome == "rejected" && row.Name == t.FailedStep {
			names = append(names, "“"+row.Name+"”")
		}
	}
	return nameSteps(names)
}

func nameSteps(names []string) string {
	switch {
	case len(names) == 0:
		return ""
	case len(names) == 1:
		return "step " + names[0]
	case len(names) > maxNamed:
		return strconv.Itoa(len(names)) + " steps"
	}
	return "steps " + strings.Join(names, ", ")
}

// StepTable returns the table of the task's steps. If there are many, the earlier rows are collapsed.
func (t task) StepTable() stepTable {
	rows := t.stepRows()
	if folded := len(rows) - openRows; folded >= openRows/2 {
		return stepTable{Earlier: rows[:folded], Latest: rows[folded:]}
	}
	return stepTable{Latest: rows}
}

func (t task) journalRows() (rows []stepRow) {
	cause := cmp.Or(t.Cause(), &shownError{})
	for i, row := range diagram.Rows(t.Workflow) {
		shown := stepRow{Row: row}
		if sent, ok := wire.SentFor(t.Sent, row.Name); ok && !row.IsWait() && row.Kind != "patch" {
			shown.Sent = sent.Sent
		}
		if entries := t.Workflow.Entries; i < len(entries) {
			if rejection := entries[i].Rejection.Description; rejection != "" && strings.Contains(cause.Text+cause.Call, rejection) {
				shown.Note, shown.Data = "", "" // the top of the page already shows this error
			}
		}
		rows = append(rows, shown)
	}
	return rows
}

// declaredRows returns a row for each of the task's steps that is not already listed. It covers the finished steps,
// the current step and, after a failure, the steps that have not run.
func (t task) declaredRows(listed []stepRow) (rows []stepRow) {
	isNew := func(name string) bool {
		same := func(r stepRow) bool { return r.Name == cmp.Or(name, t.Type) }
		return !slices.ContainsFunc(listed, same) && !slices.ContainsFunc(rows, same)
	}
	names := t.finishedSteps()
	for _, sent := range t.Sent {
		names = append(names, sent.Step)
	}
	if t.FailedStep != "" {
		names = append(names, t.FailedStep)
	}
	for _, name := range names {
		if isNew(name) {
			rows = append(rows, t.declaredRow(name))
		}
	}
	for _, name := range t.RemainingSteps {
		if isNew(name) {
			rows = append(rows, stepRow{Row: diagram.Row{Name: name, Outcome: "not run"}})
		}
	}
	return rows
}

// finishedSteps returns the names of Steps in the order of their calls.
func (t task) finishedSteps() []string {
	var called []string
	for _, attempt := range t.Attempts {
		for _, call := range attempt.Calls {
			called = append(called, call.Step)
		}
	}
	names := slices.Sorted(maps.Keys(t.Steps))
	slices.SortStableFunc(names, func(a, b string) int { return slices.Index(called, a) - slices.Index(called, b) })
	return names
}

func (t task) declaredRow(name string) stepRow {
	sent, _ := wire.SentFor(t.Sent, name)
	row := stepRow{Row: diagram.Row{Name: cmp.Or(name, t.Type)}, Sent: sent.Sent}
	switch result, finished := t.Steps[name]; {
	case finished || t.Effect == journal.EffectApplied:
		row.Outcome, row.Mark, row.Note, row.Data = "applied", diagram.Success, result.Ref, string(result.Value)+result.Large.String()
	case t.Effect != journal.EffectUnknown:
		row.Outcome, row.Mark = "not applied", diagram.Expired
	case t.Status == tasks.Running:
		row.Outcome, row.Mark = "started", diagram.Busy
	default:
		row.Outcome, row.Mark = "unknown", diagram.Failure
	}
	return row
}

// dataStart returns the start of a value that is too long for its row, or else "".
func dataStart(data string) string {
	if runes := []rune(data); len(runes) > inlineData {
		return string(runes[:inlineData]) + "…"
	}
	return ""
}
