package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// relative is one of the tasks of a family.
type relative int

const (
	parentTask relative = iota
	childWithKey
	childWithoutKey
	firstSuccessor // of either child; the downstream rejects no successor, so there are at most two
	secondSuccessor
	relatives
)

// afterRejection is the key of an effect that an operator has had in place of a rejected child.
const afterRejection = "by hand, after a rejection"

const familyID = "00000000-0000-8000-8000-000000000000"

var (
	relativeNames = [relatives]string{"trip", "flight", "car", "successor 1", "successor 2"}
	relativeIDs   = [relatives]string{familyID, claim.ChildID(familyID, 1), claim.ChildID(familyID, 2), claim.ChildID(familyID, 3), claim.ChildID(familyID, 4)}
)

// The violations of the search for children.
const (
	childRunsTwice        = "a child runs twice"
	childSentEarly        = "a child is sent before its parent has stored that the claims exist"
	parentOvertakes       = "a child has an effect after its parent has continued"
	parentMisinformed     = "a child's result contradicts the downstream"
	parentDeniesEffect    = "the parent reports no effect, although a child has one"
	childCallsAfterCancel = "a child starts a call after its parent is cancelled"
	childSurvivesCancel   = "a child is unfinished after its parent's cancel has succeeded"
	familyLosesMessage    = "the message of an unfinished task is not retried"
	successorUnwanted     = "a successor starts without a replay, or after a compensation"
	childReturns          = "a child or its successor has an effect after the child was given up"
	successorChangesKey   = "a successor has another idempotency key"
	successorLacksSignal  = "a child that has got a signal has a successor that calls"
	familyIsStuck         = "the family cannot finish"
)

// familyClaim is a version of a claim. States share it.
type familyClaim struct {
	claim.Stored
	key string // caches familyClaimKey
}

// familyClaimKey lists the fields of a claim on which decisions depend. It omits times and counters.
func familyClaimKey(c *claim.Claim) string {
	step, _ := c.PendingStep()
	key := fmt.Sprint(c.Status, c.Effect(), c.Children.Open, c.TaskType, c.Rejected(), c.SignalCount(), c.MayHaveSuccessor(), c.Successor != "")
	if c.Finished() {
		return key
	}
	if c.Failure != nil {
		key += c.Failure.Reason
	}
	return fmt.Sprint(key, step.Name, c.Released, c.CancelRequested, c.Parent != nil && c.Fence > 1, c.Pending.CallStarted,
		c.InDoubt(), c.Pending.Unrecorded > 1, c.Children.Total, c.Children.Created, c.Children.Sent, c.Children.Finished,
		c.ReplaysChildren(), c.SuccessorsDue())
}

// familyState is everything that the next move can depend on.
type familyState struct {
	claims  [relatives]*familyClaim
	sent    [relatives]*delivery.Child // a message that was sent may arrive at any time, and any number of times
	applied [relatives]string          // the idempotency key of each child's effect, or "" without an effect; see role
	givenUp [relatives]bool            // an operator's cancel of the child has succeeded; see role
	stalled *stalledWorker

	signalled bool // the flight's first claim has accepted a signal

	rejectedKey string // the idempotency key that the downstream has rejected last

	continued   bool // RunChildren has returned for the newest children, or the parent has completed
	compensated bool
	failedIn    int  // the run in which the parent has failed last
	cancelled   bool // the cancel of the parent and its children has succeeded
	faults      int
	writes      int // the source of ETags
	violation   string
}

func (s *familyState) require(holds bool, violation string) {
	if !holds {
		s.violation = cmp.Or(s.violation, violation)
	}
}

// role returns the child whose work a successor does. It returns any other task itself.
func (s *familyState) role(r relative) relative {
	switch {
	case r >= firstSuccessor && s.sent[r] != nil:
		return relative(slices.Index(relativeNames[:], s.sent[r].Type))
	case r >= firstSuccessor && s.claims[r] != nil:
		return relative(slices.Index(relativeNames[:], s.claims[r].Claim.TaskType))
	}
	return r
}

