package advice

import (
	"fmt"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// The conditions of a workflow's children and their parent.
const (
	ChildStuck    Condition = "a child needs an operator"
	ChildrenRun   Condition = "its cancel was interrupted, so its children make no further call, but stay unfinished until you repeat the cancel"
	ChildReturns  Condition = "if its parent fails at this step, a replay of the parent runs it again; to see that parent"
	ChildReplaced Condition = "a replay of its parent has started a new task in its place, which may have done the work; to see the task that lists it"
	ChildLost     Condition = "if the missing child's record (its claim) cannot be restored, and after you have looked for that child's effect"
	ChildRestored Condition = "once the missing child's record (its claim) is restored from a backup"
	ParentTooOld  Condition = "its message is too old for a plain replay; to continue the wait, without repeating a child"
	OnlyByParent  Condition = "while its effect is unknown, only a cancel of its parent stops it; to see that parent"
)

// The actions that replace Resend for a child, whose message only its parent can send.
const (
	AwaitParent    Action = "wait: a running parent sends it again after 15 minutes or more, once the children before it have finished"
	DiscardOverdue Action = "discard the overdue task by its key, after which a running parent sends it again"
	CancelRepaired Action = "cancel it or its parent, which cannot send the repaired payload again"
)

// advisedChildren limits how many children get a step of their own.
const advisedChildren = 5

// With returns the situation with what the task's parent and children add to it.
func (s Situation) With(f tasks.Family) Situation {
	if s.Family = f; s.claim != nil {
		s.Offers.Cancel = s.Offers.Cancel || s.claim.DecideStop(false, f.ParentStopped).Stops || f.Unfinished && s.claim.Finished()
	}
	s.cancel.Fact = strings.Trim(f.HalfChanged.Summary()+"; "+s.cancel.Fact, "; ")
	return s
}

// HasOpenChildren reports whether the task's pending step is a RunChildren, which makes no call itself.
func (s Situation) HasOpenChildren() bool { return s.claim != nil && s.claim.Children.Open > 0 }

// IsRejected reports whether the task is a child that has cancelled itself.
func (s Situation) IsRejected() bool { return s.claim != nil && s.claim.Rejected() }

func (s Situation) isChild() bool { return s.claim != nil && s.claim.Parent != nil }

func (s Situation) replaysChildren() bool {
	return s.claim != nil && s.claim.ReplaysChildren() && !s.Family.GivenUp
}

// children adds the steps for a rejected child, and for the children of the pending step.
func (p *plan) children() {
	if use := p.Family.Use; use.Replaced {
		p.add(ChildReplaced, Show, Args{Task: use.By})
	} else if use.Needed && p.claim.Replaceable() {
		p.endRejected()
	}
	if len(p.Family.Steps) == 0 {
		return
	}
	p.addIf(p.Family.Unfinished && p.claim.Finished(), ChildrenRun, Cancel, p.cancel)
	for _, c := range p.Family.Steps[0].Listed {
		p.addIf(c.NeedsOperator && len(p.steps) < advisedChildren, ChildStuck, Show, Args{Task: c.Claim, Fact: fmt.Sprintf("%q is %s", c.Name, c.Status)})
	}
}

// failedParent advises on a task that has failed while it waited for its children.
func (p *plan) failedParent() {
	o, replay, stop := p.Offers, CauseFixed, NotWanted
	if p.FailedWith(message.ClaimMissing) {
		replay, stop = ChildRestored, ChildLost
	} else if o.Verdict == deadletter.HandlerChanged {
		replay = HandlerRestored
	}
	p.addIf(o.Replay, replay, Replay, p.replayArgs())
	p.addIf(o.Assert, ParentTooOld, Assert, Args{Letters: p.onLetter(false).Letters, Run: p.Run})
	if p.blocked {
		p.add(CannotSend, Reconfigure, Args{Fact: p.cannotSend.Error()})
	}
	p.stop(stop)
}

// resendChild returns how a child gets a new message.
func resendChild(c *claim.Claim) Action {
	switch {
	case len(c.Repairs) > 0:
		return CancelRepaired
	case c.Status == claim.StatusFailed && !c.Discarded():
		return DiscardOverdue
	}
	return AwaitParent
}

// forParent requires the value in a resolve that completes a child whose parent reads its result.
func (p *plan) forParent(resolve Args) Args {
	if c := p.claim; p.isChild() && c.Parent.NeedsValue && (resolve.All || resolve.Step == "" || c.AtLastStep() && c.LackedValue() == "") {
		resolve.NeedsValue, resolve.ForParent, resolve.Example, resolve.Fact = true, true, c.Parent.Expects.JSON, "its parent reads its result"
	}
	return resolve
}
