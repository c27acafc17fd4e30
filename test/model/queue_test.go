package model

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// payload is one of the bodies that a task of an existing queue may have. 0 is none.
type payload uint8

const (
	original payload = iota + 1
	corrected
	correctedOtherwise
)

var payloads = []payload{original, corrected, correctedOtherwise}

func (p payload) String() string {
	return [...]string{"none", "original", "corrected", "corrected otherwise"}[p]
}

func (p payload) body() []byte { return fmt.Appendf(nil, "%q", p) }

// fingerprints has the fingerprint of each payload.
var fingerprints = func() (all [correctedOtherwise + 1]string) {
	for _, p := range payloads {
		all[p], _ = claim.Fingerprint("", p.body()) // the body is valid JSON
	}
	return all
}()

func (p payload) identity() claim.Identity {
	return claim.Identity{ID: taskID, TaskType: queueType, Fingerprint: fingerprints[p], Origin: queueOrigin}
}

// queueCase is one variant of the search.
type queueCase string

const (
	noClaim     queueCase = "from no claim"
	afterBypass queueCase = "after a bypassed repair"
	withStarts  queueCase = "with starts" // and with one run fewer
)

// queueState is one state of a task on an existing queue. It has no queue, because every message that could have been
// sent may arrive in every state; see queueModel.deliver.
type queueState struct {
	claim claimID
	// undiscarded is the claim as it would be if no operator had discarded anything. Every step but a discard is
	// applied to both claims.
	undiscarded claimID
	holder      payload // the payload of the live worker that holds the claim
	expired     bool    // the holder is dead, and its lease has expired

	// The other fields are what operators and senders were told, and what the downstream has seen.
	wanted    payload // the only payload that may run
	recorded  bool    // a repair was recorded, and its run has not started
	signalFor payload // the value of wanted when the signal was accepted
	signalIn  payload // the claim's payload at that time, which runs again if a repair is withdrawn
	owed      bool    // the signal was accepted, and wanted has not changed since
	applied   bool    // the step has had its effect
	stepDone  bool    // the claim has recorded that, so the downstream may forget its idempotency key
	cancelled bool    // a cancel has succeeded
	violation violation
}

// queueModel is one search of what operators can do to a task of an existing queue.
type queueModel struct {
	t        *testing.T
	rules    queueRules
	bypassed bool // the search has reached its starting states with a bypassed repair
	runs     int  // the most runs of the task
	// only is the violation that the search must find if a rule is deliberately broken. Others are then ignored.
	only violation

	claims    claims
	decisions map[queueInput]queueDecision
	emit      func(queueState, string)
	checked   map[int]bool // the claims that checkClaimOnce has seen
}

// queueChange decides on a claim, which may be nil. result is what the deciding process learns.
type queueChange func(c *claim.Claim, age time.Duration) (next claim.Claim, write bool, result string)

type queueInput struct {
	what    string
	claim   claimID
	expired bool
}

type queueDecision struct {
	next   claimID
	result string
}

