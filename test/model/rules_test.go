package model

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// rules are the decision functions that the model checker runs: the product's own, or deliberately broken ones.
type rules struct {
	acquire          func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool)
	examine          func(current *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, claim.Finding, bool)
	cancelClaim      func(current *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, bool)
	discard          func(current *claim.Claim, age time.Duration, fence int64, p claim.Policy) (claim.Claim, bool)
	queueRun         func(current *claim.Claim, age time.Duration, r claim.RunRequest) (claim.Claim, bool)
	unqueueRun       func(current *claim.Claim, age time.Duration, fence int64) (claim.Claim, bool)
	resolve          func(current claim.Claim, r claim.ResolveRequest, owner string, p claim.Policy) (claim.Claim, bool, error)
	effect           func(*claim.Claim) string
	eligible         func(*claim.Claim, time.Time) claim.Eligibility
	confirmsConflict func(*claim.Claim) bool
	waits            func(handler.Step, handler.Outcome) bool
	acquiredBy       func(current claim.Claim, owner string) bool
	readBack         func(current *claim.Claim, owner string, fence int64, mine func(string) bool) claim.Proof
	next             func(current execution.Execution, ev message.Event, now time.Time) (execution.Change, execution.Decision)
	cancel           func(current execution.Execution, o execution.Operator, now time.Time) (execution.Change, execution.Decision, error)
	replay           func(current execution.Execution, o execution.Operator, asserted bool, settle time.Duration, now time.Time) (execution.Change, execution.Decision, error)
	resolveExecution func(current execution.Execution, c message.Completed, o execution.Operator, now time.Time) (execution.Change, execution.Decision, error)

	// The remaining fields describe product behaviour that the model imitates instead of calling the product's code.
	writesCallStarted    bool    // callStarted is written and confirmed before a non-idempotent call
	ownerPerAcquire      bool    // every Acquire uses a new owner
	uniqueRetryIDs       bool    // every scheduled retry has a new id
	deadLetterReadsClaim bool    // the reconciler reads a dead letter's claim before it fails the execution
	obeysCancel          bool    // the holder makes no call once it has read a cancel request
	expiresAnyTask       bool    // a message's expiry also stops a task that has or may have an effect
	notFound             op      // the write that follows a lookup which finds nothing
	pollTimeout          outcome // the failure when polling reaches the deadline
	exchangesMark        bool    // an outbox entry replaces the unsent mark if the task may not have been sent
	assertionWaits       bool    // every replay with an assertion waits until no call can be in flight
	lookupWaits          bool    // so does a replay that depends on a lookup
	barsEarlierAttempts  bool    // a transaction's proof also stops an earlier attempt that has not begun its own
	doubtsConflict       bool    // the first 409 of a call with a key is an unknown outcome
}

var product = rules{
	acquire: claim.Acquire, examine: claim.Examine, cancelClaim: claim.Cancel, discard: claim.Discard, resolve: claim.Resolve,
	queueRun: claim.QueueRun, unqueueRun: claim.UnqueueRun,
	acquiredBy: claim.AcquiredBy, readBack: claim.ReadBack,
	next: execution.Next, cancel: execution.Cancel, replay: execution.Replay, resolveExecution: execution.Resolve,
	writesCallStarted: true, ownerPerAcquire: true, uniqueRetryIDs: true, deadLetterReadsClaim: true, assertionWaits: true, lookupWaits: true,
	obeysCancel: true, barsEarlierAttempts: true, exchangesMark: true, notFound: opFail, pollTimeout: exhaustedOutcome,
	effect: (*claim.Claim).EffectIfNotApplied, eligible: (*claim.Claim).Replay,
	doubtsConflict: true, confirmsConflict: (*claim.Claim).DoubtsOnlyConflict, waits: handler.Step.Waits,
}

// These are the keys and values of the caches for the product's decisions. Millions of states lead to only thousands
// of different inputs.
type (
	acquireInput struct {
		current         id
		stale, tooOld   bool
		run             uint8
		asserted        bool
		worker          uint8
		overdue, newKey bool

		repaired, resubmitted, ifNotFound bool
	}
	acquireResult struct {
		next  id
		kind  claim.Kind
		inert bool // the message is rejected or too old, and its dead letter leaves the execution unchanged
		write bool
	}
	examineInput struct {
		current       id
		stale, tooOld bool
		run           uint8
		dead          bool
	}
	examineResult struct {
		next  id
		found claim.Finding
		write bool
	}
	writeInput struct {
		of     id
		op     op
		step   uint8
		fail   outcome
		worker uint8
	}
)

type decisions struct {
	transitions   map[transitionInput]execution.Change // changes of the execution
	acquisitions  map[acquireInput]acquireResult
	examinations  map[examineInput]examineResult
	cancellations map[examineInput]examineResult
	writes        map[writeInput]id
	futile        map[id]bool
}

func age(stale bool) time.Duration {
	if stale {
		return lease + time.Hour
	}
	return 0
}

