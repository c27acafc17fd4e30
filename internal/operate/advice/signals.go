package advice

import (
	"slices"

	"oneeffect/internal/queue/deadletter"
)

// The conditions of a failed task that has received signals.
const (
	HasUnreadSignals Condition = "a signal may have withdrawn what it does next, so check that before any replay"
	ForgetsSignals   Condition = "once the cause is fixed, and only if it may start again from its first step as if it had received no signal"
)

// signals adapts the steps so far to the signals of a failed task.
func (p *plan) signals() {
	if p.Offers.Warning != "" && len(p.steps) > 0 {
		p.first(HasUnreadSignals, ReadOn, Args{Fact: p.Offers.Warning})
	}
	i := slices.IndexFunc(p.steps, func(s Step) bool { return s.When == StartsOver })
	if i >= 0 && p.claim.SignalCount() > 0 {
		p.steps[i].When, p.steps[i].Fact = ForgetsSignals, p.Letter.SignalWarning(deadletter.ReplayOptions{NewKey: true})
	}
}
