package tasks

import (
	"encoding/json"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

// The values of Kind in wire.WorkflowEntry and wire.PendingEntry.
const (
	EntryStep         = "step"
	EntryRead         = "read-only"
	EntryCompensation = "compensation"
	EntrySleep        = "sleep"
	EntrySignal       = "signal"
	EntryPatch        = "patch"
)

// The values of wire.WorkflowEntry.Outcome.
const (
	OutcomeApplied     = "applied"
	OutcomeCompensated = "compensated"
	OutcomeRejected    = "rejected"
	OutcomeDone        = "done"
	OutcomeReceived    = "received"
	OutcomeTimedOut    = "timed out"
	OutcomeIgnored     = "ignored"
)

// The values of wire.PendingEntry.State.
const (
	StateStarted    = "started"  // a worker has acquired the claim and not released it
	StateAccepted   = "accepted" // the downstream's operation has not finished
	StateUnknown    = "unknown"
	StateNotApplied = "not applied"
	StateWaiting    = "waiting"
	StateStopped    = "stopped" // the run ended during the wait
)

var entryKinds = map[journal.Kind]struct{ kind, outcome string }{
	journal.KindStep:    {EntryStep, OutcomeApplied},
	journal.KindRead:    {EntryRead, OutcomeDone},
	journal.KindUndo:    {EntryCompensation, OutcomeApplied},
	journal.KindSleep:   {EntrySleep, OutcomeDone},
	journal.KindSignal:  {EntrySignal, OutcomeReceived},
	journal.KindTimeout: {EntrySignal, OutcomeTimedOut},
	journal.KindIgnored: {EntrySignal, OutcomeIgnored},
	journal.KindPatch:   {EntryPatch, OutcomeDone},
}

// workflowOf returns the journal of a claim, or nil if it has neither a workflow nor signals.
func workflowOf(c *claim.Claim) *wire.Workflow {
	if c.Workflow == nil && len(c.Signals) == 0 {
		return nil
	}
	w := &wire.Workflow{}
	if c.Workflow != nil {
		for i, stored := range c.Workflow.Entries {
			e := entryOf(stored, c.Resolutions)
			if name := stored.Consumes(); name != "" {
				s, _ := c.SignalAt(i, name)
				e.Value, e.SentBy = jsonValue(s.Value), s.By
			}
			if undone := entryAt(w, stored.Undoes); undone != nil {
				e.Undoes, undone.CompensatedBy = undone.Name, append(undone.CompensatedBy, e.Name)
				if c.Undone(stored.Undoes - 1) {
					undone.Outcome = OutcomeCompensated
				}
			}
			w.Entries = append(w.Entries, e)
		}
		w.Pending, w.Compensating = pendingOf(w, c), c.Workflow.Undoing
		if w.Pending.Kind == EntrySignal && len(c.Workflow.Wait.Any) > 0 {
			w.AnyOf = c.Workflow.Wait.Names()
		}
	}
	if c.Round() > 1 {
		w.Round, w.Payload, w.EarlierEffect = c.Round(), jsonValue(c.Rounds.Payload), c.Rounds.HadEffect
	}
	for _, s := range c.Unconsumed() {
		w.Signals = append(w.Signals, wire.StoredSignal{Name: s.Name, Value: jsonValue(s.Value), SentAt: s.At, SentBy: s.By})
	}
	return w
}

func entryOf(stored journal.Entry, resolutions []journal.Resolution) wire.WorkflowEntry {
	e := wire.WorkflowEntry{
		Name: stored.Name, Kind: entryKinds[stored.Kind].kind, Outcome: entryKinds[stored.Kind].outcome,
		At: time.Unix(stored.At, 0).UTC(), ResultRef: stored.Ref, Value: jsonValue(stored.Value), Problem: stored.Problem, Signal: stored.Signal,
		ConsumedBy: stored.ConsumedBy, Large: stored.Large,
	}
	if r := stored.Rejection; r != nil {
		e.Outcome, e.Rejection = OutcomeRejected, wire.Rejection{Status: r.Status, Description: r.Description, Excerpt: r.Detail}
	}
	if try := stored.Try(); try.Effect != "" {
		e.Try, e.Outcome, e.Error, e.Value = true, try.Effect, try.Error, nil
	}
	switch n := stored.Children; {
	case n.First == 0 || stored.Applied():
	case n.Count == 0:
		e.Outcome = OutcomeDone
	case n.Compensated > 0:
		e.Outcome = OutcomeCompensated
	default:
		e.Outcome, e.Rejection = OutcomeRejected, wire.Rejection{Description: "no child was applied"}
	}
	for _, r := range resolutions {
		if stored.IsStep() && r.Step == stored.Name {
			e.Resolution = wire.StepResolution(r)
		}
	}
	return e
}

func jsonValue(text string) json.RawMessage {
	if text == "" {
		return nil
	}
	return json.RawMessage(text)
}

// entryAt returns the entry at a position, counted from 1, or nil.
func entryAt(w *wire.Workflow, position int) *wire.WorkflowEntry {
	if position < 1 || position > len(w.Entries) {
		return nil
	}
	return &w.Entries[position-1]
}

func pendingOf(w *wire.Workflow, c *claim.Claim) wire.PendingEntry {
	step, pending := c.PendingStep()
	switch wait := c.Workflow.Wait; {
	// A completed task has no pending step. One may still be stored, if an operator resolved the entire workflow.
	case c.Status == claim.StatusCompleted:
		return wire.PendingEntry{}
	case wait != nil && c.Status == claim.StatusInProgress:
		return wire.PendingEntry{Name: wait.Name, Kind: entryKinds[wait.Kind].kind, State: StateWaiting, Until: wait.Until}
	case wait != nil:
		return wire.PendingEntry{Name: wait.Name, Kind: entryKinds[wait.Kind].kind, State: StateStopped, Until: wait.Until}
	case !pending:
		return wire.PendingEntry{}
	}
	p := wire.PendingEntry{Name: step.Name, Kind: entryKinds[step.Kind].kind, State: StateNotApplied}
	switch {
	case c.Children.Open > 0 && c.Status == claim.StatusInProgress:
		p.State = StateWaiting
	case c.Children.Open > 0:
		p.State = StateStopped
	case c.Pending.Accepted != nil:
		p.State = StateAccepted
	case c.Status == claim.StatusInProgress && !c.Released:
		p.State = StateStarted
	case c.InDoubt():
		p.State = StateUnknown
	}
	if undone := entryAt(w, step.Undoes); undone != nil {
		p.Undoes = undone.Name
	}
	return p
}

// withoutValues returns the journal without payload, results and signal values, for a timeline.
func withoutValues(w *wire.Workflow) *wire.Workflow {
	short := *w
	short.Entries, short.Signals, short.Payload = slices.Clone(w.Entries), nil, nil
	for i := range short.Entries {
		short.Entries[i].Value, short.Entries[i].Large.Start = nil, ""
	}
	return &short
}

// AwaitedSignals returns the names of the signals that end the workflow's wait. w may be nil.
func AwaitedSignals(w *wire.Workflow) []string {
	switch {
	case w == nil || w.Pending.Kind != EntrySignal:
		return nil
	case len(w.AnyOf) > 0:
		return w.AnyOf
	}
	return []string{w.Pending.Name}
}

// HasWaited reports whether the journal shows a sleep, a wait or a signal. Only a workflow written in Go has those.
func HasWaited(w *wire.Workflow) bool {
	isWait := func(kind string) bool { return kind == EntrySleep || kind == EntrySignal }
	return len(w.Signals) > 0 || isWait(w.Pending.Kind) || slices.ContainsFunc(w.Entries, func(e wire.WorkflowEntry) bool { return isWait(e.Kind) })
}
