package execution

import (
	"fmt"
	"slices"
	"time"
)

// Discard records that an operator has dismissed the dead letters of a failed run. The
// execution stays FAILED, and can still be replayed or resolved.
func Discard(current Execution, o Operator, now time.Time) (Change, Decision, error) {
	switch {
	case len(current.Children) > 0:
		return Change{}, Refusal, errIsParent
	case current.Status != Failed:
		return Change{}, Refusal, fmt.Errorf("it is %s, not FAILED; to remove a leftover dead letter, discard it by its sequence number", current.Status)
	case current.Discarded():
		return Change{}, NoOp, nil
	}
	return Change{From: Failed, FromRun: current.Run, Status: Failed, Note: o.note("discarded", "", "", current.Run, now)}, Record, nil
}

// Discarded reports whether an operator has discarded the current run.
func (e Execution) Discarded() bool { return e.noted("discarded") }

// CompletedAfterCancel reports whether a call in flight completed a cancelled task.
func (e Execution) CompletedAfterCancel() bool { return e.noted("completed after cancel") }

// HandledRun returns the last run that an operator has replayed, resolved or discarded,
// or 0. Dead letters up to that run are obsolete.
func (e Execution) HandledRun() int {
	if e.Discarded() || e.noted("resolved") {
		return e.Run
	}
	return e.Run - 1
}

func (e Execution) noted(what string) bool {
	return slices.ContainsFunc(e.History, func(n Note) bool { return n.What == what && n.Run == e.Run })
}