// apply records the effect of a child or its successor.
func (s *familyState) apply(r relative, key string) {
	r = s.role(r)
	s.require(s.applied[r] == "", childRunsTwice)
	s.require(!s.continued, parentOvertakes)
	s.require(!s.givenUp[r], childReturns)
	s.applied[r] = key
}

// noteParent checks a write of the parent's claim. Only one that stores successors makes the parent wait again.
func (s *familyState) noteParent(next *claim.Claim) {
	if next.Status == claim.StatusFailed {
		s.failedIn = next.Run
	}
	if old := s.claims[parentTask]; old != nil && old.Claim.Children.Total > 0 && next.Children.Total > old.Claim.Children.Total {
		s.require(old.Claim.Children.Open == 0, childRunsTwice)
		s.require(s.failedIn > 0 && next.Run > s.failedIn && !s.compensated, successorUnwanted)
		s.continued = false
	}
}

func (s *familyState) isStalled(r relative) bool { return s.stalled != nil && s.stalled.task == r }

// fenced reports whether a task has a stalled worker that has lost the claim.
func (s *familyState) fenced(r relative) bool {
	return s.isStalled(r) && (s.claims[r] == nil || s.claims[r].Claim.Owner != s.stalled.owner)
}

type familyKey struct {
	claims                          [relatives]string
	sent, applied, givenUp, fenced  [relatives]bool
	stalled                         string
	continued, cancelled, signalled bool
	byHand                          [relatives]bool
}

func (s *familyState) key() familyKey {
	k := familyKey{givenUp: s.givenUp, continued: s.continued, cancelled: s.cancelled, signalled: s.signalled}
	for r := range relatives {
		if c := s.claims[r]; c != nil {
			if c.key == "" {
				c.key = familyClaimKey(&c.Claim)
			}
			k.claims[r] = c.key
		}
		k.byHand[r] = s.applied[r] == afterRejection
		k.sent[r], k.applied[r], k.fenced[r] = s.sent[r] != nil, s.applied[r] != "", s.fenced(r)
	}
	if parent := s.claims[parentTask]; parent != nil && parent.Claim.Finished() {
		k.givenUp = [relatives]bool{}
	}
	if s.stalled != nil {
		k.stalled = s.stalled.key
	}
	return k
}

// finished reports whether the parent has ended, no child can run, and no rejected child is owed a successor.
func (s *familyState) finished() bool {
	for r := childWithKey; r < relatives; r++ {
		if c := s.claims[r]; c != nil && s.sent[r] != nil && !c.Claim.Finished() {
			return false
		}
	}
	parent := s.claims[parentTask]
	if parent == nil || !parent.Claim.FunctionFailed() {
		return parent != nil && parent.Claim.Finished()
	}
	rejected := slices.ContainsFunc(s.claims[childWithKey:], func(c *familyClaim) bool {
		return c != nil && c.Claim.Rejected() && c.Claim.Cancellation == nil && c.Claim.SignalCount() == 0
	})
	return !rejected || parent.Claim.Workflow.Undoing != "" || parent.Claim.Children.Total >= int(firstSuccessor)
}

type familyNode struct {
	familyState
	from *familyNode
	move string

	recoversFrom []*familyNode // the states from which a move that needs no luck leads here
	canFinish    bool
}

func (n *familyNode) trace() string {
	var moves []string
	for ; n.from != nil; n = n.from {
		moves = append(moves, n.move)
	}
	slices.Reverse(moves)
	return strings.Join(moves, "\n")
}

type familySearch struct {
	t         *testing.T
	maxFaults int
	mutant    familyMutant
	consumer  *decoder.Consumer

	seen      map[familyKey]*familyNode
	nodes     []*familyNode
	nextLevel []*familyNode // states after one more fault; they count only if no path with fewer faults reaches them
	broken    *familyNode
}

