package execution

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// Erasure records who has erased an execution's data, and why.
type Erasure struct {
	By     string    `json:"by,omitzero"`     // the operator, or the worker whose Erase was called
	Reason string    `json:"reason,omitzero"` // the only free text that an erased task retains
	At     time.Time `json:"at"`              // by the clock of the erasing process; only for display
}

// StopForErase cancels a failed execution, so that no replay follows the erase of its data (claim/C35).
func StopForErase(current Execution, o Operator, now time.Time) (Change, Decision, error) {
	switch current.Status {
	case Running:
		return Change{}, Refusal, errors.New("it is RUNNING: cancel it first, or wait until it has finished")
	case Failed:
		return Change{From: Failed, FromRun: current.Run, Status: Cancelled, EndedAt: now, Note: o.note("cancelled", Failed, Cancelled, current.Run, now)}, Transition, nil
	}
	return Change{}, NoOp, nil
}

// retainedNotes lists how the notes start that an erase retains. The rest of Note.What may be a step's name. The first
// match counts.
var retainedNotes = []string{
	"created", "completed after cancel", "completed", "recovered", "failed", "cancelled", "discarded", "resolved step", "resolved",
	"replayed, asserting that nothing was applied", "replayed with a repaired payload", "replayed",
}

// Erased returns a completed or cancelled execution without its data (claim/C35). It copies only the fields that are
// known to have none, so a new field is erased unless it is added here.
func (e Execution) Erased(by Erasure) Execution {
	next := Execution{
		ID: e.ID, ExecutionID: e.ExecutionID, Kind: e.Kind, Type: e.Type, Request: e.Request, Digits: e.Digits, ParentID: e.ParentID,
		Status: e.Status, Run: e.Run, CreatedAt: e.CreatedAt, RunAt: e.RunAt, Deadline: e.Deadline, NotAfter: e.NotAfter, EndedAt: e.EndedAt,
		Result: e.Result.erased(), Failure: e.Failure.erased(), Erasure: &by,
	}
	for _, c := range e.Children {
		next.Children = append(next.Children, c.erased())
	}
	for _, r := range e.Repairs { // so that a submit with a repaired payload is still a repeat
		next.Repairs = append(next.Repairs, Repair{Run: r.Run, At: r.At, By: r.By, Request: r.Request, Digits: r.Digits})
	}
	for _, n := range e.History {
		if i := slices.IndexFunc(retainedNotes, func(start string) bool { return strings.HasPrefix(n.What, start) }); i >= 0 {
			next.History = append(next.History, Note{At: n.At, What: retainedNotes[i], By: n.By, From: n.From, To: n.To, Run: n.Run, Fence: n.Fence})
		}
	}
	next.History = append(next.History, Operator{by.By, by.Reason}.note("erased", "", "", e.Run, by.At))
	return next
}

// WithErasedChild returns a parent without its copy of a child's data. It records the child's final state, so that no
// late event of the child writes to the parent.
func (e Execution) WithErasedChild(child Execution) Execution {
	final, _ := child.AsChild()
	e.Children = slices.Clone(e.Children)
	for i, c := range e.Children {
		if c.ExecutionID == final.ExecutionID {
			final.Request = c.Request
			e.Children[i] = final.erased()
		}
	}
	return e
}

// Erased returns a notification without the task's data.
func (n Notice) Erased() Notice {
	return Notice{Status: n.Status, EndedAt: n.EndedAt, Result: n.Result.erased(), Failure: n.Failure.erased()}
}

func (c Child) erased() Child {
	return Child{ExecutionID: c.ExecutionID, Type: c.Type, Request: c.Request, Status: c.Status, Run: c.Run, Digest: c.Digest, Reason: c.Reason}
}

func (r *Result) erased() *Result {
	if r == nil {
		return nil
	}
	return &Result{Digest: r.Digest, Fence: r.Fence}
}

func (f *Failure) erased() *Failure {
	if f == nil {
		return nil
	}
	return &Failure{Reason: f.Reason, Outcome: f.Outcome, Fence: f.Fence}
}
