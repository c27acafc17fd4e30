package advice

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/tasks"
)

// The conditions of a task with an exclusive key.
const (
	AwaitsKey    Condition = "it continues by itself once the holder of its exclusive key has completed or is cancelled; to see that task"
	KeyStillHeld Condition = "another task still has its exclusive key, so a replay would wait again; deal with that task first"
	KeyFreesSoon Condition = "there is nothing to do: the holder of its exclusive key is cancelled, and it continues by itself once the key is free"
	ReplayWaits  Condition = "the holder of its exclusive key is cancelled, so there is nothing to do about that task; a replay continues once the key is free"
	KeepsKey     Condition = "it keeps its exclusive key, so other tasks with that key wait until it has completed or is cancelled"
	KeyGivenUp   Condition = "if you give it up to free its key, and only after you have corrected what it may have left half changed"
	KeyInDoubt   Condition = "if you give it up to free its key, first wait until its last call can no longer take effect, then check the downstream, and correct what is half changed; a cancel after that frees the key at once"
	KeyLingers   Condition = "it keeps its exclusive key while something that it has started may still take effect"
	StartsOver   Condition = "once the cause is fixed, to start it again from its first step"
	StaleRead    Condition = "if you give it up, or before you send its work again as a new message with another business key"
)

// exclusiveKey adapts the steps so far to the task's exclusive key. What concerns the key comes first.
func (p *plan) exclusiveKey() {
	switch h := p.Family.Holder; {
	case p.keyDelay > 0:
		p.first(KeyLingers, Wait, Args{Fact: fmt.Sprint("for another ", p.keyDelay.Round(time.Second))})
	case h != nil && p.Status == execution.Failed && !p.queued:
		p.steps = slices.Insert(p.steps, 0, aboutHolder(*h, KeyStillHeld, ReplayWaits))
	case h != nil && !p.Discarded && !p.overdue:
		p.steps = append(p.steps, aboutHolder(*h, AwaitsKey, KeyFreesSoon))
	case p.blocksKey():
		p.freeKey()
	}
	if p.claim.HasStaleRead() && p.Letter != nil && !p.Letter.NeverRan() {
		p.startOver()
	}
}

// ShowHolder returns the step that shows the holder of a key.
func ShowHolder(h tasks.Holder, when Condition) Step {
	return Step{when, Show, Args{Task: h.Claim, Elsewhere: h.Consumer != "", Fact: h.String()}}
}

// aboutHolder leads to the holder of a key, unless that is cancelled. Only time then frees the key.
func aboutHolder(h tasks.Holder, unfinished, cancelled Condition) Step {
	if h.FreeAt.IsZero() {
		return ShowHolder(h, unfinished)
	}
	return Step{cancelled, Wait, Args{Fact: h.String()}}
}

func (p *plan) first(when Condition, do Action, args Args) {
	p.steps = slices.Insert(p.steps, 0, Step{when, do, args})
}

// blocksKey reports whether the task keeps its key, and does not continue without an operator.
func (s Situation) blocksKey() bool {
	return exclusive.KeepsKey(s.claim) && !s.queued && (exclusive.BlocksKey(s.claim) || s.Discarded || s.overdue || s.refusesDiscard())
}

func (s Situation) refusesDiscard() bool { return s.Letter != nil && !s.Offers.Discard }

// freeKey explains how the steps free a blocked key, and what a cancel risks. A cancel replaces a discard.
func (p *plan) freeKey() {
	before := len(p.steps)
	p.steps = slices.DeleteFunc(p.steps, func(s Step) bool { return s.Do == Discard && p.IsAboutTask(s) && p.refusesDiscard() })
	if before == 0 || len(p.steps) < before {
		p.stop(NotWanted)
	}
	var risks []string
	c := p.claim
	if c.HasRead() || c.EffectIfNotApplied() != journal.EffectNone {
		risks = append(risks, "if it continues, it uses the results of its finished steps, and can overwrite what was changed by hand since")
	}
	switch effect := c.Effect(); {
	case effect == journal.EffectNone:
	case effect != journal.EffectUnknown:
		risks = append(risks, "a cancel undoes nothing")
		p.rewordCancel(KeyGivenUp)
	case c.Children.Open > 0, c.Pending.Accepted != nil: // waiting before the cancel does not shorten the delay
		risks = append(risks, fmt.Sprintf("a cancel undoes nothing, and frees the key %v later, because a child or an operation may still act", c.ReplayDelay(claim.DefaultReplayDelay)))
		p.rewordCancel(KeyGivenUp)
	default:
		risks = append(risks, "a cancel undoes nothing")
		p.rewordCancel(KeyInDoubt)
	}
	if i := slices.IndexFunc(p.steps, func(s Step) bool { return s.When == KeyInDoubt }); i >= 0 && p.callPending != nil {
		p.steps[i].Fact = strings.TrimSuffix(p.callPending.Error()+"; "+p.steps[i].Fact, "; ")
	}
	p.first(KeepsKey, ReadOn, Args{Fact: strings.Join(risks, "; ")})
}

func (s Situation) canStartOver() bool { return s.Letter != nil && s.Letter.CanStartOver() }

// startOver advises on a task that must not continue from its journal (exclusive/X7).
func (p *plan) startOver() {
	p.steps = slices.DeleteFunc(p.steps, func(s Step) bool { return s.Do == Resolve && !s.All })
	resolves := slices.ContainsFunc(p.steps, func(s Step) bool { return s.Do == Resolve })
	p.addIf(p.Offers.Resolve && !resolves, AllDone, Resolve, p.forParent(Args{Letters: p.onLetter(false).Letters, All: true}))
	p.rewordCancel(StaleRead)
}

// rewordCancel replaces the condition of an ordinary cancel.
func (p *plan) rewordCancel(when Condition) {
	for i, s := range p.steps {
		if s.Do == Cancel && slices.Contains([]Condition{NotWanted, NoMoreRuns, UndoneByHand}, s.When) {
			p.steps[i].When = when
		}
	}
}
