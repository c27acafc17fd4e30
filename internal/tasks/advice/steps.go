package advice

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// Advise returns what an operator can do about the task, in the order of preference. The Optional steps come last.
func (s Situation) Advise() []Step {
	if s.Family.ParentStopped { // a worker would make no call for the child (worker/W12)
		s.Offers.Replay, s.Offers.Assert, s.Offers.Repair = false, false, false
	}
	p := plan{Situation: s}
	p.children()
	switch {
	case s.awaited:
		p.stop(NotReceived)
	case s.Status == execution.Running:
		p.running()
	case s.Status == execution.Failed:
		p.failed()
	case s.Status == execution.Cancelled && slices.Contains([]string{journal.EffectPartial, journal.EffectUnknown, journal.EffectApplied}, s.Effect):
		p.add(NotUndone, Undo, Args{})
	}
	if left := s.letters.ids(func(m deadletter.Message) bool { return !m.NeverRan() }); left != nil && s.claim.Stopped() {
		p.add(NothingLeft, Discard, Args{Letters: left})
	}
	p.signals()
	p.exclusiveKey()
	o := p.Offers
	p.offer(o.Signal, Signal, Args{})
	p.offer(o.Replay, Replay, p.replayArgs())
	p.offer(o.Repair, Repair, p.onLetter(false))
	p.offer(o.Resolve, Resolve, p.resolveArgs())
	if whole, possible := p.resolveWhole(); possible {
		p.offer(true, Resolve, whole)
	}
	p.offer(o.Cancel, Cancel, p.cancel)
	p.offer(o.Discard, Discard, p.onLetter(true))
	p.forgetSignals()
	p.outOfOrder()
	return p.steps
}

// plan collects the steps for a situation.
type plan struct {
	Situation
	steps []Step
}

func (p *plan) add(when Condition, do Action, args Args) { p.addIf(true, when, do, args) }

func (p *plan) addIf(applies bool, when Condition, do Action, args Args) {
	if applies {
		p.steps = append(p.steps, Step{when, do, args})
	}
}

// offer adds a possible action as Optional, unless a step has it already.
func (p *plan) offer(possible bool, do Action, args Args) {
	listed := slices.ContainsFunc(p.steps, func(s Step) bool { return s.Do == do && p.IsAboutTask(s) })
	p.addIf(possible && !listed, Optional, do, args)
}

// IsAboutTask reports whether a step is about the task and its own dead letter, and not about another message.
func (s Situation) IsAboutTask(step Step) bool {
	return step.Letters == nil || s.Letter != nil && slices.Contains(step.Letters, s.Letter.ID) && step.When != Replaced
}

func (p *plan) running() {
	p.failedChild()
	for _, name := range p.AwaitedSignals() {
		key := fmt.Sprintf("wait-%d.%d.%d", p.Workflow.Pending.Until.Unix(), p.Workflow.Round, len(p.Workflow.Entries))
		p.add(AwaitsSignal, Signal, Args{Signal: name, Key: key, NeedsValue: true, Example: wire.ShapeOf(p.Expected, name).JSON})
	}
	needed := len(p.steps)
	switch {
	case p.unwoken.ID != "":
		p.add(NotWoken, Wake, Args{Signal: p.unwoken.Name, SignalID: p.unwoken.ID})
		p.Offers.Signal = false
	case p.Discarded:
		p.resend(Discarded)
	case p.overdue:
		p.resend(Overdue)
	default:
		p.heldBack()
	}
	retries := p.Waiting != nil && p.Waiting.Reason == claim.WaitRetrying
	p.addIf(retries && p.tenantsHeld && len(p.steps) == needed, TenantsHeld, Wait, Args{})
	p.addIf(retries && p.due && p.backlog && len(p.steps) == needed, Deferred, Wait, Args{})
	// An operator who has paused a child's type to do its work by hand must learn that a worker has started it.
	runsInPause := p.paused && p.AwaitedByParent() && p.claim.Phase() == claim.PhaseHeld
	if p.claim != nil && (len(p.steps) > needed || retries || runsInPause) {
		p.stop(NotWanted)
	}
	// A signal that has arrived needs no second one, which a later wait would read as another event.
	p.Offers.Signal = p.Offers.Signal && (p.AwaitedSignals() != nil || p.Workflow.Pending.Kind != "signal")
}

