package journal

import (
	"slices"
	"time"
)

// MaxSignals limits the signals of one task.
const MaxSignals = 200

// Signal is a value that was sent to a workflow from outside. Signals are only ever
// appended: the entries tell which of them have been consumed.
type Signal struct {
	ID    string    `json:"id"` // the same for a repeated request
	Name  string    `json:"name"`
	Value string    `json:"value"` // JSON as text
	At    time.Time `json:"at"`    // when the orchestrator accepted it
	By    string    `json:"by,omitzero"`
	Run   int       `json:"run,omitzero"` // of the execution, when the orchestrator accepted it
}

// RoomForSignal reports whether another signal of the given size fits the limits.
func (j *Journal) RoomForSignal(size int) bool {
	for _, s := range j.Signals {
		size += len(s.Value)
	}
	return len(j.Signals) < MaxSignals && size <= MaxValues
}

// SignalAt returns the oldest signal with the given name that no entry before the given
// index has consumed. For the index of a consuming entry, that is the entry's signal.
func (j *Journal) SignalAt(index int, name string) (Signal, bool) {
	consumed := 0
	for _, e := range j.Workflow.Entries[:index] {
		if e.Name == name && (e.Kind == KindSignal || e.Kind == KindIgnored) {
			consumed++
		}
	}
	for _, s := range j.Signals {
		if s.Name != name || j.Withholds(s) {
			continue
		}
		if consumed == 0 {
			return s, true
		}
		consumed--
	}
	return Signal{}, false
}

// Unconsumed returns the signals that no wait has consumed, apart from those that a repair withholds.
func (j *Journal) Unconsumed() (signals []Signal) {
	consumed := map[string]int{}
	for _, e := range j.entries() {
		if e.Kind == KindSignal || e.Kind == KindIgnored {
			consumed[e.Name]++
		}
	}
	for _, s := range j.Signals {
		if j.Withholds(s) {
			continue
		}
		if consumed[s.Name]--; consumed[s.Name] < 0 {
			signals = append(signals, s)
		}
	}
	return signals
}

// Ignored returns the names of the signals that the function could not read.
func (j *Journal) Ignored() (names []string) {
	for _, e := range j.entries() {
		if e.Kind == KindIgnored {
			names = append(names, e.Name)
		}
	}
	return names
}

// TimedOut reports whether a wait for the named signal has timed out.
func (j *Journal) TimedOut(name string) bool {
	return slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Kind == KindTimeout && e.Name == name })
}

// Withholds reports whether a signal was accepted before the last repair. It may approve the
// replaced payload, so no wait consumes it.
func (j *Journal) Withholds(s Signal) bool { return s.Run < j.SignalsFrom }

// Signalled reports whether the workflow waits for a signal that has arrived.
func (j *Journal) Signalled() bool {
	w := j.Workflow
	if w == nil || w.Wait == nil || w.Wait.Kind != KindSignal {
		return false
	}
	_, arrived := j.SignalAt(len(w.Entries), w.Wait.Name)
	return arrived
}

// WaitsFor reports whether a wait with the name and kind of w is pending.
func (j *Journal) WaitsFor(w Timer) bool {
	pending := j.Workflow.Wait
	return pending != nil && pending.Name == w.Name && pending.Kind == w.Kind
}

// EndOfWait decides whether a wait is over, and returns the kind of its entry. A signal that
// was accepted after the timeout does not win because a worker was late: it stays for a later wait.
func (j *Journal) EndOfWait(w Timer, now time.Time) (kind Kind, s Signal, over bool) {
	due, started := !now.Before(w.Until), j.WaitsFor(w)
	if w.Kind == KindSleep {
		return KindSleep, s, due
	}
	if s, arrived := j.SignalAt(len(j.Workflow.Entries), w.Name); arrived && (!due || !started || !s.At.After(w.Until)) {
		return KindSignal, s, true
	}
	return KindTimeout, s, due
}
