package model

import (
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// rules are the decisions under exploration: the product's own, or with one of
// them broken.
type rules struct {
	take     func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool)
	examine  func(stands *claim.Claim, age time.Duration, l claim.Execution, owner string, t claim.Policy) (claim.Claim, claim.Finding, bool)
	withdraw func(stands *claim.Claim, age time.Duration, l claim.Execution, owner string, t claim.Policy) (claim.Claim, bool)
	resolve  func(stands claim.Claim, r claim.ResolveRequest, owner string, t claim.Policy) (claim.Claim, bool, error)
	effect   func(*claim.Claim) string
	eligible func(*claim.Claim, time.Time) claim.Eligibility
	takenBy  func(stands claim.Claim, owner string) bool
	readBack func(stands *claim.Claim, owner string, fence int64, mine func(string) bool) claim.Proof
	next     func(stands execution.Execution, ev message.Event, now time.Time) (execution.Change, execution.Decision)
	cancel   func(stands execution.Execution, o execution.Operator, now time.Time) (execution.Change, execution.Decision, error)
	replay   func(stands execution.Execution, o execution.Operator, asserted bool, settle time.Duration, now time.Time) (execution.Change, execution.Decision, error)
	settle   func(stands execution.Execution, c message.Completed, o execution.Operator, now time.Time) (execution.Change, execution.Decision, error)

	// What the worker and the adapters do around them.
	announce     bool    // callStarted is written and proved before a keyless call
	ownerPerTake bool    // every Take has an owner of its own
	randomCopies bool    // copies have ids of their own
	deadReads    bool    // a dead letter is a hint to read the claim
	obeysCancel  bool    // the holder makes no call once it has read a cancel request
	notFound     op      // what follows a lookup that finds nothing
	pollTimeout  outcome // the failure when polling reaches the deadline
	vouchWaits   bool    // whoever vouches waits until no call can be under way any more, whatever the reason
}

var product = rules{
	take: claim.Acquire, examine: claim.Examine, withdraw: claim.Cancel, resolve: claim.Resolve,
	takenBy: claim.AcquiredBy, readBack: claim.ReadBack,
	next: execution.Next, cancel: execution.Cancel, replay: execution.Replay, settle: execution.Resolve,
	announce: true, ownerPerTake: true, randomCopies: true, deadReads: true, vouchWaits: true,
	obeysCancel: true, notFound: opFail, pollTimeout: exhaustedOutcome,
	effect: (*claim.Claim).EffectIfNotApplied, eligible: (*claim.Claim).Replay,
}

// A decision is asked for once for each distinct question: there are thousands of
// questions and millions of states.
type (
	takeAsk struct {
		stands          id
		stale, tooOld   bool
		run             uint8
		asserted        bool
		worker          uint8
		overdue, newKey bool
	}
	takeAnswer struct {
		next  id
		kind  claim.Kind
		inert bool // refused, or over for its age: a dead letter that says nothing
		write bool
	}
	lookAsk struct {
		stands        id
		stale, tooOld bool
		run           uint8
		dead          bool
	}
	lookAnswer struct {
		next  id
		found claim.Finding
		write bool
	}
	changeAsk struct {
		of     id
		op     op
		step   uint8
		fail   outcome
		worker uint8
	}
)

type decisions struct {
	changesOf map[changeOf]execution.Change // of the execution
	takes     map[takeAsk]takeAnswer
	looks     map[lookAsk]lookAnswer
	withdraws map[lookAsk]lookAnswer
	changes   map[changeAsk]id
	futile    map[id]bool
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

// take asks what the worker's declaration and a message come to over a record.
func (m *model) take(a takeAsk) takeAnswer {
	if known, ok := m.takes[a]; ok {
		return known
	}
	d := m.declared[a.worker]
	ask := claim.Request{
		ID: taskID, Fingerprint: fingerprint, Run: int(a.run),
		Plan: planOf(d), Deadline: notAfter(a.overdue), NewKey: a.newKey,
		Key: journal.KeyWindow{Length: window}, NotAfter: notAfter(a.tooOld), Asserted: a.asserted, Now: func() time.Time { return now },
	}
	next, v, write := m.rules.take(m.records.list[a.stands].claim(), age(a.stale), ask, names[1+a.worker], terms)
	answer := takeAnswer{kind: v.Kind, write: write, inert: v.Reason == message.TooOld || v.Kind == claim.Failed && v.Claim.Failure.Reason == message.TooOld}
	if write {
		next.Nonce = names[1+a.worker]
		answer.next = m.records.id(abstract(next))
	}
	m.takes[a] = answer
	return answer
}

func (m *model) look(a lookAsk) claim.Execution {
	l := claim.Execution{ID: taskID, Fingerprint: fingerprint, Run: int(a.run), NotAfter: notAfter(a.tooOld), Now: now}
	if a.dead {
		l.DeadLetter = "MaxDeliveryCountExceeded"
	}
	return l
}

func (m *model) examine(a lookAsk) lookAnswer {
	if known, ok := m.looks[a]; ok {
		return known
	}
	next, found, write := m.rules.examine(m.records.list[a.stands].claim(), age(a.stale), m.look(a), names[overruled], terms)
	answer := lookAnswer{found: found, write: write}
	if write {
		next.Nonce = names[overruled]
		answer.next = m.records.id(abstract(next))
	}
	m.looks[a] = answer
	return answer
}

func (m *model) withdraw(a lookAsk) lookAnswer {
	if known, ok := m.withdraws[a]; ok {
		return known
	}
	next, write := m.rules.withdraw(m.records.list[a.stands].claim(), age(a.stale), m.look(a), names[overruled], terms)
	answer := lookAnswer{write: write}
	if write {
		if next.Owner == names[overruled] {
			next.Nonce = names[overruled]
		}
		answer.next = m.records.id(abstract(next))
	}
	m.withdraws[a] = answer
	return answer
}

// changed is the record after one write of its owner.
func (m *model) changed(a changeAsk) id {
	if known, ok := m.changes[a]; ok {
		return known
	}
	c := *m.records.list[a.of].claim()
	switch a.op {
	case opStart:
		c.StartCall()
	case opWithdraw:
		c.WithdrawCall()
	case opKeep:
		c.Finish(stepNames[a.step], message.StepResult{})
	case opComplete:
		c.Complete(claim.Result{})
	case opFail:
		c.Fail(failures[a.fail])
	case opRelease:
		c.Release(journal.Pause{Until: later, NothingApplied: true})
	case opCounted:
		c.Release(journal.Pause{Until: later, Counted: true})
	case opDoubtful:
		c.Release(journal.Pause{Until: later})
	case opAccept:
		c.Release(journal.Pause{Until: later, Accepted: &journal.Operation{}})
	case opLookup:
		c.Release(journal.Pause{Until: later, Lookup: true})
	}
	c.Nonce = names[1+a.worker]
	next := m.records.id(abstract(c))
	m.changes[a] = next
	return next
}

// failures are the ends that a worker writes; an outcome is a place in it.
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
	rejectedOutcome // and two more, by what is known of the effect
)