// heldBack adds the step for whatever keeps the workers from running the task.
func (p *plan) heldBack() {
	if w := p.Waiting; w != nil {
		p.addIf(w.Reason == tasks.WaitPaused, Paused, Resume, Args{Fact: w.Description})
		p.addIf(w.Reason == tasks.WaitBreakerOpen, BreakerOpen, Wait, Args{})
		p.addIf(w.Reason == claim.WaitNoHandler || w.Reason == claim.WaitHandlerChanged, NoHandler, Deploy, Args{})
	}
}

func (p *plan) failedChild() {
	if i := slices.IndexFunc(p.Children, func(c execution.Child) bool { return c.Status == execution.Failed }); i >= 0 {
		p.add(ChildFailed, Show, Args{Task: p.Children[i].ExecutionID})
	}
}

// resend adds the step that gives the task a new message.
func (p *plan) resend(when Condition) {
	switch {
	case p.isChild():
		p.add(when, resendChild(p.claim), Args{})
	case tasks.WasStarted(p.claim):
		p.add(when, Restart, p.restartArgs())
	case len(p.claim.Repairs) > 0:
		p.add(when, ResendRepaired, Args{})
	default:
		p.add(when, Resend, Args{})
	}
}

func (p *plan) failed() {
	m, o := p.Letter, p.Offers
	p.failedChild()
	p.addIf(p.letters.Err != nil, LettersUnread, List, Args{})
	switch {
	case p.queued:
		p.add(RunQueued, Wait, Args{})
		p.heldBack()
		p.stop(NotWanted)
	case m != nil && m.Inherited:
		p.inherited(m.Unclaimed)
	case m != nil && m.MayBeResend():
		p.add(IsResend, Discard, p.onLetter(false))
		p.addIf(o.Repair, NoResend, Repair, p.onLetter(false))
		p.addIf(o.Replay, NoResendAndChanged, Replay, p.replayArgs())
		p.addIf(o.Assert, NoResendAndChanged, Assert, p.onLetter(false))
	case m != nil && m.Reason == message.IdempotencyKeyReused:
		p.correction(*m)
	case p.claim != nil && m == nil:
		p.withoutLetter(p.corrections())
	case o.Verdict == "", p.Discarded: // a parent, or an execution that an operator has given up
	case p.isOutdated():
		p.add(Outdated, Show, Args{})
		p.Offers.Replay, p.Offers.Repair = o.Replay && p.claim.Status == claim.StatusInProgress, false
	default:
		p.addIf(p.corrections(), KeepsPayload, ReadOn, Args{})
		p.addIf(p.letters.Read && m.Returned(), Returned, Show, p.onLetter(false))
		p.failure()
	}
}

// inherited advises on a dead letter that another consumer may have applied.
func (p *plan) inherited(u deadletter.Unclaimed) {
	p.add(Inherited, Check, Args{})
	p.add(EffectFound, MarkDone, Args{Task: u.Key, MessageType: u.MessageType, NeedsType: u.Key == ""})
	p.addIf(p.Offers.Assert, EffectMissing, Assert, p.onLetter(false))
	p.end()
}

// isOutdated reports whether the dead letter, which is looked at without the task's others, belongs to an earlier run,
// or to a task that another message is running.
func (p *plan) isOutdated() bool {
	m := p.Letter
	if p.claim == nil || p.letters.All != nil || m.NeverRan() || p.claim.Stopped() || !p.Offers.Replay {
		return false
	}
	return m.OfAnotherRun() && m.Run < p.claim.Run || p.claim.Status == claim.StatusInProgress && !m.CarriesTask()
}

// withoutLetter advises on a failed task of an existing queue that has no dead letter to act on.
func (p *plan) withoutLetter(corrected bool) {
	switch {
	case p.Effect == journal.EffectCompensated && !p.replaysChildren(), p.Offers.Compensation.OnlyCheckLeft():
		return
	case corrected:
	case p.Discarded:
		p.resend(LetterDiscarded)
	case p.backlog && !p.overdue:
		p.add(MayBeQueued, Wait, Args{})
	default:
		p.resend(LetterLost)
	}
	p.addIf(p.claim.Restored() && !p.HasOpenChildren() && !p.OwesCompensation(), AllDone, Resolve, p.forParent(Args{All: true}))
	p.stop(NotWanted)
}

