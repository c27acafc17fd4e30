package model

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// Limits that all explorations share; doc.go explains them.
const (
	maxMessages = 3
	maxRuns     = 2
	maxStarts   = 3 // a task fails after this many attempts have lost their lease
	maxTries    = 2 // how many calls with an unknown outcome a task may make
	maxCount    = 2 // the queue's MaxDeliveryCount
)

// model is one search of the state space: the protocol's rules, each worker's handler, and the limits on
// faults and deliveries.
type model struct {
	rules    rules
	declared [2][]handler.Step

	maxFaults     uint8
	maxDeliveries uint8 // the most deliveries that one worker may get
	maxRedispatch uint8
	deliveryCost  uint8 // how much a delivery counts towards maxDeliveries; 0 in the liveness check
	faultless     bool
	respells      bool      // a repair only rewrites a number (2.0 as 2), so the fingerprint stays the same
	repairs       bool      // the second run may be a repair or a resubmit
	wanted        violation // the violation that a mutant must cause; see checks

	records *records
	decisions
	emitted func(t state, a action)
}

// action is one step of a trace.
type action struct {
	what string
	who  int // the index of the worker that takes the step, or noWorker
}

const noWorker = -1

func (a action) String() string {
	switch {
	case a.who == noWorker:
		return a.what
	case a.who == 2:
		return a.what + " the orchestrator"
	case strings.HasSuffix(a.what, ":"):
		return fmt.Sprintf("w%d %s", a.who+1, strings.TrimSuffix(a.what, ":"))
	case a.what == "crashes" || strings.HasPrefix(a.what, "is slow"):
		return fmt.Sprintf("w%d %s", a.who+1, a.what)
	}
	return fmt.Sprintf("%s w%d", a.what, a.who+1)
}

// violation identifies the invariant that a step broke.
type violation uint8

const (
	noViolation violation = iota
	secondEffect
	secondResult
	changedResult
	fenceNotLarger
	failedOverCompleted
	taskLost
	neverFinishes
	calledAfterCancel
	effectDenied
	futileReplay
	stepSkipped
	expiredHalfDone
	repairedAfterEffect
	otherPayloadCalled

	// Only the model of workflows (workflow_test.go) reports these violations.
	callNotRecorded
	resultLost
	unknownCompensated
	stepAfterCompensation
	signalLost
	signalRepeated
	wakeUpLost
	claimExpiresEarly
	signalNotStored
	earlierRunActs
	deadLetterMissing
	secondDeadLetter
	functionDiffers
	resolveRefused

	// Only the model of leases (lease_test.go) reports these violations.
	takenOverEarly
	leaseExtended

	// Only the model of an existing queue (queue_test.go) reports these violations.
	discardDecides
	outrankedPayloadCalled
	signalRefused
	signalMisdirected
	erasedDataStored
	secretChanged
	queuedWithoutSend
	startWithoutClaim
	startRefused

	// Only the model of large results (value_test.go) reports this violation.
	valueExpiresEarly
)

var violations = [...]string{
	"", "a second effect", "a second result", "a completed claim changed", "an acquisition without a larger fence",
	"an execution is FAILED while its claim is COMPLETED", "the task is in no message and no outbox", "the task can no longer finish",
	"a call is authorised after a cancel", "an effect exists that the claim rules out", "a safe replay does not run",
	"a task is COMPLETED without one of its steps", "an expiry stops a task that has an effect",
	"a payload is replaced although it has or may get an effect", "a call has another payload than the claim",
	"a call precedes the write that names it", "a recorded result is lost", "a compensation runs although an effect is not recorded",
	"a step is applied after a compensation", "a signal is lost", "a signal is consumed twice", "a stored signal has no wake-up",
	"the claim expires before its timer", "a signal is acknowledged before the claim has it",
	"a message of an earlier run is not dropped", "a failed run gets no dead letter", "a timer and a wake-up are both dead-lettered",
	"the newest function differs from the journal", "a list's resolve is refused or needs another run",
	"a claim is taken over during its lease", "a lease outlasts its holder's last write",
	"a discard changes what happens to a task", "a call has another payload than the recorded repair",
	"a task that can still run rejects a signal", "a signal reaches another payload than it was sent for", "an erased claim has data",
	"a claim's secret is missing or replaced",
	"a queued claim has no message", "a start succeeds without a claim for its payload", "a start fails without a cause",
	"a claim outlasts a value that it refers to",
}

