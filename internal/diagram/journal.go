package diagram

import (
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
)

// Workflow is the journal of a workflow, as the API, the dashboard and taskctl show it.
type Workflow struct {
	Entries      []Entry  `json:"entries"`
	Pending      *Pending `json:"pending,omitzero"`
	Signals      []Signal `json:"signals,omitempty"`     // those that no wait has consumed
	Compensating string   `json:"compensating,omitzero"` // the error that started the compensations
}

// Entry is a finished step, wait or patch.
type Entry struct {
	Name      string         `json:"name"`
	Kind      string         `json:"kind"`
	Outcome   string         `json:"outcome"`
	At        time.Time      `json:"at"`
	ResultRef string         `json:"resultRef,omitzero"`
	Value     jsontext.Value `json:"value,omitzero"` // of the step or signal
	Rejection *Rejection     `json:"rejection,omitzero"`
	Problem   string         `json:"problem,omitzero"` // why a value is unusable, or a signal was ignored

	Undoes        string              `json:"undoes,omitzero"`         // of a compensation: the step's name
	CompensatedBy []string            `json:"compensatedBy,omitempty"` // of a step: its applied compensations
	Resolution    *journal.Resolution `json:"resolution,omitzero"`     // if an operator supplied the result
	SentBy        string              `json:"sentBy,omitzero"`         // of a signal
}

// Rejection is the error that the workflow function got from a step.
type Rejection struct {
	Status      int    `json:"status,omitzero"`
	Description string `json:"description"`
	Excerpt     string `json:"excerpt,omitzero"` // of the error body: never log or trace it
}

// Pending is the step or wait that a workflow has reached and not finished.
type Pending struct {
	Name   string    `json:"name"`
	Kind   string    `json:"kind"`
	State  string    `json:"state"`
	Undoes string    `json:"undoes,omitzero"`
	Until  time.Time `json:"until,omitzero"` // the end of a sleep, or the timeout of a wait for a signal
}

// Signal is a signal that no wait has consumed.
type Signal struct {
	Name   string         `json:"name"`
	Value  jsontext.Value `json:"value,omitzero"`
	SentAt time.Time      `json:"sentAt"`
	SentBy string         `json:"sentBy,omitzero"`
}

// The kinds of Entry and Pending.
const (
	kindStep         = "step"
	kindRead         = "read-only"
	kindCompensation = "compensation"
	kindSleep        = "sleep"
	kindSignal       = "signal"
	kindPatch        = "patch"
)

// The outcomes of an Entry.
const (
	outcomeApplied     = "applied"
	outcomeCompensated = "compensated"
	outcomeRejected    = "rejected"
	outcomeDone        = "done"
	outcomeReceived    = "received"
	outcomeTimedOut    = "timed out"
	outcomeIgnored     = "ignored"
)

// The states of a Pending.
const (
	stateStarted    = "started"  // a worker holds the claim, or held it last
	stateAccepted   = "accepted" // the downstream's operation has not finished
	stateUnknown    = "unknown"
	stateNotApplied = "not applied"
	stateWaiting    = "waiting"
	stateStopped    = "stopped" // the run ended during the wait
)

var entryKinds = map[journal.Kind]struct{ kind, outcome string }{
	journal.KindStep:    {kindStep, outcomeApplied},
	journal.KindRead:    {kindRead, outcomeDone},
	journal.KindUndo:    {kindCompensation, outcomeApplied},
	journal.KindSleep:   {kindSleep, outcomeDone},
	journal.KindSignal:  {kindSignal, outcomeReceived},
	journal.KindTimeout: {kindSignal, outcomeTimedOut},
	journal.KindIgnored: {kindSignal, outcomeIgnored},
	journal.KindPatch:   {kindPatch, outcomeDone},
}

