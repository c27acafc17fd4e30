package deadletter

import (
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
)

// A task that starts over takes the path of one that never got its signals, such as paying what was withdrawn. So an
// operator must accept that for each task (deadletter/O13).

// ErrForgetsSignals rejects a start-over or repair of a task that has received a signal.
var ErrForgetsSignals = wire.Fix{Set: wire.FieldForgetSignals}.For(errors.New("it has received a signal, and would start over as if it had not: " + ResendSignals))

// ResendSignals is the advice on the signals of a task that starts over.
const ResendSignals = "sending a signal again does not replace the option to forget signals: if one still applies, first pause the type, " +
	"then replay with that option, then send the signal again with another idempotency key, and then resume the type"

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
	return ReplayWarning(m.Claim)
}

// Signalled reports whether the execution has received a signal. Its history shows one that is still in the outbox.
func (r Record) Signalled() bool {
	return r.Claim != nil && r.Claim.SignalCount() > 0 || slices.ContainsFunc(r.Execution.History, func(n execution.Note) bool { return n.What == execution.NoteSignalled })
}

// UnreadSignals returns a warning for each signal that the workflow has not read. That includes signals that it
// ignores because they were sent before a repair. failed is set if the task can still be replayed.
func UnreadSignals(c *claim.Claim, failed bool) (warnings []string) {
	why := "it came after its wait had ended, or the task never waited for it"
	switch {
	case failed && continuesBeforeSignals(c):
		why = replayOrder(c)
	case failed && c.Workflow != nil && c.PendingRepair() != nil:
		why = "it is stored for a replay, which reads it if the workflow then waits for it"
	}
	for _, s := range c.Unconsumed() {
		warnings = append(warnings, fmt.Sprintf("signal %q was accepted but not consumed: %s", s.Name, why))
	}
	for _, name := range c.Ignored() {
		warnings = append(warnings, fmt.Sprintf("signal %q was accepted but not consumed: its value does not decode into the type that the workflow expects", name))
	}
	for _, s := range c.Signals {
		if c.Withholds(s) {
			warnings = append(warnings, fmt.Sprintf("signal %q was sent before the payload was repaired, and was not consumed after that", s.Name))
		}
	}
	return warnings
}

// ReplayWarning returns what an operator must know before the replay of a failed task with unread signals, or "". Such a
// signal may have withdrawn what the failed step does. c may be nil.
func ReplayWarning(c *claim.Claim) string {
	if c == nil || c.Status != claim.StatusFailed || !continuesBeforeSignals(c) {
		return ""
	}
	unread := c.Unconsumed()
	if len(unread) == 0 {
		return ""
	}
	return "it has not read " + claim.NameSignals(unread) + ": " + replayOrder(c)
}

// continuesBeforeSignals reports whether a replay would continue the workflow, which reads a signal only at a later wait.
func continuesBeforeSignals(c *claim.Claim) bool {
	return c.Workflow != nil && c.Workflow.Undoing == "" && !c.FunctionFailed() && c.PendingRepair() == nil
}

func replayOrder(c *claim.Claim) string {
	first := "runs the steps up to its next wait"
	if step, pending := c.PendingStep(); pending {
		first = fmt.Sprintf("repeats step %q", step.Name)
	}
	return "a replay " + first + " before it reads any signal, and a task that starts over never reads its earlier signals"
}