func newModel(r rules, first, second []handler.Step) *model {
	return &model{
		rules: r, declared: [2][]handler.Step{first, second}, deliveryCost: 1,
		records: newRecords(),
		decisions: decisions{
			transitions: map[transitionInput]execution.Change{}, futile: map[id]bool{},
			acquisitions: map[acquireInput]acquireResult{}, examinations: map[examineInput]examineResult{}, cancellations: map[examineInput]examineResult{}, writes: map[writeInput]id{},
		},
	}
}

// idempotent reports whether every step of the first worker's handler may be repeated.
func (m *model) idempotent() bool { return (&handler.Handler{Steps: m.declared[0]}).Idempotent() }

// within limits the faults and the deliveries that the model explores, and allows one resend of the task.
func (m *model) within(faults, deliveries int) *model {
	m.maxFaults, m.maxDeliveries, m.maxRedispatch = uint8(faults), uint8(deliveries), 1
	return m
}

func (m *model) emit(t state, what string, who int) {
	t.sweep()
	t.sort()
	if t.violation == noViolation {
		t.violation = m.check(&t)
	}
	m.emitted(t, action{what, who})
}

// fault emits a transition of the model that needs a fault, an operator action or a long wait. One explored path has
// at most maxFaults such transitions.
func (m *model) fault(s state, what string, who int, change func(t *state)) {
	if m.faultless || s.faults >= m.maxFaults {
		return
	}
	s.faults++
	change(&s)
	m.emit(s, what, who)
}

// check returns the first safety invariant that s violates.
func (m *model) check(s *state) violation {
	r := m.records.list[s.cur]
	if m.checks(failedOverCompleted) && s.exec == failed && r.status == claim.StatusCompleted && !s.resolved {
		return failedOverCompleted
	}
	if m.checks(effectDenied) && (r.effect == journal.EffectNone && s.effects != [2]uint8{} || r.effect == journal.EffectPartial && !m.allEffectsRecorded(s)) {
		return effectDenied
	}
	if m.checks(stepSkipped) && r.status == claim.StatusCompleted && slices.Contains(s.effects[:len(plans[r.plan])], 0) {
		return stepSkipped
	}
	if m.checks(futileReplay) && r.status == claim.StatusFailed && !r.cancel && m.replayIsFutile(s.cur) {
		return futileReplay
	}
	ended := r.status == claim.StatusCompleted || r.status == claim.StatusFailed && r.run >= s.run
	if s.exec != running || ended || s.cancelReturned || s.purged || s.tooOld || s.outbox == s.run || s.marked() {
		return noViolation
	}
	for _, message := range s.msg {
		if message.place != gone && message.run >= s.run {
			return noViolation
		}
	}
	return taskLost
}

// checks reports whether the violation f ends the exploration. For a mutant, only the expected violation does, so
// that a milder one cannot end the search first.
func (m *model) checks(f violation) bool { return m.wanted == noViolation || m.wanted == f }

// replayIsFutile reports whether the given claim is considered safe to replay, although a replay would achieve nothing.
// That is so if a worker whose handler matches the claim would still neither call nor poll.
func (m *model) replayIsFutile(of id) bool {
	futile, known := m.futile[of]
	if known {
		return futile
	}
	r := m.records.list[of]
	for w, d := range m.declared {
		plan := journal.PlanOf(d)
		if m.rules.eligible(r.claim(), now) != claim.ReplaySafe || r.plan != 0 && (r.plan != planIndex(plan.Steps) || r.idempotent != plan.Idempotent || r.nonIdempotentStep != plan.NonIdempotent) {
			continue
		}
		a := m.acquire(acquireInput{current: of, run: r.run + 1, worker: uint8(w), repaired: r.repaired})
		next := m.records.list[a.next]
		futile = futile || a.kind != claim.Acquired || next.callStarted || next.keyExpired && !next.accepted
	}
	m.futile[of] = futile
	return futile
}