// corrections advises on the messages that have the task's key and a payload that it has never had. It reports whether
// there are any.
func (p *plan) corrections() bool {
	all := slices.DeleteFunc(slices.Clone(p.letters.All), func(m deadletter.Message) bool {
		return m.Reason != message.IdempotencyKeyReused || m.HasReplacedPayload || m.HasRepairedPayload
	})
	if len(all) == 0 {
		return false
	}
	slices.SortStableFunc(all, func(a, b deadletter.Message) int { return a.OriginalEnqueuedAt.Compare(b.OriginalEnqueuedAt) })
	newest := all[len(all)-1]
	p.addIf(len(all) > 1, Conflicts, List, Args{Fact: fmt.Sprint(len(all), " in all")})
	p.add(Conflict, Show, Args{Letters: []string{newest.ID}, Fact: "sent at " + newest.OriginalEnqueuedAt.UTC().Format(time.RFC3339)})
	p.correction(newest)
	return true
}

// correction advises on a message that reuses the key of a task with another payload.
func (p *plan) correction(m deadletter.Message) {
	letter := []string{m.ID}
	switch err := m.Repairable(); {
	case err != nil:
		p.add(CannotCorrect, Discard, Args{Letters: letter, Fact: err.Error()})
		return
	case p.cannotSend != nil:
		p.add(CannotSend, Reconfigure, Args{Fact: p.cannotSend.Error()})
	default:
		p.add(Corrects, Replay, Args{Letters: letter, NewKey: true})
		others := p.letters.ids(func(other deadletter.Message) bool { return other.ID != m.ID })
		p.addIf(others != nil, Replaced, Discard, Args{Letters: others})
	}
	p.add(NoCorrection, Discard, Args{Letters: letter})
}

// failure advises on the failure itself, for a task that has its dead letter.
func (p *plan) failure() {
	switch o := p.Offers; {
	case p.nothingLeft():
		p.add(NothingLeft, Discard, p.onLetter(true))
	case p.Letter != nil && p.Letter.RecreatesLetter() && o.Replay:
		p.add(LetterLost, Replay, p.onLetter(false))
		p.stop(NotWanted)
	case p.HasOpenChildren() && !p.claim.Restored():
		p.failedParent()
	case o.Assert, !o.Replay && p.Effect == journal.EffectUnknown && (o.Resolve || p.blocked && p.claim != nil):
		p.inDoubt()
	default:
		p.remedies(p.resolveArgs())
		p.end()
		p.addIf(o.Replay && p.failsAgain() && !p.canStartOver() && o.Verdict != deadletter.HandlerChanged && !deadletter.FailedByFinalChild(p.claim), WorkerChanged, Replay, p.replayArgs())
	}
}

// nothingLeft reports whether the dead letter can neither continue its task nor correct it.
func (p *plan) nothingLeft() bool {
	o := p.Offers
	return o.Verdict == deadletter.AlreadyDone || p.claim != nil && p.claim.Stopped() || o.Verdict == deadletter.PayloadConflict && !o.Repair && !p.blocked
}

