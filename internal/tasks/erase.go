package tasks

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/deadletter"
)

// EraseRequest is an operator's request to erase the data of tasks.
type EraseRequest struct {
	Reason string
	// Confirm, if set, decides whether to erase a cancelled task whose effect is partial or unknown. It is called after a
	// warning, and before any write.
	Confirm    func() bool
	OnWait     func()           // if set, it is called when the erase starts to wait for a worker that holds a child
	OnProgress func(peeked int) // if set, it gets the number of peeked messages every few seconds
}

// Erasure is the result of an erase. After an error, only its warnings are complete.
type Erasure struct {
	Erased []Erased
	Left   []Left
	deadletter.Purged
}

// Erased is an erased task. An execution's has only Ref and Task.
type Erased struct {
	Ref           Ref
	Task          Task
	OtherClaims   []string // erased with it, because they have the same key and message type
	Children      int      // how many children are erased, at every level
	ParentHasCopy bool     // the journal of an erased child's parent has its value or error
}

// Left is a task that was not erased.
type Left struct {
	Ref   Ref
	Task  Task // set only by an erase by label
	Cause error
}

// One returns the error of an erase of one task, which is why that was left, if it was.
func (e Erasure) One(err error) error {
	if err == nil && len(e.Left) > 0 {
		return e.Left[0].Cause
	}
	return err
}

// CannotErase returns the Error for a task that cannot be erased as it is.
func CannotErase(id string, why error) error {
	e := Error{Kind: Refused, Err: fmt.Errorf("cannot erase the task: %w", why), IDs: []string{id}}
	switch {
	case errors.Is(why, ErrNoTask):
		e.Kind = NotFound
	case errors.Is(why, ErrUnfinished):
		e.Err = fmt.Errorf("%w: cancel it first", e.Err)
	case errors.Is(why, ErrHalfDone):
		e.Err = fmt.Errorf("%w: finish it, or undo its steps and cancel it first, because an erase removes the record of what it has applied", e.Err)
	}
	return e
}

// CheckConfirmed warns of each cancelled task that may be half done, and then asks once for all of them.
func (r EraseRequest) CheckConfirmed(warn func(string), all ...Task) error {
	var id string
	for _, t := range all {
		if t.Erasure != nil || !t.MayBeHalfDone() {
			continue
		}
		id = cmp.Or(t.ExecutionID, t.ID)
		text := fmt.Sprintf("task %s has the effect %q", id, t.Effect)
		if t.OwesCompensation() {
			text += ", and its remaining compensations have not run"
		}
		warn(text + ": an erase neither finishes nor undoes it, and removes the record of its steps")
	}
	if id != "" && r.Confirm != nil && !r.Confirm() {
		return CannotErase(id, ErrUnconfirmed)
	}
	return nil
}

// OwesCompensation reports whether a cancelled or failed task's compensations have started, and may not have finished.
func (t Task) OwesCompensation() bool {
	if t.Stored != nil {
		w := t.Stored.Claim.Workflow
		return w != nil && w.Undoing != "" && !w.UndoFinished
	}
	c := cmp.Or(t.Replay, &wire.Eligibility{}).Compensation
	return c.Remaining || t.Workflow != nil && t.Workflow.Compensating != "" && !c.Complete && !c.Missing
}

// ErasedView is the JSON form of an erased task of an existing queue.
type ErasedView struct {
	Claim       string        `json:"claim"`
	Type        string        `json:"type"`
	Status      claim.Status  `json:"status"`
	Effect      string        `json:"effect,omitzero"`
	Erasure     *wire.Erasure `json:"erasure"`
	OtherClaims []string      `json:"otherClaims,omitempty"` // erased with it
	Children    int           `json:"erasedChildren,omitzero"`

	ParentHasCopy bool `json:"parentHasCopy,omitzero"`
}

// EraseReport is the JSON form of the erase of one task, with its messages.
type EraseReport struct {
	ErasedView
	deadletter.Purged
}

// View returns the JSON form of an erased task of an existing queue.
func (e Erased) View() ErasedView {
	t := e.Task
	return ErasedView{
		Claim: t.ID, Type: t.Type, Status: t.Stored.Claim.Status, Effect: t.Effect, Erasure: (*wire.Erasure)(t.Erasure),
		OtherClaims: e.OtherClaims, Children: e.Children, ParentHasCopy: e.ParentHasCopy,
	}
}

// Report returns the JSON form of the erase of one task of an existing queue.
func (e Erasure) Report() EraseReport { return EraseReport{e.Erased[0].View(), e.Purged} }

// Document returns the JSON form of an erase of several tasks.
func (e Erasure) Document(existingQueue bool) any {
	var erased []any
	for _, one := range e.Erased {
		if existingQueue {
			erased = append(erased, one.View())
		} else {
			erased = append(erased, one.Task.Document())
		}
	}
	if !existingQueue {
		return map[string][]any{"erased": erased}
	}
	return struct {
		Erased []any `json:"erased"`
		deadletter.Purged
	}{erased, e.Purged}
}

// MayBeHalfDone reports whether an erase needs a cancel or a confirmation first. It needs neither if only TrySteps make
// a failed task's effect partial, because nothing could undo those (worker/W22).
func (t Task) MayBeHalfDone() bool {
	w := cmp.Or(t.Workflow, &wire.Workflow{})
	onlyTried := t.Status == Failed && t.Effect == journal.EffectPartial && !w.EarlierEffect &&
		slices.ContainsFunc(w.Entries, func(e wire.WorkflowEntry) bool { return e.Try }) &&
		!slices.ContainsFunc(w.Entries, func(e wire.WorkflowEntry) bool { return e.Kind == EntryStep && !e.Try && e.Outcome != OutcomeRejected })
	if t.Stored != nil {
		onlyTried = t.Stored.Claim.FailedAfterTries()
	}
	return deadletter.NeedsConfirmation(t.Effect) && !onlyTried
}