// successors emits every possible next state.
func (m *model) successors(s state) {
	m.worker(s, 0)
	m.worker(s, 1)
	m.land(s)
	m.elapse(s)
	m.orchestrator(s)
	m.operator(s)
	m.repairOrResubmit(s)
}

var seed = maphash.MakeSeed()

// table is a hash set of states. It uses open addressing, and its slots hold indexes into the list of states.
type table[S comparable] struct {
	states []S
	parent []uint32
	slots  []uint32 // an index into states, plus 1; 0 is an empty slot
}

func (t *table[S]) add(s S, parent uint32) bool {
	if 2*len(t.states) >= len(t.slots) {
		t.grow()
	}
	i := maphash.Comparable(seed, s) & uint64(len(t.slots)-1)
	for ; t.slots[i] != 0; i = (i + 1) & uint64(len(t.slots)-1) {
		if t.states[t.slots[i]-1] == s {
			return false
		}
	}
	t.states, t.parent = append(t.states, s), append(t.parent, parent)
	t.slots[i] = uint32(len(t.states))
	return true
}

func (t *table[S]) grow() {
	t.slots = make([]uint32, max(1<<16, 4*len(t.slots)))
	for n, s := range t.states {
		i := maphash.Comparable(seed, s) & uint64(len(t.slots)-1)
		for t.slots[i] != 0 {
			i = (i + 1) & uint64(len(t.slots)-1)
		}
		t.slots[i] = uint32(n + 1)
	}
}

// report is the result of an exploration.
type report struct {
	states, transitions, finishes int
	depth                         int
	elapsed                       time.Duration
	violation                     violation
	trace                         string
	truncated                     bool // the state limit was reached
}

func (f report) String() string {
	result := "no violation"
	if f.violation != noViolation {
		result = violations[f.violation]
	}
	if f.truncated {
		result += ", truncated"
	}
	return fmt.Sprintf("%d states, %d transitions, depth %d, %d runs to the end, %v: %s", f.states, f.transitions, f.depth, f.finishes, f.elapsed.Round(time.Millisecond), result)
}

// explore searches breadth first. It stops when a state violates an invariant, or the number of states reaches the
// limit.
func (m *model) explore(limit int) report {
	start := time.Now()
	var f report
	var known table[state]
	initial := state{run: 1, unsentRun: 1}
	known.add(initial, 0)
	finishes := map[state]struct{}{}
	var parent uint32
	m.emitted = func(t state, _ action) {
		f.transitions++
		if f.violation != noViolation {
			return
		}
		if known.add(t, parent) && t.violation != noViolation {
			f.violation = t.violation
		}
	}
	level := 1
	for n := 0; n < len(known.states) && f.violation == noViolation; n++ {
		if n == level {
			f.depth, level = f.depth+1, len(known.states)
		}
		if len(known.states) >= limit {
			f.truncated = true
			break
		}
		parent = uint32(n)
		s := known.states[n]
		m.successors(s)
		if f.violation == noViolation && s.slot[0].phase == idle && s.slot[1].phase == idle {
			if path, violated := m.checkLiveness(s, finishes); path != nil {
				f.violation = violated
				f.trace = m.trace(&known, n) + strings.Join(path, "")
			}
		}
	}
	f.states, f.finishes, f.elapsed = len(known.states), len(finishes), time.Since(start)
	if f.violation != noViolation && f.trace == "" {
		f.trace = m.trace(&known, len(known.states)-1)
	}
	return f
}