// inDoubt adds the steps for a task whose last call may have succeeded.
func (p *plan) inDoubt() {
	o := p.Offers
	call := wire.Describe(p.Doubted().Sent)
	if p.FailedStep != "" {
		call = strings.TrimSuffix(fmt.Sprintf("step %q, %s", p.FailedStep, call), ", ")
	}
	p.addIf(o.Replay && o.Verdict == deadletter.Safe && p.claim != nil && p.claim.AtLeastOnce(), CauseFixed, Replay, p.replayArgs())
	check := Args{Step: p.FailedStep, Fact: call}
	if p.claim.Restored() {
		check = Args{Fact: "every remaining step and compensation"}
	}
	p.add(InDoubt, Check, check)
	if p.FailedWith(message.ClaimMissing, message.Restored) { // no single step is known
		p.addIf(o.Resolve, AllDone, Resolve, p.forParent(Args{All: true}))
	} else {
		p.addIf(o.Resolve, EffectFound, Resolve, p.resolveArgs())
	}
	assert := p.onLetter(false)
	assert.NewKey, assert.Run, assert.TooEarly, assert.Fact = o.AssertNewKey, p.Run, o.AssertLater != "", o.AssertLater
	futile := p.claim != nil && p.Effect != journal.EffectUnknown && p.failsAgain() // only its age requires the assertion
	p.addIf(o.Assert && !futile, EffectMissing, Assert, assert)
	p.addIf(o.Assert && futile, MissingAndChanged, Assert, assert)
	p.addIf(o.Assert && o.IfNotFound, HasLookup, LookUp, Args{Letters: assert.Letters, TooEarly: assert.TooEarly})
	p.addIf(o.Replay && o.Verdict == deadletter.HandlerChanged, HandlerRestored, Replay, p.replayArgs())
	renamed := p.onLetter(false)
	renamed.SameDownstream = true
	p.addIf(o.Replay && o.Moved, OnlyRenamed, Replay, renamed)
	if !o.Assert || o.Cancel || p.isChild() {
		p.end()
	}
}

// remedies adds the steps that continue a task whose last call is not in doubt.
func (p *plan) remedies(resolve Args) {
	o, fix := p.Offers, p.Offers.Correction
	why := ValueWrong
	if fix.Lacking {
		why = ValueMissing
	}
	p.addIf(o.Resolve && fix.Step != "", why, Resolve, Args{Step: fix.Step, ResultRef: fix.ResultRef, NeedsValue: true, Example: fix.Example})
	p.addIf(o.Resolve && resolve.NeedsValue && p.FailedStep != fix.Step && p.FailedWith(message.WorkflowStopped), ValueMissing, Resolve, resolve)
	p.addIf(o.Resolve && o.Compensation.Blocked, StepUndone, Resolve, resolve)
	p.addIf(o.Replay && o.Verdict == deadletter.HandlerChanged, HandlerRestored, Replay, p.replayArgs())
	p.addIf(o.Replay && !p.failsAgain(), CauseFixed, Replay, p.replayArgs())
	p.addIf(o.Replay && p.canStartOver(), StartsOver, Replay, p.replayArgs())
	if p.Letter != nil && p.Letter.Superseded() {
		p.addIf(o.Repair, RepairLost, Repair, p.onLetter(false))
	} else if p.FailedWith(message.DownstreamRejected, message.InvalidPayload, message.InvalidMessage) || o.Verdict == deadletter.PayloadConflict {
		p.addIf(o.Repair, PayloadWrong, Repair, p.onLetter(false))
	}
	compensates := p.WorkflowResolve != nil && p.WorkflowResolve.Compensating
	p.addIf(o.Resolve && p.rejectedAfterEffect() && !o.Compensation.Blocked, StepDone, Resolve, resolve)
	p.addIf(o.Resolve && !compensates && (o.Verdict == deadletter.HandlerChanged || o.Barred), AllDone, Resolve, p.forParent(Args{All: true}))
}

// failsAgain reports whether a replay would repeat the failure, unless the worker's code or settings have changed.
func (p *plan) failsAgain() bool {
	o := p.Offers
	return o.Verdict == deadletter.Inert || o.Verdict == deadletter.HandlerChanged || o.Correction.Step != "" ||
		p.FailedWith(message.WorkflowStopped, message.ProjectionFailed) || p.functionFailed() ||
		p.FailedWith(message.InvalidPayload) && !message.MiddlewareRejected(p.Failure.Reason, p.Failure.Description)
}

// functionFailed reports whether the workflow function has returned an error, and left no step for a replay to call.
// That error may be a rejection, which the journal retains once another step or a wait has followed it.
func (p *plan) functionFailed() bool {
	return p.Workflow != nil && p.FailedWith(message.WorkflowFailed, message.DownstreamRejected) && p.FailedStep == "" && !p.replaysChildren()
}

