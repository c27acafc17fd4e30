package advice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// Situation is everything that the advice on a task depends on.
type Situation struct {
	tasks.Task // its Letter is the dead letter that Offers is about, or nil; without an ID if it is only assumed
	Offers     Offers

	// The other fields are set only on an existing queue.
	claim      *claim.Claim
	cancel     Args     // the arguments of a cancel
	awaited    bool     // the key has no claim, and its message may be waiting
	held       []string // the pauses and outages that may keep that message waiting
	letters    letters
	queued     bool // an operator has requested the next run, and its message seems to be queued
	backlog    bool // any message of the task may still be queued
	due        bool // the claim's next attempt could have started
	overdue    bool
	paused     bool           // its type is paused
	unwoken    journal.Signal // a stored signal whose wake-up seems to be lost
	cannotSend error
	blocked    bool // cannotSend prevents an action that the task would accept

	tenantsHeld bool  // workers hold back tenants of its type, but the claim does not name its tenant
	callPending error // why it is too early to assert that the last call was not applied

	keyDelay time.Duration // how much longer the cancelled task keeps its exclusive key
}

// Offers lists the actions that a task would accept, and that can succeed.
type Offers struct {
	Verdict      deadletter.Verdict // empty unless the task has failed
	Why          string
	Warning      string // about signals that a replay would read too late
	Moved        bool   // the handler calls another host or path than the call in doubt did
	Signalled    bool   // the execution has received a signal, which a repair would forget
	Compensation wire.Compensation
	Correction   wire.Correction // how the value of an earlier resolve can be corrected; requires Resolve

	deadletter.Permits
	AssertLater string // why an operator cannot yet assert that the call was not applied
	Barred      bool   // no replay or resolve can start another run

	Discard, Cancel, Signal bool

	CancelUntyped bool // the early cancel may be for a message without a type
}

// Of returns the situation of a task that a source has read with tasks.ForAdvice.
func Of(t tasks.Task) Situation {
	switch {
	case t.Letter != nil:
		return OfLetter(*t.Letter, t.Conditions).With(t.Family)
	case t.Stored != nil:
		return OfClaim(*t.Stored, t.Letters, t.Conditions).With(t.Family)
	}
	return OfExecution(t)
}

// OfExecution returns the situation of a task of the task queue.
func OfExecution(v tasks.Task) Situation {
	a := v.Replay
	if a == nil {
		return Situation{Task: v, Offers: Offers{Cancel: v.Status == execution.Running, Signal: readsSignals(v)}}
	}
	o := Offers{Verdict: a.Verdict, Why: a.Why, Warning: a.Warning, Signalled: a.Signalled, Compensation: a.Compensation, Barred: a.Barred, Discard: !v.Discarded, Correction: a.Correction}
	if v.FailedWith(message.IdempotencyKeyReused) {
		o = Offers{Verdict: deadletter.PayloadConflict, Why: "its id belongs to a task with another payload, so a separate task needs a new id", Discard: o.Discard}
		return Situation{Task: v, Offers: o}
	}
	undone := v.WorkflowResolve != nil && v.WorkflowResolve.Compensating && v.FailedStep == ""
	o.Resolve, o.Repair = !a.NoClaim && !undone, a.RepairAllowed
	if !a.Compensation.OnlyCheckLeft() && !a.Barred && v.Effect != journal.EffectCompensated && a.Verdict != deadletter.AlreadyDone {
		o.Replay, o.NewKey = a.Verdict != deadletter.OutcomeUnknown && !v.Uncertain(), a.NewKeyAllowed
		o.Assert, o.AssertNewKey = !o.Replay || !a.NotBefore.IsZero(), a.NewKeyIfAsserted
		o.IfNotFound, o.Moved = a.IfNotFoundAllowed, a.Moved
	}
	if a.TooEarly {
		o.AssertLater = "its last call may still take effect: check the downstream again after " + a.NotBefore.UTC().Format(time.DateTime) + " UTC"
	}
	return Situation{Task: v, Offers: o}
}

// OfLetter returns the situation of one dead letter of an existing queue.
func OfLetter(m deadletter.Message, source tasks.Conditions) Situation {
	return ofLetter(m, source, m.RunQueued())
}

// ofLetter offers what the dead letter permits, unless its task's next run is queued or no message can be sent.
func ofLetter(m deadletter.Message, source tasks.Conditions, queued bool) Situation {
	c := m.Claim
	s := Situation{Task: tasks.OfLetter(m, source.Now), claim: c, cancel: cancelOf(c), queued: queued, cannotSend: source.CannotSend}
	o := Offers{Verdict: m.Verdict, Why: m.Why, Warning: deadletter.ReplayWarning(c), Compensation: m.Compensation, Correction: deadletter.CorrectionOf(c)}
	o.Discard, o.Cancel = m.CheckDiscard(deadletter.Scope{Named: true}) == nil, c.DecideStop(false, false).Stops
	if u := m.Unclaimed; c == nil && u.Key != "" {
		o.Cancel, s.cancel = true, EarlyCancel(u)
	}
	s.callPending = m.CheckIdle(source.ReplayDelay)
	if queued {
		s.Waiting = tasks.HeldBack(source.Types, s.Type, nil, source.Now)
	} else {
		o.Permits, o.Moved = m.Permits(), c.FailedAsMoved()
	}
	if err := m.CheckReplay(deadletter.ReplayOptions{Asserted: true, NewKey: o.AssertNewKey, ReplayDelay: source.ReplayDelay}); o.Assert && err != nil {
		o.AssertLater = err.Error()
	}
	continues := o.Resolve && (len(s.RemainingSteps) > 0 || s.Workflow != nil && s.FailedStep != "")
	if source.CannotSend != nil && (o.Replay || o.Assert || o.Repair || continues) {
		o.Replay, o.Assert, o.Repair, o.Resolve, s.blocked = false, false, false, o.Resolve && !continues, true
	}
	s.Offers = o
	return s
}

