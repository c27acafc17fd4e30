package deadletter

import (
	"cmp"

	"oneeffect/internal/core/claim"
)

// forgetsSignals reports whether the replay starts a task over that has received a signal, read or not. The task then
// takes the path of one that never got it, such as paying what was withdrawn (deadletter/O13). A returned repair only
// repeats what an operator has already chosen.
func (m Message) forgetsSignals(o ReplayOptions) bool {
	return m.Claim != nil && m.Claim.SignalCount() > 0 && m.Repairs(o) && !m.returnedRepair()
}

// SignalWarning returns what a replay with these options does about the task's signals, or "" if it has none to warn of.
func (m Message) SignalWarning(o ReplayOptions) string {
	if !m.forgetsSignals(o) {
		return m.Claim.ReplayWarning()
	}
	var named string
	if len(m.Claim.Signals) > 0 {
		named = claim.NameSignals(m.Claim.Signals)
	}
	return "it starts over without " + cmp.Or(named, "the signals of its earlier rounds") + ": if a signal still applies, send it again with another idempotency key, and pause the type until then so that the task cannot overtake it"
}
