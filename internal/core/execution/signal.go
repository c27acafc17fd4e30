package execution

import (
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
)

// SignalEntry returns the outbox entry from which a signal is copied into an execution's claim. A repeated request
// gets the same entry ID.
func SignalEntry(id string, run int, s journal.Signal) Entry {
	return Entry{ID: KindOutbox + ":~signal:" + s.ID, ExecutionID: id, Kind: KindOutbox, Run: run, Signal: &s}
}

// NoteSignalled is the Note.What of a signal.
const NoteSignalled = "signalled"

// Signal decides whether an execution accepts a signal (orchestrator/E10), and returns a note for its history. If
// the history is already long, the note is zero, to leave room for more important notes.
func Signal(current Execution, s journal.Signal, now time.Time) (Note, error) {
	switch {
	case len(current.Children) > 0:
		return Note{}, fmt.Errorf("it is a fan-out, which has no task of its own: signal one of its children, such as %q", current.Children[0].ExecutionID)
	case current.Status == Failed && (current.Run >= MaxRuns || now.After(current.NotAfter)):
		return Note{}, errors.New("it is FAILED, and past its notAfter or out of runs, so no workflow would read the signal: check its effect, and submit a new execution only for what was not applied")
	case current.Status == Failed:
		return Note{}, errors.New("it is FAILED: replay or resolve it, then send the signal again")
	case current.Status != Running:
		return Note{}, fmt.Errorf("it is %s, so no workflow would read the signal: check the id", current.Status)
	case len(current.History) >= maxNotes/2:
		return Note{}, nil
	}
	return Note{At: now, What: NoteSignalled, By: s.By, Run: current.Run, Detail: s.Name}, nil
}