// WorkflowOf returns the journal of a claim, or nil if it has neither a workflow nor signals.
func WorkflowOf(c *claim.Claim) *Workflow {
	if c.Workflow == nil && len(c.Signals) == 0 {
		return nil
	}
	w := &Workflow{}
	if c.Workflow != nil {
		for i, stored := range c.Workflow.Entries {
			e := entryOf(stored, c.Resolutions)
			if stored.Kind == journal.KindSignal || stored.Kind == journal.KindIgnored {
				s, _ := c.SignalAt(i, stored.Name)
				e.Value, e.SentBy = jsonValue(s.Value), s.By
			}
			if undone := w.entryAt(stored.Undoes); undone != nil {
				e.Undoes, undone.Outcome, undone.CompensatedBy = undone.Name, outcomeCompensated, append(undone.CompensatedBy, e.Name)
			}
			w.Entries = append(w.Entries, e)
		}
		w.Pending, w.Compensating = w.pendingOf(c), c.Workflow.Undoing
	}
	for _, s := range c.Unconsumed() {
		w.Signals = append(w.Signals, Signal{Name: s.Name, Value: jsonValue(s.Value), SentAt: s.At, SentBy: s.By})
	}
	return w
}

func entryOf(stored journal.Entry, resolutions []journal.Resolution) Entry {
	e := Entry{
		Name: stored.Name, Kind: entryKinds[stored.Kind].kind, Outcome: entryKinds[stored.Kind].outcome,
		At: time.Unix(stored.At, 0).UTC(), ResultRef: stored.Ref, Value: jsonValue(stored.Value), Problem: stored.Problem,
	}
	if r := stored.Rejection; r != nil {
		e.Outcome, e.Rejection = outcomeRejected, &Rejection{Status: r.Status, Description: r.Description, Excerpt: r.Detail}
	}
	for _, r := range resolutions {
		if stored.IsStep() && r.Step == stored.Name {
			e.Resolution = &r
		}
	}
	return e
}

func jsonValue(text string) jsontext.Value {
	if text == "" {
		return nil
	}
	return jsontext.Value(text)
}

// entryAt returns the entry at a position, counted from 1, or nil.
func (w *Workflow) entryAt(position int) *Entry {
	if position < 1 || position > len(w.Entries) {
		return nil
	}
	return &w.Entries[position-1]
}

func (w *Workflow) pendingOf(c *claim.Claim) *Pending {
	step, pending := c.PendingStep()
	switch wait := c.Workflow.Wait; {
	case c.Status == claim.StatusCompleted: // a resolve of all steps leaves the pending one stored
		return nil
	case wait != nil && c.Status == claim.StatusInProgress:
		return &Pending{Name: wait.Name, Kind: entryKinds[wait.Kind].kind, State: stateWaiting, Until: wait.Until}
	case wait != nil:
		return &Pending{Name: wait.Name, Kind: entryKinds[wait.Kind].kind, State: stateStopped, Until: wait.Until}
	case !pending:
		return nil
	}
	p := &Pending{Name: step.Name, Kind: entryKinds[step.Kind].kind, State: stateNotApplied}
	switch {
	case c.Pending.Accepted != nil:
		p.State = stateAccepted
	case c.Status == claim.StatusInProgress && !c.Released:
		p.State = stateStarted
	case c.InDoubt():
		p.State = stateUnknown
	}
	if undone := w.entryAt(step.Undoes); undone != nil {
		p.Undoes = undone.Name
	}
	return p
}

// WithoutValues returns the journal without results and signal values, for a timeline.
func (w *Workflow) WithoutValues() *Workflow {
	short := Workflow{Entries: slices.Clone(w.Entries), Pending: w.Pending, Compensating: w.Compensating}
	for i := range short.Entries {
		short.Entries[i].Value = nil
	}
	return &short
}

// AwaitedSignal returns the name of the signal that the workflow waits for, or "". w may be nil.
func (w *Workflow) AwaitedSignal() string {
	if w == nil || w.Pending == nil || w.Pending.Kind != kindSignal {
		return ""
	}
	return w.Pending.Name
}