// trace describes the steps that lead to state n.
func (m *model) trace(known *table[state], n int) string {
	var path []int
	for ; n != 0; n = int(known.parent[n]) {
		path = append(path, n)
	}
	slices.Reverse(path)
	var b strings.Builder
	from, emitted := known.states[0], m.emitted
	defer func() { m.emitted = emitted }()
	fmt.Fprintf(&b, "     %s\n", m.describe(from))
	for i, n := range path {
		to, printed := known.states[n], false
		m.emitted = func(t state, a action) {
			if t == to && !printed {
				printed = true
				fmt.Fprintf(&b, "%3d. %v\n     %s\n", i+1, a, m.describe(t))
			}
		}
		m.successors(from)
		from = to
	}
	return b.String()
}

// checkLiveness checks that the task can finish without further faults, from a state in which both workers are
// idle. Each worker's handler version must be able to finish it alone. On failure, it returns the steps taken.
func (m *model) checkLiveness(s state, finishes map[state]struct{}) (path []string, violated violation) {
	for w := range s.slot {
		if path, violated := m.checkLivenessOf(s, w, finishes); path != nil {
			return path, violated
		}
	}
	return nil, noViolation
}

// maxLivenessSteps is the most model steps in one check that a task can still finish. Finishing needs only a few
// deliveries.
const maxLivenessSteps = 200

func (m *model) checkLivenessOf(s state, w int, finishes map[state]struct{}) (path []string, violated violation) {
	saved, emitted := *m, m.emitted
	defer func() {
		m.maxDeliveries, m.maxRedispatch, m.deliveryCost, m.faultless = saved.maxDeliveries, saved.maxRedispatch, saved.deliveryCost, false
		m.emitted = emitted
	}()
	m.maxDeliveries, m.maxRedispatch, m.deliveryCost, m.faultless = 1, 1, 0, true
	s.faults, s.redispatch, s.slot[0].deliveries, s.slot[1].deliveries = 0, 0, 0, 0
	s.prev = 0 // forget the claim's previous version, so that no replica returns it
	// Use up the other worker's deliveries, so that only worker w continues. This also makes s differ between the two
	// workers' checks, so they do not share entries in the cache "finishes".
	s.slot[1-w].deliveries = 1
	type step struct {
		action action
		to     state
	}
	var taken []step
	var visited []state
	for range maxLivenessSteps {
		if s.slot[w].phase == idle {
			if _, ok := finishes[s]; ok || m.finished(&s) {
				for _, v := range visited {
					finishes[v] = struct{}{}
				}
				return nil, noViolation
			}
			visited = append(visited, s)
		}
		next, a, ok := m.fair(s, w)
		if !ok {
			break
		}
		taken = append(taken, step{a, next})
		if s = next; s.violation != noViolation {
			break
		}
	}
	for _, d := range taken {
		path = append(path, fmt.Sprintf("  => %v\n     %s\n", d.action, m.describe(d.to)))
	}
	return path, cmp.Or(s.violation, neverFinishes)
}

// fair returns the model's next state, and the action that leads to it, if no fault occurs.
func (m *model) fair(s state, w int) (next state, taken action, ok bool) {
	m.emitted = func(t state, a action) {
		if !ok && t != s {
			next, taken, ok = t, a, true
		}
	}
	m.land(s)
	m.elapse(s)
	m.events(s)
	m.worker(s, w)
	if !ok {
		m.orchestrator(s)
	}
	next.prev = 0
	return next, taken, ok
}

// finished reports whether no work is left and the execution agrees with the claim.
func (m *model) finished(s *state) bool {
	r := m.records.list[s.cur]
	for _, message := range s.msg {
		if message.place != gone && message.place != dead {
			return false
		}
	}
	if s.exec == running || s.outbox != 0 || s.doneEvent != 0 || s.failEvent != [maxRuns + 1]failEvent{} || s.late != [3]id{} {
		return false
	}
	switch s.exec {
	case completed:
		return r.status == claim.StatusCompleted && r.fence == s.digest
	case failed:
		return r.status == claim.StatusFailed
	}
	return true
}
