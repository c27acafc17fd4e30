package advice

import (
	"math"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/tasks"
)

// The conditions for ending a child. Work that is done by hand needs a resolve, because a cancel gives the parent an error.
const (
	BeforeByHand Condition = "before you do its work by hand or check its effect, so that no worker does it too; then confirm that it still waits, and resume the type afterwards"
	ByHand       Condition = "after you have done all of its work by hand, so that its parent continues with the result"
	ChildGivenUp Condition = "if you give it up, so that its parent gets an error"
	DoubtGivenUp Condition = "if its last call is not in the downstream and you give it up, so that its parent gets an error"
	ChildHeld    Condition = "a worker is running it, so it cannot be resolved or given up yet"

	RejectedByHand  Condition = "if you do all of its work by hand, and before any replay of its parent, which then gets this result"
	RejectedGivenUp Condition = "if you give it up, so that no replay of its parent runs it again"
)

// Pause keeps the workers from starting a child while an operator deals with it.
const Pause Action = "pause the type"

// AwaitedByParent reports whether the task is an unfinished child whose end lets its parent continue.
func (s Situation) AwaitedByParent() bool {
	return s.isChild() && !s.claim.Finished() && !s.Family.ParentStopped
}

// endChild adds the steps that end a child without another call. when is the condition of an ordinary task's cancel.
func (p *plan) endChild(when Condition) {
	c, phase := p.claim, p.claim.Phase()
	if phase == claim.PhaseHeld && !p.Family.LeaseExpired && !p.overdue && p.Letter == nil {
		p.add(ChildHeld, Wait, Args{})
		return
	}
	whole, resolvable := p.resolveWhole()
	assertable := c.DecideStop(false, p.Family.ParentStopped).Assertable
	paused := p.Waiting != nil && p.Waiting.Reason == tasks.WaitPaused
	p.addIf(phase != claim.PhaseFailed && !paused && (resolvable || assertable), BeforeByHand, Pause, Args{})

	advised := func(all bool) bool {
		return slices.ContainsFunc(p.steps, func(s Step) bool { return s.Do == Resolve && s.All == all })
	}
	p.addIf(p.Offers.Resolve && whole.All && p.FailedStep != "" && !advised(false), StepDone, Resolve, p.resolveArgs())
	p.addIf(resolvable && !advised(whole.All), ByHand, Resolve, whole)

	switch {
	case assertable:
		args := Args{Asserted: true, Run: c.Run}
		if p.callPending != nil {
			args.TooEarly, args.Fact = true, p.callPending.Error()
		}
		p.add(DoubtGivenUp, Cancel, args)
	case !p.Offers.Cancel: // after a discard, its parent would still wait
		p.add(OnlyByParent, Show, Args{Task: c.Parent.ID})
	case when == Abandoned, when == UndoneByHand:
		p.add(when, Cancel, p.cancel)
	default:
		p.add(ChildGivenUp, Cancel, p.cancel)
	}
}

// rejectionIsOpen reports whether the task is a rejected child whose claim its parent, or a replay of that, will read.
func (s Situation) rejectionIsOpen() bool {
	return s.IsRejected() && s.Family.Use.Needed && !s.Family.Use.Replaced
}

// endRejected adds the steps for a child that a replay of its parent would run again.
func (p *plan) endRejected() {
	p.add(ChildReturns, Show, Args{Task: p.Family.Use.By})
	whole, resolvable := p.resolveWhole()
	p.addIf(resolvable, RejectedByHand, Resolve, whole)
	p.add(RejectedGivenUp, Cancel, p.cancel)
}

// resolveWhole returns the arguments of the resolve that completes a child, and whether its claim accepts that.
func (p *plan) resolveWhole() (args Args, possible bool) {
	if !p.AwaitedByParent() && !p.rejectionIsOpen() {
		return args, false
	}
	c := p.claim
	if p.Offers.Resolve {
		args = p.onLetter(false)
	}
	args.All, args.NoLetter = c.HasLaterSteps() || c.LackedValue() != "" || c.AwaitsRun() != nil, !p.Offers.Resolve
	if args = p.forParent(args); c.Effect() == journal.EffectUnknown {
		args.Fact = "its last call may have succeeded, so check the downstream before you do that"
	}
	var age time.Duration
	if p.Family.LeaseExpired {
		age = math.MaxInt64
	}
	_, _, err := claim.ResolveChild(*c, age, claim.ResolveRequest{Run: c.Run, All: true, Value: []byte("{}"), Force: true}, "", claim.Policy{})
	return args, err == nil
}