func notAfter(tooOld bool) time.Time {
	if tooOld {
		return past
	}
	return later
}

// acquire returns the decision of claim.Acquire for a worker's handler, a message and a record.
func (m *model) acquire(a acquireInput) acquireResult {
	if known, ok := m.acquisitions[a]; ok {
		return known
	}
	req := claim.Request{
		Identity:  claim.Identity{ID: taskID, Fingerprint: fingerprint},
		Replay:    claim.Replay{Run: int(a.run), NewKey: a.newKey, Asserted: a.asserted, IfNotFound: a.ifNotFound},
		Handler:   claim.Handler{Plan: journal.PlanOf(m.declared[a.worker]), KeyWindow: journal.KeyWindow{Length: window}},
		Deadlines: claim.Deadlines{Deadline: notAfter(a.overdue), NotAfter: notAfter(a.tooOld)},
		Source:    claim.TaskQueue, NotAfter: notAfter(a.tooOld), Now: func() time.Time { return now },
	}
	if req.Resubmitted = a.resubmitted; a.repaired {
		req.Fingerprint, req.Repair = repairedFingerprint, &claim.Repair{Run: 2}
	}
	current := m.records.list[a.current].claim()
	if m.respells && current != nil {
		req.Fingerprint, current.Fingerprint = fingerprint, fingerprint
	}
	next, decided, write := m.rules.acquire(current, age(a.stale), req, names[1+a.worker], policy)
	result := acquireResult{kind: decided.Kind, write: write, inert: decided.Reason == message.TooOld || decided.Kind == claim.Failed && decided.Claim.Failure.Reason == message.TooOld}
	if write {
		next.Nonce = names[1+a.worker]
		result.next = m.records.id(abstract(next))
	}
	m.acquisitions[a] = result
	return result
}

func (m *model) executionFacts(a examineInput) claim.Execution {
	l := claim.Execution{ID: taskID, Fingerprint: fingerprint, Run: int(a.run), NotAfter: notAfter(a.tooOld), Now: now}
	if a.dead {
		l.DeadLetter = "MaxDeliveryCountExceeded"
	}
	return l
}

func (m *model) examine(a examineInput) examineResult {
	if known, ok := m.examinations[a]; ok {
		return known
	}
	next, found, write := m.rules.examine(m.records.list[a.current].claim(), age(a.stale), m.executionFacts(a), names[orchestratorName], policy)
	result := examineResult{found: found, write: write}
	if write {
		next.Nonce = names[orchestratorName]
		result.next = m.records.id(abstract(next))
	}
	m.examinations[a] = result
	return result
}

func (m *model) decideCancel(a examineInput) examineResult {
	if known, ok := m.cancellations[a]; ok {
		return known
	}
	next, write := m.rules.cancelClaim(m.records.list[a.current].claim(), age(a.stale), m.executionFacts(a), names[orchestratorName], policy)
	result := examineResult{write: write}
	if write {
		if next.Owner == names[orchestratorName] {
			next.Nonce = names[orchestratorName]
		}
		result.next = m.records.id(abstract(next))
	}
	m.cancellations[a] = result
	return result
}

// afterWrite returns the model's version of a claim after the claim's holder has made the write a.
func (m *model) afterWrite(a writeInput) id {
	if known, ok := m.writes[a]; ok {
		return known
	}
	c := *m.records.list[a.of].claim()
	switch a.op {
	case opStart:
		c.StartCall()
	case opWithdraw:
		c.WithdrawCall()
	case opClearDoubt:
		c.ClearDoubt(now)
	case opRuleOut:
		c.RuleOutEarlierCalls()
	case opFinishStep:
		c.Finish(stepNames[a.step], message.StepResult{})
	case opComplete:
		c.Complete(claim.Result{})
	case opFail:
		c.Fail(failures[a.fail])
	case opRelease:
		c.Release(journal.Pause{Until: later, NothingApplied: true})
	case opExpire:
		c.Release(journal.Pause{NothingApplied: true})
	case opCounted:
		c.Release(journal.Pause{Until: later, Counted: true})
	case opUncounted:
		c.Release(journal.Pause{Until: later})
	case opConflict:
		c.Release(journal.Pause{Until: later, Conflict: true})
	case opAccept:
		c.Release(journal.Pause{Until: later, Accepted: &journal.Operation{}})
	case opLookup:
		c.Release(journal.Pause{Until: later, Lookup: true})
	}
	c.Nonce = names[1+a.worker]
	next := m.records.id(abstract(c))
	m.writes[a] = next
	return next
}

// failures lists the failures that a worker can write. The type outcome is an index into this list.
var failures = []journal.Failure{
	{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown},
	{Reason: message.KeyWindowPassed, Outcome: journal.EffectUnknown},
	{Reason: message.AttemptsExhausted, Outcome: journal.EffectUnknown},
	{Reason: message.DownstreamRejected, Outcome: journal.EffectUnknown},
	{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial},
	{Reason: message.DownstreamRejected, Outcome: journal.EffectNone},
}