// exploreFamily returns the number of states, and the first violation with the moves that lead to it.
func exploreFamily(t *testing.T, maxFaults int, mu familyMutant) (states int, violation, trace string) {
	t.Helper()
	consumer, err := decoder.NewConsumer(decoder.Options{Format: decoder.FormatJSON, Key: ".messageId", Consumer: "q"}, relativeNames[:firstSuccessor])
	if err != nil {
		t.Fatal(err)
	}
	x := &familySearch{maxFaults: maxFaults, mutant: mu, consumer: consumer, seen: map[familyKey]*familyNode{}}
	synctest.Test(t, func(t *testing.T) {
		x.t = t
		x.intern(&familyNode{})
		for i := 0; i < len(x.nodes) && x.broken == nil && !t.Failed(); i++ {
			if x.expand(x.nodes[i]); i == len(x.nodes)-1 {
				for _, n := range x.nextLevel {
					x.intern(n)
				}
				x.nextLevel = nil
			}
		}
	})
	if x.broken != nil {
		return len(x.nodes), x.broken.violation, x.broken.trace()
	}
	if n := x.firstStuck(); n != nil {
		return len(x.nodes), familyIsStuck, n.trace()
	}
	return len(x.nodes), "", ""
}

func (x *familySearch) firstStuck() *familyNode {
	todo := slices.DeleteFunc(slices.Clone(x.nodes), func(n *familyNode) bool { return !n.finished() })
	for ; len(todo) > 0; todo = todo[1:] {
		if n := todo[0]; !n.canFinish {
			n.canFinish, todo = true, append(todo, n.recoversFrom...)
		}
	}
	if i := slices.IndexFunc(x.nodes, func(n *familyNode) bool { return !n.canFinish }); i >= 0 {
		return x.nodes[i]
	}
	return nil
}

func (x *familySearch) intern(n *familyNode) *familyNode {
	key := n.key()
	if x.seen[key] == nil {
		x.seen[key], x.nodes = n, append(x.nodes, n)
	}
	return x.seen[key]
}

// add records a move. recovers is set if the family may rely on that move to finish.
func (x *familySearch) add(from *familyNode, s familyState, move string, recovers bool) {
	if parent := s.claims[parentTask]; parent != nil {
		s.continued = s.continued || parent.Claim.Status == claim.StatusCompleted
		s.require(parent.Claim.Effect() != journal.EffectNone || s.applied == [relatives]string{}, parentDeniesEffect)
	}
	switch n := (&familyNode{familyState: s, from: from, move: move}); {
	case s.violation != "":
		x.broken = cmp.Or(x.broken, n)
	case s.faults > from.faults:
		x.nextLevel = append(x.nextLevel, n)
	default:
		if n = x.intern(n); recovers {
			n.recoversFrom = append(n.recoversFrom, from)
		}
	}
}

// allowsFault reports whether another fault may follow. A path with a signal has at most one, to limit the search.
func (x *familySearch) allowsFault(n *familyNode) bool {
	return n.faults < x.maxFaults && (!n.signalled || n.faults == 0)
}

func (x *familySearch) expand(n *familyNode) {
	if n.stalled != nil {
		p := &familyProcess{familyState: n.familyState, familyDelivery: n.stalled.familyDelivery, search: x, resumed: n.stalled}
		p.stalled = nil
		x.add(n, p.familyState, "the stalled worker crashes", true)
		p.deliver()
		x.add(n, p.familyState, "the stalled worker continues", false)
	}
	// Every earlier message of a child may be lost, so the family may rely only on those that the parent sends now.
	resent := x.deliver(n, familyDelivery{task: parentTask, run: 1}, "a message of ", true)
	for r := range relatives {
		if n.sent[r] != nil {
			x.deliver(n, familyDelivery{task: r, run: 1}, "a message of ", resent[r])
		}
		if n.claims[r] != nil {
			x.attend(n, r)
			x.cancel(n, r)
			x.endChild(n, r)
			x.endRejected(n, r)
			x.signal(n, r)
		}
	}
	if !x.allowsFault(n) || n.continued {
		return
	}
	p := &familyProcess{familyState: n.familyState, familyDelivery: familyDelivery{run: 1, stops: true}, search: x}
	p.faults++
	p.deliver()
	x.add(n, p.familyState, "the function of trip stops", false)
	for r := childWithKey; r < relatives && !n.fenced(parentTask); r++ {
		if c := n.claims[r]; c == nil || c.Claim.Finished() && n.sent[r] == nil {
			continue
		}
		s := n.familyState
		s.claims[r], s.faults = nil, s.faults+1
		x.add(n, s, "the claim of "+relativeNames[r]+" is deleted", false)
	}
}

