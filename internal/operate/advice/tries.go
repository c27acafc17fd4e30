package advice

import (
	"slices"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

// FailedAfterTries reports whether only TrySteps make a failed task's effect partial, so that an erase needs no cancel.
func (s Situation) FailedAfterTries() bool {
	w := s.Workflow
	return s.Status == execution.Failed && s.Effect == journal.EffectPartial && w != nil && !w.EarlierEffect &&
		slices.ContainsFunc(w.Entries, func(e wire.WorkflowEntry) bool { return e.Try }) &&
		!slices.ContainsFunc(w.Entries, func(e wire.WorkflowEntry) bool { return e.Kind == "step" && !e.Try && e.Outcome != "rejected" })
}