// id returns the number of a claim, in its stored form and without the fields on which no decision here depends.
func (m *queueModel) id(c claim.Claim) claimID {
	if w := c.Waiting; w != nil && w.Fence == c.Fence {
		c.Waiting = &claim.Waiting{Reason: w.Reason, Fence: min(c.Fence, 1)}
	} else {
		c.Waiting = nil
	}
	c.Owner, c.Nonce, c.Fence, c.Starts, c.Attempts, c.HolderWrite = "", "", min(c.Fence, 1), 0, nil, claim.HolderWrite{}
	c.Pending.Unrecorded, c.Pending.Retries = min(c.Pending.Unrecorded, 2), 0
	text, err := json.Marshal(c, json.Deterministic(true))
	if _, known := m.claims.ids[string(text)]; err == nil && !known {
		stored := new(claim.Claim)
		err = json.Unmarshal(text, stored)
		m.claims.ids[string(text)], m.claims.list = claimID(len(m.claims.list)), append(m.claims.list, stored)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return m.claims.ids[string(text)]
}

// decide applies a change to a claim. It caches the decision under the name "what".
func (m *queueModel) decide(in queueInput, change queueChange) queueDecision {
	d, known := m.decisions[in]
	if known {
		return d
	}
	var c *claim.Claim
	if in.claim != 0 {
		c = new(*m.claims.get(in.claim))
	}
	next, write, result := change(c, age(in.expired))
	if d = (queueDecision{in.claim, result}); write {
		d.next = m.id(next)
	}
	m.decisions[in] = d
	return d
}

// step applies a change to the claim, lets "then" note its result, and emits the new state. The change must have the
// same result if nothing was discarded.
func (m *queueModel) step(s queueState, what string, change queueChange, then func(t *queueState, result string)) {
	d, other := m.decide(queueInput{what, s.claim, s.expired}, change), m.decide(queueInput{what, s.undiscarded, s.expired}, change)
	m.require(&s, d.result == other.result, discardDecides)
	next := s
	next.claim, next.undiscarded = d.next, other.next
	if c := m.claims.get(next.claim); c == nil || c.Status != claim.StatusInProgress || c.Released {
		next.expired = false
	}
	if then(&next, d.result); next != s || s.violation != noViolation {
		m.emit(next, what+": "+d.result)
	}
}

func (m *queueModel) require(s *queueState, holds bool, v violation) {
	if !holds && s.violation == noViolation && (m.only == noViolation || m.only == v) {
		s.violation = v
	}
}

// check tests the invariants that hold in a state, rather than for a step.
func (m *queueModel) check(s *queueState) {
	c, undiscarded := m.claims.get(s.claim), m.claims.get(s.undiscarded)
	if c == nil {
		return
	}
	m.require(s, progress(c) == progress(undiscarded), discardDecides)
	m.require(s, !s.applied || c.Effect() != journal.EffectNone, effectDenied)
	m.require(s, c.Erasure == nil || c.Workflow == nil && c.Signals == nil && c.NextRepair == nil && c.Origin.Key == "", erasedDataStored)
	if c.Fence == 0 && !c.AwaitsMessage() { // queued
		first := queueMessage{s.wanted, 1, plainMessage}
		m.require(s, m.decide(queueInput{first.String(), s.claim, false}, m.acquire(first)).result == acquired, neverFinishes)
	}
	// The payload that the operator has chosen last can always start the next run.
	if c.Status == claim.StatusFailed && !c.CancelRequested {
		next := queueMessage{s.wanted, c.Run + 1, map[bool]string{true: repairMessage, false: plainMessage}[s.recorded]}
		m.require(s, m.decide(queueInput{next.String(), s.claim, false}, m.acquire(next)).result == acquired, neverFinishes)
	}
}

// queueProgress is what a claim shows of its task.
type queueProgress struct {
	status             claim.Status
	run                int
	effect             string
	waits, needsWakeUp bool
}

func progress(c *claim.Claim) queueProgress {
	return queueProgress{c.Status, c.Run, c.Effect(), c.AwaitsSignal(), c.NeedsWakeUp()}
}

// exploreQueue searches breadth first from a task that has no claim. The variant afterBypass then searches from
// the states of queueModel.bypassRepair.
func exploreQueue(t *testing.T, r queueRules, variant queueCase, only violation) (f report) {
	start := time.Now()
	m := &queueModel{
		t: t, rules: r, runs: maxRuns, only: only,
		claims: claims{list: []*claim.Claim{nil}, ids: map[string]claimID{}}, decisions: map[queueInput]queueDecision{},
	}
	if *deep {
		m.runs++
	}
	if variant == withStarts {
		m.runs--
	}
	var known table[queueState]
	known.add(queueState{wanted: original}, 0)
	taken := []string{""} // for each known state, the step that led to it
	visit := func(n int) queueState {
		m.emit = func(next queueState, what string) {
			m.check(&next)
			if f.transitions++; f.violation == noViolation && known.add(next, uint32(n)) {
				f.violation, taken = next.violation, append(taken, what)
			}
		}
		return known.states[n]
	}
	search := func(first int) {
		for n, level := first, len(known.states); n < len(known.states) && f.violation == noViolation; n++ {
			if n == level {
				f.depth, level = f.depth+1, len(known.states)
			}
			s := visit(n)
			m.deliver(s)
			m.work(s)
			m.operate(s)
			m.checkClaimOnce(s)
			if variant == withStarts {
				m.start(s)
			}
		}
	}
	search(0)
	if m.bypassed = variant == afterBypass; m.bypassed {
		reached := len(known.states)
		for n := range reached {
			m.bypassRepair(visit(n))
		}
		search(reached)
	}
	var steps []string
	for n := len(taken) - 1; n != 0 && f.violation != noViolation; n = int(known.parent[n]) {
		steps = append(steps, "  "+taken[n]+"\n")
	}
	slices.Reverse(steps)
	f.states, f.elapsed, f.trace = len(known.states), time.Since(start), strings.Join(steps, "")
	return f
}

// On an existing queue, no call starts after a cancel has succeeded, no discard changes what runs, a recorded repair
// outranks every other payload, a failed task keeps its signals, and an erase is final (claim/C32, claim/C33, claim/C35).
func TestQueue_HoldsInEveryInterleaving(t *testing.T) { checkQueue(t, noClaim) }

// The record of a repair whose run has started with another payload blocks no later run.
func TestQueue_HoldsAfterABypassedRepair(t *testing.T) { checkQueue(t, afterBypass) }

func checkQueue(t *testing.T, variant queueCase) {
	f := exploreQueue(t, productQueue, variant, noViolation)
	fmt.Printf("model: existing queue: %s: %v\n", variant, f)
	if f.violation != noViolation {
		t.Errorf("%v\n%s", f, f.trace)
	}
}

func TestQueue_MutantsAreCaught(t *testing.T) {
	for _, mu := range queueMutants {
		t.Run(mu.description, func(t *testing.T) {
			r := productQueue
			mu.mutate(&r)
			f := exploreQueue(t, r, mu.variant, mu.want)
			fmt.Printf("model: broken: existing queue: %s: %v\n", mu.description, f)
			if f.violation != mu.want {
				t.Errorf("%v, want %s", f, violations[mu.want])
			}
			t.Logf("%s\n%s", violations[f.violation], f.trace)
		})
	}
}