// deliver tries a delivery without a fault, and with each fault at each request. It returns the children that are
// sent without a fault.
func (x *familySearch) deliver(n *familyNode, d familyDelivery, what string, recovers bool) [relatives]bool {
	healthy := &familyProcess{familyState: n.familyState, familyDelivery: d, search: x}
	if c := n.claims[d.task]; c != nil && c.Claim.Finished() && d.run == 1 { // the other searches cover claim/C2 and C32
		return healthy.sends
	}
	healthy.deliver()
	move := what + relativeNames[d.task]
	x.add(n, healthy.familyState, move, recovers)
	for _, i := range healthy.faultable {
		request := healthy.exchanges[i].request
		if strings.HasPrefix(request, "call") && !d.rejected && d.task < firstSuccessor {
			refused := d
			refused.rejected = true
			x.deliver(n, refused, "with a rejection, "+what, false)
		}
		for _, fault := range []familyFault{requestStalls, requestFails, responseLost} {
			if x.allowsFault(n) && (fault != requestStalls || n.stalled == nil) {
				p := &familyProcess{familyState: n.familyState, familyDelivery: d, search: x, fault: fault, faultAt: i}
				p.faults++
				p.deliver()
				x.add(n, p.familyState, fmt.Sprintf("%s %s request %d (%s)", move, fault, i, request), false)
			}
		}
	}
	return healthy.sends
}

// attend tries what an operator can do with a dead letter. The operator states the truth about a child, once its call
// has ended, but tries everything on the parent.
func (x *familySearch) attend(n *familyNode, r relative) {
	c := &n.claims[r].Claim
	if c.Failure == nil || r == parentTask && c.Finished() {
		return
	}
	x.deliver(n, familyDelivery{task: r, run: c.Run + 1}, "a replay of ", true)
	if c.Status != claim.StatusFailed || r == parentTask && c.Children.Open == 0 || r != parentTask && n.isStalled(r) {
		return
	}
	if n.applied[n.role(r)] == "" {
		x.deliver(n, familyDelivery{task: r, run: c.Run + 1, asserted: true}, "a replay with an assertion of ", r != parentTask)
	}
	if n.applied[n.role(r)] == "" && r != parentTask {
		return
	}
	for _, all := range []bool{true, false} {
		p := &familyProcess{familyState: n.familyState, search: x, operator: true, resolves: true}
		if _, err := p.manager().Resolve(x.t.Context(), c.ID, claim.ResolveRequest{Run: c.Run, All: all, Ref: "found", Value: []byte("[{},{}]"), Now: at(0)}); err == nil {
			x.add(n, p.familyState, "a resolve of "+relativeNames[r], r != parentTask)
		}
	}
}

// endChild tries to resolve a child that has not failed, and to cancel one with an assertion.
func (x *familySearch) endChild(n *familyNode, r relative) {
	c, ctx, role := &n.claims[r].Claim, x.t.Context(), n.role(r)
	if r == parentTask || n.claims[parentTask].Claim.Stopped() {
		return
	}
	// After a takeover, only the operator's wait protects against the call of a stalled worker.
	if p := (&familyProcess{familyState: n.familyState, search: x, operator: true, resolves: true}); c.Status == claim.StatusInProgress && !n.fenced(r) {
		if n.isStalled(r) && n.applied[role] == "" { // its lease may expire only once the operator can find its call's effect
			p.leaseEnd = time.Now().Add(time.Millisecond)
		}
		if _, err := p.manager().ResolveChild(ctx, c.ID, claim.ResolveRequest{Run: c.Run, Ref: "by hand", Now: at(0)}); err == nil {
			if n.applied[role] == "" {
				p.apply(r, "by hand")
			}
			x.add(n, p.familyState, "a resolve of the waiting "+relativeNames[r], false)
		}
	}
	p := &familyProcess{familyState: n.familyState, search: x, operator: true}
	if n.isStalled(r) {
		p.leaseEnd = time.Now().Add(time.Millisecond) // the wait before an assertion outlasts a stall
	}
	if !c.Finished() && c.Effect() == journal.EffectUnknown && n.applied[role] == "" {
		_, _, err := p.manager().Stop(ctx, c.ID, claim.StopRequest{Assertion: &claim.Assertion{Delay: time.Minute}})
		p.givenUp[role] = err == nil
		x.add(n, p.familyState, "a cancel with an assertion of "+relativeNames[r], false)
	}
}