// cancelOf returns the arguments that cancel the task of a claim, which may be nil. They name the message type,
// because a message of another type may have the same key.
func cancelOf(c *claim.Claim) Args {
	if c == nil || c.Origin == nil || c.Origin.Type == "" || c.Parent != nil {
		return Args{}
	}
	return Args{MessageType: c.Origin.Type, Fact: fmt.Sprintf("this stops only the message type %q", c.Origin.Type)}
}

// EarlyCancel returns the arguments that cancel the task of a dead letter without a claim.
func EarlyCancel(u deadletter.Unclaimed) Args {
	return Args{Task: u.Key, Early: true, MessageType: u.MessageType}
}

// OfKey returns the situation of a key under which no task was found, so that its message may be waiting on an existing
// queue. states has the pauses and outages.
func OfKey(ctx context.Context, key string, source *queues.Source, states typestate.States) Situation {
	setup, _ := source.WorkflowSetup()
	if queues.IsChildKey(key) || len(setup.Types) == 0 { // no producer sends a child, and a projection has no task
		return Situation{}
	}
	messageTypes, _ := source.MessageTypes(ctx) // after an error, the advice only lacks the list
	typed := setup.TypeFrom != decoder.NoType
	s := Situation{awaited: true, cancel: Args{Task: key, Early: true, NeedsType: typed && !slices.Equal(messageTypes, []string{""})}}
	s.Offers = Offers{Cancel: true, CancelUntyped: setup.Type != "" && setup.TypeFrom == ""}
	switch {
	case typed && setup.Type != "" && len(messageTypes) == 0:
		s.cancel.Fact = decoder.UnrecordedType(setup.Format, setup.TypeFrom)
	case s.cancel.NeedsType && len(messageTypes) > 0:
		s.cancel.Fact = fmt.Sprintf("the known message types are %q", messageTypes)
	}
	for _, name := range setup.Types {
		if w := tasks.HeldBack(states.Of(source.Name()), name, nil, time.Now()); w != nil {
			s.held = append(s.held, fmt.Sprintf("messages of the task type %q are waiting: %s", name, w.Description))
		}
	}
	return s
}

type letters tasks.Letters

// own returns the dead letter that can continue the task, or nil.
func (l letters) own() (own *deadletter.Message) {
	for _, m := range l.All {
		switch {
		case m.Returned() && m.Reason != message.IdempotencyKeyReused:
			return &m
		case m.NeverRan(), m.Claim.Stopped(), m.Claim.Status == claim.StatusInProgress && !m.CarriesTask():
		case own == nil || m.Run > own.Run:
			own = &m
		}
	}
	return own
}