const (
	unknownOutcome outcome = iota
	windowOutcome
	exhaustedOutcome
	// rejectedOutcome is the index of the first of the three DownstreamRejected failures above. Their effects are
	// "unknown", "partial" and "none", in that order.
	rejectedOutcome
)

// stepNames has the names of a handler's two steps, and the name that a changed handler gives to the first step.
var stepNames = [...]string{"a", "b", "renamed"}

// effectOf maps an index in stepNames to one of the downstream's two effects. "a" and "renamed" have the same
// effect.
func effectOf(step uint8) uint8 { return step % 2 }

// with returns a handler's steps after applying a change to the first one.
func with(list []handler.Step, change func(*handler.Step)) []handler.Step {
	change(&list[0])
	return list
}

func renamed(s *handler.Step)  { s.Name = "renamed" }
func rekeyed(s *handler.Step)  { s.Digest = "another header" }
func polled(s *handler.Step)   { s.Poll = imitated }
func lookedUp(s *handler.Step) { s.Lookup = imitated }
func long(s *handler.Step)     { s.Timeout = 3 * lease }
func repeated(s *handler.Step) { s.AtLeastOnce = true }

func imitated(context.Context, handler.Call) handler.Outcome {
	panic("the model emits the outcomes of a request, and makes none")
}

// single declares a handler that makes one call.
func single(idempotent bool) []handler.Step { return []handler.Step{{Idempotent: idempotent}} }

func steps(idempotent ...bool) (list []handler.Step) {
	for i, k := range idempotent {
		list = append(list, handler.Step{Name: stepNames[i], Idempotent: k})
	}
	return list
}

// transitionInput is the input of a decision about the execution.
type transitionInput struct {
	exec                        status
	run, digest                 uint8
	asserted, uncertain, tooOld bool
	what                        trigger
	ofRun, withDigest           uint8
	ofUncertain, withAssertion  bool
}

type trigger uint8

const (
	byCompleted trigger = iota
	byFailed
	byReplay
	byCancel
)

// transition returns the change that an event or an operator makes to the execution. The change is zero if the
// status stays the same. contradiction reports a completion with a different result than the stored one.
func (m *model) transition(s *state, in transitionInput) (change execution.Change, contradiction bool) {
	in.exec, in.run, in.digest, in.asserted, in.uncertain, in.tooOld = s.exec, s.run, s.digest, s.asserted, s.uncertain, s.tooOld
	if known, ok := m.transitions[in]; ok {
		return known, known.Note.What == contradicted
	}
	var decision execution.Decision
	var err error
	switch in.what {
	case byCompleted:
		c := message.Completed{ExecutionID: taskID, Run: int(s.run), Fence: int64(in.withDigest), ResultDigest: digestOf(in.withDigest)}
		change, decision = m.rules.next(s.execution(), message.Event{Completed: &c}, now)
	case byFailed:
		f := message.Failed{ExecutionID: taskID, Run: int(in.ofRun), Fence: 1, Reason: message.DownstreamRejected}
		if in.ofUncertain {
			f.Reason = message.OutcomeUnknown
		}
		change, decision = m.rules.next(s.execution(), message.Event{Failed: &f}, now)
	case byReplay:
		change, decision, err = m.rules.replay(s.execution(), execution.Operator{}, in.withAssertion, 0, now)
	case byCancel:
		change, decision, err = m.rules.cancel(s.execution(), execution.Operator{}, now)
	}
	if decision != execution.Transition || err != nil {
		change = execution.Change{}
	}
	if decision == execution.Contradiction {
		change.Note.What = contradicted
	}
	m.transitions[in] = change
	return change, decision == execution.Contradiction
}

const contradicted = "contradiction"

// execution converts the model's compact state to an execution.Execution, for the real decision functions.
func (s *state) execution() execution.Execution {
	e := execution.Execution{Status: statuses[s.exec], Run: int(s.run), NotAfter: notAfter(s.tooOld), Asserted: s.asserted}
	if s.exec == completed {
		e.Result = &execution.Result{Digest: digestOf(s.digest)}
	}
	if s.exec == failed {
		e.Failure = &execution.Failure{Reason: message.DownstreamRejected}
		if s.uncertain {
			e.Failure.Reason = message.OutcomeUnknown
		}
	}
	return e
}

// applyChange applies a transition to the execution.
func (s *state) applyChange(c execution.Change, digest uint8) {
	if c.Status == "" {
		return
	}
	if c.From != statuses[s.exec] {
		panic("a change from a status other than the current one")
	}
	for i, to := range statuses {
		if c.Status == to {
			s.exec = status(i)
		}
	}
	if c.Result != nil {
		s.digest = digest
	}
	s.uncertain = c.Failure != nil && (c.Failure.Reason == message.OutcomeUnknown || c.Failure.Reason == message.KeyWindowPassed)
	if c.Reopened != nil {
		s.run, s.asserted, s.outbox = uint8(c.Reopened.Run), c.Reopened.Asserted, uint8(c.Reopened.Run)
	}
}
