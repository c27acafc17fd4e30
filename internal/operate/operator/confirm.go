package operator

import (
	"errors"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/queue/deadletter"
)

// ErrUnconfirmed stops a discard or erase that a person has not confirmed (deadletter/O11).
var ErrUnconfirmed = errors.New("the effect is partial or unknown, and the action was not confirmed")

// EraseWarning describes what is lost by the erase of a cancelled task whose effect is partial or unknown.
func EraseWarning(id, effect string, owesCompensation bool) string {
	text := fmt.Sprintf("task %s has the effect %q", id, effect)
	if owesCompensation {
		text += ", and its remaining compensations have not run"
	}
	return text + ": an erase neither finishes nor undoes it, and removes the record of its steps"
}

// confirmErase warns of each cancelled task that may be half done, and then asks once for all of them.
func (o *Operator) confirmErase(r EraseRequest, tasks []claim.Claim) error {
	ask := false
	for _, c := range tasks {
		if !r.confirmed && c.Erasure == nil && deadletter.NeedsConfirmation(c.Effect()) && !c.FailedAfterTries() {
			o.warn("%s", EraseWarning(c.ID, c.Effect(), c.Workflow != nil && c.Workflow.Undoing != "" && !c.Workflow.UndoFinished))
			ask = true
		}
	}
	if ask && r.Confirm != nil && !r.Confirm() {
		return EraseError{ErrUnconfirmed}
	}
	return nil
}
