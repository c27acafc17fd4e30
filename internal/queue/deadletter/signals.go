package deadletter

import (
	"errors"
	"slices"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
)

// A task that starts over takes the path of one that never got its signals, such as paying what was withdrawn. So an
// operator must accept that for each task (deadletter/O13).

// ErrForgetsSignals rejects a start-over or repair of a task that has received a signal.
var ErrForgetsSignals = wire.Fix{Set: wire.FieldForgetSignals}.For(errors.New("it has received a signal, and would start over as if it had not: " + ResendSignals))

// ResendSignals is the advice on the signals of a task that starts over.
const ResendSignals = "if a signal still applies, pause the type first, and send the signal again with another idempotency key before you resume it"

// forgetsSignals reports whether the replay starts a task over that has received a signal, read or not. A returned
// repair with its own body only repeats what an operator has already chosen.
func (m Message) forgetsSignals(o ReplayOptions) bool {
	return m.Claim != nil && m.Claim.SignalCount() > 0 && !o.IfNotFound && m.Repairs(o) && (o.Body != nil || !m.returnedRepair())
}

// SignalWarning returns what a replay with these options does about the task's unread signals, or "".
func (m Message) SignalWarning(o ReplayOptions) string {
	if m.forgetsSignals(o) {
		return ""
	}
	return m.Claim.ReplayWarning()
}

// Signalled reports whether the execution has received a signal. Its history shows one that is still in the outbox.
func (r Record) Signalled() bool {
	return r.Claim != nil && r.Claim.SignalCount() > 0 || slices.ContainsFunc(r.Execution.History, func(n execution.Note) bool { return n.What == execution.NoteSignalled })
}
