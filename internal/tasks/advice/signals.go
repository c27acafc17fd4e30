package advice

import "oneeffect/internal/tasks/deadletter"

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
}

// forgetSignals marks each step that starts a task over although it has received a signal.
func (p *plan) forgetSignals() {
	if !p.Offers.Signalled && (p.claim == nil || p.claim.SignalCount() == 0) {
		return
	}
	for i := range p.steps {
		s := &p.steps[i]
		switch {
		case s.When == StartsOver:
			s.When, s.Fact, s.ForgetSignals = ForgetsSignals, deadletter.ResendSignals, true
		case s.Do == Repair, s.When == Corrects:
			s.Fact, s.ForgetSignals = "it then starts over as if it had received no signal; "+deadletter.ResendSignals, true
		}
	}
}