// stepNames are two steps, and the first one under another name.
var stepNames = [...]string{"a", "b", "renamed"}

// effectOf is which of the downstream's two effects a step has.
func effectOf(step uint8) uint8 { return step % 2 }

// with changes the first step of a declaration.
func with(d message.Declaration, change func(*message.Step)) message.Declaration {
	change(&d.Steps[0])
	return d
}

func renamed(s *message.Step)  { s.Name = "renamed" }
func rekeyed(s *message.Step)  { s.Plan = "another header" }
func polled(s *message.Step)   { s.Polls = true }
func lookedUp(s *message.Step) { s.Lookup = true }
func long(s *message.Step)     { s.Timeout = 3 * lease }

// single and steps are the declarations of the handler, as its authors may change them.
func single(keyed bool) message.Declaration {
	return message.Declaration{Keyed: keyed, KeyWindow: window}
}

func steps(keyed ...bool) message.Declaration {
	var list []message.Step
	for i, k := range keyed {
		list = append(list, message.Step{Name: stepNames[i], Keyed: k, KeyWindow: window})
	}
	d, err := message.Stepwise("task", list...)
	if err != nil {
		panic(err)
	}
	return d
}

// changeOf is a question about the execution.
type changeOf struct {
	exec                        status
	run, digest                 uint8
	asserted, uncertain, tooOld bool
	what                        asked
	ofRun, withDigest           uint8
	ofUncertain, vouched        bool
}

type asked uint8

const (
	byCompleted asked = iota
	byFailed
	byReplay
	byCancel
)

// transition asks what an event or an operator does to the execution. Its zero is
// nothing: a no-op, a note, or a refusal. A contradiction is a second result.
func (m *model) transition(s *state, q changeOf) (change execution.Change, contradiction bool) {
	q.exec, q.run, q.digest, q.asserted, q.uncertain, q.tooOld = s.exec, s.run, s.digest, s.asserted, s.uncertain, s.tooOld
	if known, ok := m.changesOf[q]; ok {
		return known, known.Note.What == contradicted
	}
	var decision execution.Decision
	var err error
	switch q.what {
	case byCompleted:
		c := message.Completed{ExecutionID: taskID, Run: int(s.run), Fence: int64(q.withDigest), ResultDigest: digestOf(q.withDigest)}
		change, decision = m.rules.next(s.execution(), message.Event{Completed: &c}, now)
	case byFailed:
		f := message.Failed{ExecutionID: taskID, Run: int(q.ofRun), Fence: 1, Reason: message.DownstreamRejected}
		if q.ofUncertain {
			f.Reason = message.OutcomeUnknown
		}
		change, decision = m.rules.next(s.execution(), message.Event{Failed: &f}, now)
	case byReplay:
		change, decision, err = m.rules.replay(s.execution(), execution.Operator{}, q.vouched, 0, now)
	case byCancel:
		change, decision, err = m.rules.cancel(s.execution(), execution.Operator{}, now)
	}
	if decision != execution.Transition || err != nil {
		change = execution.Change{}
	}
	if decision == execution.Contradiction {
		change.Note.What = contradicted
	}
	m.changesOf[q] = change
	return change, decision == execution.Contradiction
}

const contradicted = "contradiction"

// execution is what the orchestrator's rules see.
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

// change carries out a transition of the execution.
func (s *state) change(c execution.Change, digest uint8) {
	if c.Status == "" {
		return
	}
	if c.From != statuses[s.exec] {
		panic("a change from a state that does not stand")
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

// planOf is the plan of a declared handler.
func planOf(d message.Declaration) journal.Plan {
	plan := journal.Plan{Idempotent: d.Keyed, NonIdempotent: d.KeylessStep()}
	for _, s := range d.Calls() {
		plan.Steps = append(plan.Steps, journal.PlannedStep{Name: s.Name, Digest: s.Plan, Lookup: s.Lookup})
	}
	return plan
}