// ids returns the IDs of the dead letters that match.
func (l letters) ids(match func(deadletter.Message) bool) (ids []string) {
	for _, m := range l.All {
		if match(m) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// wakeUpTime is how long a worker may take to continue a workflow after its signal, if nothing holds it back.
const wakeUpTime = time.Minute

// OfClaim returns the situation of a task of an existing queue. Unless its dead letters were read, a failed task is
// assumed to have one.
func OfClaim(stored claim.Stored, found tasks.Letters, source tasks.Conditions) Situation {
	c, letters := &stored.Claim, letters(found)
	own := letters.own()
	failed := c.Status == claim.StatusFailed && c.Failure != nil
	if own == nil && failed && !letters.Read && !c.Discarded() {
		own = &deadletter.Message{Run: c.Run, Dead: delivery.Dead{Reason: c.Failure.Reason}}
		own.OriginalEnqueuedAt = source.Now
		own.Judge(&stored, source.Now)
	}
	v := tasks.OfClaim(stored, source.Now)
	s := Situation{Task: v, claim: c, cancel: cancelOf(c), Offers: Offers{Why: deadletter.WhyResolvedSteps(c), Warning: deadletter.ReplayWarning(c), Compensation: deadletter.CompensationOf(c), Signal: readsSignals(v), Cancel: c.DecideStop(false, false).Stops}}
	source.AllRead = letters.Read
	due, overdue := stored.Overdue(source.Circumstances)
	overdue = overdue || found.Lost
	// Overdue ignores a backlog after a day, but the workers may have been stopped for longer than that.
	lost := overdue && (source.Backlog.IsZero() || source.Backlog.After(due.Add(claim.OverdueAfter)))
	s.queued = c.QueuedRun() != nil && !lost && !slices.ContainsFunc(letters.All, deadletter.Message.Returned)
	if own != nil {
		if s = ofLetter(*own, source, s.queued); failed && !own.Returned() {
			s.Failure = v.Failure
		}
	}
	s.letters, s.overdue, s.cannotSend = letters, overdue, source.CannotSend
	s.callPending = c.CheckIdle(c.AgeIgnoringQueuedRun(stored.Age), source.ReplayDelay)
	s.keyDelay = exclusive.Lingers(&stored)
	s.paused = source.Types.Paused(c.TaskType)
	s.tenantsHeld = source.Types.HeldTenants(c.TaskType) > 0 && c.DeferredBy(source.Types)
	s.due = !c.NotBefore.IsZero() && c.NotBefore.Before(source.Now)
	if s.backlog = !source.Backlog.IsZero() || c.DeferredBy(source.Types); own != nil {
		return s
	}
	if w := s.Waiting; s.queued || w != nil && !c.Discarded() && w.Reason != claim.WaitSignal && w.Reason != claim.WaitSleeping && w.Reason != claim.WaitMessage {
		s.Waiting = tasks.HeldBack(source.Types, s.Type, w, source.Now)
	}
	// After a pause, a worker may have postponed the wake-up without recording that in the claim.
	resumed := source.Now.Sub(source.Types.Pause(c.TaskType).ResumedAt) < claim.OverdueAfter
	if c.NeedsWakeUp() && c.SignalledInTime() && c.Workflow.Message.ID != "" && !resumed && !c.DeferredBy(source.Types) {
		signal, _ := c.Arrived()
		if due := signal.At.Add(wakeUpTime); source.Now.After(due) && (source.Backlog.IsZero() || source.Backlog.After(due) || overdue) {
			s.unwoken = signal
		}
	}
	return s
}

// readsSignals reports whether the task is a running workflow that has reached a wait or started another round. Its
// compensations must not have started.
func readsSignals(v tasks.Task) bool {
	return v.Status == execution.Running && v.Workflow != nil && v.Workflow.Compensating == "" &&
		(v.Workflow.Round > 0 || tasks.HasWaited(v.Workflow))
}

// AwaitedSignals returns the names of the signals that would end the workflow's wait. It returns none once one of
// them has arrived, or the wait has timed out.
func (s Situation) AwaitedSignals() []string {
	names := tasks.AwaitedSignals(s.Workflow)
	arrived := func(stored wire.StoredSignal) bool { return slices.Contains(names, stored.Name) }
	// The reason in s.Waiting changes once the timeout has passed by Cosmos DB's clock. s.Waiting is nil if a worker
	// holds the claim during the wait. That worker handles the timeout itself.
	waits := s.Waiting == nil || s.Waiting.Reason == claim.WaitSignal || s.Waiting.Reason == claim.WaitDiscarded
	if !s.Offers.Signal || !waits || slices.ContainsFunc(s.Workflow.Signals, arrived) {
		return nil
	}
	return names
}

// Doubted returns the call with an unknown outcome, which the operator must look for in the downstream. Fields
// that the claim did not record are empty.
func (s Situation) Doubted() wire.StepSent {
	if s.FailedStep == "" && s.Workflow != nil {
		return wire.StepSent{}
	}
	sent, _ := wire.SentFor(s.Sent, s.FailedStep)
	return sent
}

// Explanation returns the facts that the steps rest on, unless the failure and the steps' conditions cover them.
func (s Situation) Explanation() (facts []string) {
	o, facts := s.Offers, slices.Clone(s.held)
	plainDoubt := o.Assert && o.Verdict == deadletter.OutcomeUnknown && !s.FailedWith(message.ClaimMissing)
	covered := s.Discarded || s.queued || plainDoubt || s.stoppedByDownstream() || s.Family.GivenUp && s.claim.ReplaysChildren()
	if o.Why != "" && (!covered || o.Compensation.Unverified || s.claim != nil && s.claim.Discarded()) {
		facts = append(facts, o.Why)
	}
	for _, e := range cmp.Or(s.Workflow, &wire.Workflow{}).Entries {
		if o.Compensation.Missing && e.Kind == "step" && e.Outcome == "applied" && len(e.CompensatedBy) == 0 {
			facts = append(facts, "step "+e.Name+" is applied and not compensated; its result reference is "+cmp.Or(e.ResultRef, "empty"))
		}
	}
	return facts
}

// stoppedByDownstream reports whether the task failed because of its downstream, and a replay would repeat the
// failed call.
func (s Situation) stoppedByDownstream() bool {
	atCall := s.Workflow == nil || s.FailedStep != "" && !s.HasOpenChildren() && s.Workflow.Compensating == ""
	return s.Offers.Replay && s.Offers.Verdict == deadletter.Safe && !s.Offers.Assert && atCall &&
		s.FailedWith(message.DownstreamRejected, message.AttemptsExhausted, message.DeadlinePassed)
}
