package journal

import (
	"slices"
	"strings"
	"time"
)

// Timer is a pending sleep, or a pending wait for a signal.
type Timer struct {
	Name    string    `json:"name"`             // the name of the sleep or wait; if Any is empty, also the signal's name
	Kind    Kind      `json:"kind"`             // KindSleep or KindSignal
	Until   time.Time `json:"until"`            // when the sleep ends or the wait times out
	Expects Example   `json:"expects,omitzero"` // an example of the signal's value, if Any is empty
	Any     []Awaited `json:"any,omitzero"`     // the signals of WaitForAny
}

// Awaited is a signal that ends a wait.
type Awaited struct {
	Name    string  `json:"name"`             // the signal's name
	Expects Example `json:"expects,omitzero"` // an example of its value
}

// Awaited returns the signals that end the wait. A sleep has none. w may be nil.
func (w *Timer) Awaited() []Awaited {
	switch {
	case w == nil || w.Kind != KindSignal:
		return nil
	case len(w.Any) > 0:
		return w.Any
	}
	return []Awaited{{Name: w.Name, Expects: w.Expects}}
}

// Names returns the names of the Awaited signals.
func (w *Timer) Names() (names []string) {
	for _, s := range w.Awaited() {
		names = append(names, s.Name)
	}
	return names
}

// Quoted returns the awaited signals' names for use in a message, in the form: "approval" or "cancel".
func (w *Timer) Quoted() string { return `"` + strings.Join(w.Names(), `" or "`) + `"` }

// Awaits reports whether a signal with this name ends the wait.
func (w *Timer) Awaits(name string) bool { return slices.Contains(w.Names(), name) }

// Entry returns the journal entry for the end of the wait. s is the signal that ended it, or zero for a sleep or a
// timeout. With KindIgnored, the entry instead records that s did not end the wait.
func (w *Timer) Entry(kind Kind, s Signal) Entry {
	if s.Name == w.Name {
		return Entry{Name: w.Name, Kind: kind}
	}
	return Entry{Name: w.Name, Kind: kind, Signal: s.Name}
}

// candidates returns the oldest unconsumed signal of each name that a wait lists, in order of arrival.
func (j *Journal) candidates(w *Timer) (signals []Signal) {
	for _, s := range j.Unconsumed() {
		if w.Awaits(s.Name) && !slices.ContainsFunc(signals, func(older Signal) bool { return older.Name == s.Name }) {
			signals = append(signals, s)
		}
	}
	return signals
}

// Arrived returns the oldest unconsumed signal for which the workflow is currently waiting.
func (j *Journal) Arrived() (s Signal, arrived bool) {
	if j.Workflow == nil {
		return s, false
	}
	if signals := j.candidates(j.Workflow.Wait); len(signals) > 0 {
		return signals[0], true
	}
	return s, false
}

// Signalled reports whether a signal for which the workflow is waiting has arrived.
func (j *Journal) Signalled() bool {
	_, arrived := j.Arrived()
	return arrived
}

// SignalledInTime reports whether an awaited signal has arrived, and was accepted before the wait's timeout.
func (j *Journal) SignalledInTime() bool {
	if !j.Signalled() {
		return false
	}
	kind, _, _ := j.EndOfWait(*j.Workflow.Wait, j.Workflow.Wait.Until)
	return kind == KindSignal
}

// WaitsFor reports whether a wait with the name and kind of w is pending.
func (j *Journal) WaitsFor(w Timer) bool {
	pending := j.Workflow.Wait
	return pending != nil && pending.Name == w.Name && pending.Kind == w.Kind
}

// EndOfWait decides whether a workflow's wait is over, and returns the kind of journal entry that records its end.
// If a worker resumes the workflow late, a signal may have been accepted after the timeout. The wait still times
// out, and the signal stays for a later wait.
func (j *Journal) EndOfWait(w Timer, now time.Time) (kind Kind, s Signal, over bool) {
	due, started := !now.Before(w.Until), j.WaitsFor(w)
	if w.Kind == KindSleep {
		return KindSleep, s, due
	}
	for _, s := range j.candidates(&w) {
		if !due || !started || !s.At.After(w.Until) {
			return KindSignal, s, true
		}
	}
	return KindTimeout, s, due
}