// endRejected tries to cancel a rejected child, and to resolve it. The operator does its work once that has succeeded.
func (x *familySearch) endRejected(n *familyNode, r relative) {
	c, ctx, role, parent := &n.claims[r].Claim, x.t.Context(), n.role(r), &n.claims[parentTask].Claim
	if !c.Rejected() || parent.Stopped() {
		return
	}
	start := func() *familyProcess { return &familyProcess{familyState: n.familyState, search: x, operator: true} }
	p := start()
	if _, _, err := p.manager().MakeFinal(ctx, *c, claim.Cancellation{}); err == nil {
		p.givenUp[role] = true
		x.add(n, p.familyState, "a cancel of the rejected "+relativeNames[r], false)
	}
	// The resolve waits for a parent that is reading its children. Its check may precede the write of the successors' numbers.
	overtaken := parent.Children.Succession != nil && !parent.Children.Created
	if p = start(); !overtaken && (n.isStalled(parentTask) && parent.Children.Open > 0 || p.manager().CheckRejected(ctx, c) != nil) {
		return
	}
	if _, err := p.manager().ResolveChild(ctx, c.ID, claim.ResolveRequest{Run: c.Run, Ref: "by hand", Now: at(0)}); err == nil {
		p.require(n.applied[role] == "", childRunsTwice)
		p.applied[role] = afterRejection
		x.add(n, p.familyState, "a resolve of the rejected "+relativeNames[r], false)
	}
}

// signal sends the flight a signal while a worker holds it, which may already have decided that it is replaceable, and
// before any worker has.
func (x *familySearch) signal(n *familyNode, r relative) {
	c := &n.claims[r].Claim
	if r != childWithKey || n.signalled || n.faults > 1 || c.Status != claim.StatusInProgress || n.sent[r] == nil || c.Fence > 1 && !n.isStalled(r) {
		return
	}
	p := &familyProcess{familyState: n.familyState, search: x, operator: true}
	if _, err := p.manager().Signal(x.t.Context(), claim.Execution{ID: c.ID}, journal.Signal{ID: "1", Name: "withdraw"}); err == nil {
		p.signalled = true
		x.add(n, p.familyState, "a signal to "+relativeNames[r], false)
	}
}

// cancel tries a cancel of one task, before and after its lease expires, and of the parent with its children.
func (x *familySearch) cancel(n *familyNode, r relative) {
	c, ctx := &n.claims[r].Claim, x.t.Context()
	start := func(leaseLeft time.Duration) *familyProcess {
		return &familyProcess{familyState: n.familyState, search: x, operator: true, leaseEnd: time.Now().Add(leaseLeft)}
	}
	for _, leaseLeft := range []time.Duration{-time.Millisecond, time.Millisecond} {
		if !c.Finished() && !n.continued && (leaseLeft < 0 || n.isStalled(r)) {
			p := start(leaseLeft)
			if p.manager().RequestStop(ctx, c.ID, claim.Cancellation{}) == nil && r != parentTask && !n.claims[parentTask].Claim.Stopped() {
				p.givenUp[n.role(r)] = true
			}
			x.add(n, p.familyState, "a cancel of only "+relativeNames[r], false)
		}
	}
	// A cancel ends any family. It is the remedy only for an interrupted cancel, and for a deleted claim.
	remedy := c.Stopped() || c.Failure != nil && c.Failure.Reason == message.ClaimMissing
	if r != parentTask || !remedy || c.Status == claim.StatusCompleted || n.cancelled {
		return
	}
	p := start(time.Millisecond)
	parent, _, err := p.manager().Stop(ctx, c.ID, claim.StopRequest{})
	if err == nil {
		_, err = p.manager().StopChildren(ctx, &parent, claim.Cancellation{}, nil)
	}
	p.cancelled = err == nil
	p.require(!p.cancelled || p.finished(), childSurvivesCancel)
	x.add(n, p.familyState, "a cancel of trip and its children", true)
}