// rejectedAfterEffect reports whether the downstream rejected a step after an earlier step was applied. The payload
// can then no longer be repaired.
func (p *plan) rejectedAfterEffect() bool {
	return p.FailedWith(message.DownstreamRejected) && p.Effect == journal.EffectPartial && p.FailedStep != ""
}

// end adds the step that ends a failed task without another run.
func (p *plan) end() {
	o, c := p.Offers, p.Offers.Compensation
	if p.blocked {
		p.add(CannotSend, Reconfigure, Args{Fact: p.cannotSend.Error()})
	}
	switch {
	case c.NeedsCheck() && c.Remaining:
		p.stop(Abandoned)
	case c.OnlyCheckLeft():
		p.add(UndoChecked, Discard, p.onLetter(true))
	case p.Effect == journal.EffectCompensated && !p.replaysChildren(), o.Verdict == deadletter.Inert && !o.Replay && !o.Resolve && !o.Repair && !p.blocked && !p.cancel.Early:
		p.add(NothingLeft, Discard, p.onLetter(true))
	case c.Missing, p.rejectedAfterEffect(), p.Failure != nil && message.UndoWithheld(p.Failure.Reason, p.Failure.Description):
		p.stop(UndoneByHand)
	case !o.Cancel:
		p.stop(GivenUp)
	case !o.Replay && !o.Assert && !o.Repair && !p.blocked:
		p.stop(NoMoreRuns)
	default:
		p.stop(NotWanted)
	}
}

// OwesCompensation reports whether the task's compensations have started, and have not finished.
func (s Situation) OwesCompensation() bool {
	c := s.Offers.Compensation
	return c.Remaining || s.Workflow != nil && s.Workflow.Compensating != "" && !c.Complete && !c.Missing
}

// stop adds a cancel. Without one, it adds a discard: a failed execution runs again only after an operator's replay,
// and a message whose key or handler is unknown cannot be cancelled.
func (p *plan) stop(when Condition) {
	if p.OwesCompensation() && when != UndoneByHand {
		when = Abandoned
	}
	switch {
	case p.AwaitedByParent():
		p.endChild(when)
	case p.Offers.Cancel && p.cancel.Early:
		p.stopUnclaimed(when)
	case p.Offers.Cancel:
		p.add(when, Cancel, p.cancel)
	default:
		p.addIf(p.Offers.Discard, when, Discard, p.onLetter(true))
	}
}

// stopUnclaimed adds the steps that block a key without a claim. An early cancel expires, after which a resend would
// repeat work that was done by hand. So that work needs a mark, which lasts.
func (p *plan) stopUnclaimed(when Condition) {
	if when == NotWanted || when == NoMoreRuns {
		when = MustNotRun
	}
	p.add(when, Cancel, p.cancel)
	p.add(FinishByHand, MarkDone, Args{Task: p.cancel.Task, NeedsType: p.cancel.NeedsType, MessageType: p.cancel.MessageType})
}

// onLetter selects the task's own dead letter by ID, if its key would select another. An action that needs onePayload
// rejects a key whose dead letters have several.
func (p *plan) onLetter(onePayload bool) Args {
	m := p.Letter
	switch {
	case m == nil || m.ID == "":
		return Args{}
	case p.letters.All == nil, m.Returned():
		return Args{Letters: []string{m.ID}}
	case onePayload && slices.ContainsFunc(p.letters.All, deadletter.Message.NeverRan):
		return Args{Letters: p.letters.ids(func(other deadletter.Message) bool { return !other.NeverRan() && other.Run == m.Run })}
	}
	return Args{}
}

func (p *plan) replayArgs() Args {
	newKey := p.Offers.Verdict == deadletter.RejectionStored || p.canStartOver()
	args := p.onLetter(newKey)
	args.NewKey = newKey
	return args
}

// resolveArgs names the failed step. Otherwise, if a second operator took the same step later, it would resolve the
// next step that fails.
func (p *plan) resolveArgs() Args {
	args := p.onLetter(false)
	args.Step, args.Example = p.FailedStep, wire.ShapeOf(p.Expected, "").JSON
	args.NeedsValue = args.Example != "" || p.WorkflowResolve != nil && p.WorkflowResolve.NeedsValue
	return p.forParent(args)
}
