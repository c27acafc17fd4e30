package diagram

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
)

// Row is one line of the table of a workflow, in the dashboard and in taskctl. Its text is
// not escaped.
type Row struct {
	Number              int // the position in the journal; 0 for a signal that is not consumed
	Name, Kind, Outcome string
	At                  time.Time
	Mark                Mark
	Try                 bool // the row is a finished TryStep
	Note                string
	Data                string // a JSON value, or the start of an error body
}

// IsWait reports whether the row is a sleep or a signal. Only a workflow written in Go has those.
func (r Row) IsWait() bool { return r.Kind == tasks.EntrySleep || r.Kind == tasks.EntrySignal }

// Rows returns one row for each journal entry, then the pending entry, then the unconsumed signals.
func Rows(w *wire.Workflow) []Row {
	var rows []Row
	for i, e := range w.Entries {
		rows = append(rows, entryRow(e, i+1))
	}
	if p := w.Pending; p.Kind != "" {
		rows = append(rows, Row{Number: len(rows) + 1, Name: p.Name, Kind: p.Kind, Outcome: p.State, Mark: rowMarks[p.State], Note: pendingNote(p) + prefixed(" · waits for ", strings.Join(w.AnyOf, " or "))})
	}
	for _, s := range w.Signals {
		rows = append(rows, Row{Name: s.Name, Kind: tasks.EntrySignal, Outcome: "not consumed", At: s.SentAt, Note: prefixed("sent by ", s.SentBy), Data: string(s.Value)})
	}
	return rows
}

var rowMarks = map[string]Mark{
	tasks.OutcomeApplied: Success, tasks.OutcomeReceived: Success, tasks.OutcomeRejected: Failure, tasks.StateUnknown: Failure,
	tasks.OutcomeCompensated: Expired, tasks.OutcomeTimedOut: Expired, tasks.OutcomeIgnored: Expired, tasks.StateNotApplied: Expired, journal.EffectNone: Expired,
	tasks.StateStarted: Busy, tasks.StateAccepted: Busy, tasks.StateWaiting: Busy,
}

func entryRow(e wire.WorkflowEntry, number int) Row {
	row := Row{Number: number, Name: e.Name, Kind: e.Kind, Outcome: e.Outcome, At: e.At, Mark: rowMarks[e.Outcome], Try: e.Try, Data: string(e.Value)}
	if e.Problem == "" || e.Large.Problem == "" { // otherwise the note has the problem
		row.Data += e.Large.String()
	}
	undone := "undone by "
	if e.Outcome != tasks.OutcomeCompensated && e.Resolution.Step == "" {
		undone = "only partly undone by "
	} else if e.Outcome != tasks.OutcomeCompensated {
		undone = "undone only partly, or without its value, by "
	}
	notes := []string{prefixed("undoes ", e.Undoes), prefixed(undone, strings.Join(e.CompensatedBy, ", ")), prefixed("signal ", e.Signal), prefixed("sent by ", e.SentBy)}
	if e.Try {
		notes = append(notes, "TryStep", e.Error)
	}
	if r := e.Resolution; r.Step != "" {
		notes = append(notes, "resolved"+prefixed(" by ", r.By)+prefixed(": ", r.Reason))
	}
	if r := e.Rejection; e.Outcome == tasks.OutcomeRejected {
		if status := fmt.Sprint(r.Status); r.Status != 0 && !strings.Contains(r.Description, status) {
			notes = append(notes, "HTTP "+status)
		}
		notes, row.Data = append(notes, r.Description), r.Excerpt
	}
	if row.Data == `"`+e.ResultRef+`"` { // do not show the same string as both data and result reference
		row.Data = ""
	}
	notes = append(notes, prefixed("unusable value: ", e.Problem), prefixed("consumed by duplicate task ", e.ConsumedBy), e.ResultRef)
	row.Note = strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), " · ")
	return row
}

func pendingNote(p wire.PendingEntry) string {
	switch {
	case p.State != tasks.StateWaiting:
		return prefixed("undoes ", p.Undoes)
	case p.Kind == tasks.EntryStep:
		return "for its children"
	case p.Kind == tasks.EntrySleep:
		return "until " + p.Until.UTC().Format(time.DateTime)
	}
	return "times out at " + p.Until.UTC().Format(time.DateTime)
}

// Summary counts the finished steps by outcome, and the signals that are not consumed.
func Summary(w *wire.Workflow) string {
	steps := map[string]int{}
	for _, e := range w.Entries {
		if e.Kind != tasks.EntryCompensation {
			steps[e.Outcome]++
		}
	}
	parts := []string{counted(steps[tasks.OutcomeApplied]+steps[tasks.OutcomeCompensated], "step") + " applied"}
	if n := steps[tasks.OutcomeCompensated]; n > 0 || w.Compensating != "" {
		parts = append(parts, fmt.Sprint(n, " of them compensated"))
	}
	if n := steps[tasks.OutcomeRejected]; n > 0 {
		parts = append(parts, fmt.Sprint(n, " rejected"))
	}
	if n := steps[journal.EffectNone] + steps[journal.EffectUnknown]; n > 0 {
		parts = append(parts, fmt.Sprint(n, " tried and failed"))
	}
	if n := len(w.Signals); n > 0 {
		parts = append(parts, counted(n, "signal")+" not consumed")
	}
	if w.EarlierEffect {
		parts = append(parts, "after earlier rounds that applied steps")
	}
	if w.Round > 0 {
		parts = slices.Insert(parts, 0, fmt.Sprint("round ", w.Round))
	}
	return strings.Join(parts, ", ")
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}
