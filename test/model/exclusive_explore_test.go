package model

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// keyScenario selects what task A does. Task B always has one idempotent step, and the first account.
type keyScenario struct {
	description string
	steps       []string // a workflow if the first is stepRead or stepTry
	erases      bool     // claims may be erased or deleted
	repairs     bool     // an operator may move A to the other account, and back
	restarts    bool     // an operator may repair A with the same payload
	plain       bool     // some workers lack the option for A
	backlog     bool     // a waiter may be late in every way, and not only behind one holder
	emptyKey    bool
	expires     bool // a message of A may have expired
}

// keyLimits are the limits of one search.
type keyLimits struct {
	workers  int // deliveries at once
	faults   int
	bothFail bool // B too may be rejected, reach its deadline, or be cancelled
}

func (l *keyLimits) mayFail(r rival) bool { return r == rivalA || l.bothFail }

// moveKind classifies a move for the limit on faults, and for the check that the tasks can finish.
type moveKind uint8

const (
	needed   moveKind = iota // the tasks may rely on it to finish
	possible                 // it may never happen
	faulty                   // it also counts towards keyLimits.faults
)

// moveLabel describes a move for a trace.
type moveLabel struct {
	task    rival
	text    string
	request *keyRequest
}

type keyVisit struct {
	keyState
	from int32
}

type keySearch struct {
	keyScenario
	keyLimits
	t      *testing.T
	mutant keyMutant

	versions   map[string]*claimVersion
	nodes      map[keyMemory]*keyNode
	operations map[keyOperation]*claimVersion

	state       keyState // the state that is being expanded
	move        keyMove  // the copy of it that a move changes
	triesFaults bool     // whether to try the faults, or the other moves
	emit        func(*keyMove, moveKind, moveLabel)
}

// exploreKeys returns the number of states, and the first violation with the moves that lead to it.
func exploreKeys(t *testing.T, scenario keyScenario, mu keyMutant, limits keyLimits) (states int, violation, trace string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x := &keySearch{
			keyScenario: scenario, t: t, mutant: mu, keyLimits: limits,
			versions: map[string]*claimVersion{}, nodes: map[keyMemory]*keyNode{}, operations: map[keyOperation]*claimVersion{},
		}
		states, violation, trace = x.explore()
	})
	return states, violation, trace
}

// explore visits the states in the order of the fewest faults that reach them.
func (x *keySearch) explore() (states int, violation, trace string) {
	visits := []keyVisit{{keyState{items: [2]rival{noRival, noRival}}, -1}}
	index := map[[6]uint32]int32{visits[0].packed(): 0}
	var progress [][2]int32
	var from int32
	var last moveLabel
	visit := func(s *keyMove, kind moveKind, label moveLabel) {
		if violation != "" {
			return
		}
		key := s.packed()
		to, seen := index[key]
		switch {
		case s.violation != "":
			violation, last = s.violation, label
		case !seen:
			to = int32(len(visits))
			index[key], visits = to, append(visits, keyVisit{s.keyState, from})
		}
		if kind == needed {
			progress = append(progress, [2]int32{to, from})
		}
	}
	x.emit = visit
	for faults, start := 0, int32(0); faults <= x.faults; faults++ {
		for x.triesFaults, from = false, start; int(from) < len(visits); from++ {
			if x.expand(visits[from].keyState); violation != "" {
				return len(visits), violation, x.trace(visits, from) + last.String()
			}
		}
		end := from
		for x.triesFaults, from = true, start; from < end && faults < x.faults; from++ {
			if x.expand(visits[from].keyState); violation != "" {
				return len(visits), violation, x.trace(visits, from) + last.String()
			}
		}
		start = end
	}
	if stuck := firstBlocked(visits, progress); stuck >= 0 {
		return len(visits), rivalsAreBlocked, x.trace(visits, int32(stuck))
	}
	return len(visits), "", ""
}

// firstBlocked returns a state from which no needed moves end the runs of both tasks, or -1. A move is a pair of the
// states after and before it.
func firstBlocked(visits []keyVisit, moves [][2]int32) int {
	sources := make([][]int32, len(visits))
	for _, m := range moves {
		sources[m[0]] = append(sources[m[0]], m[1])
	}
	var todo []int32
	for i, v := range visits {
		if a, b := v.tasks[rivalA].claim, v.tasks[rivalB].claim; a != nil && b != nil && a.Status != claim.StatusInProgress && b.Status != claim.StatusInProgress {
			todo = append(todo, int32(i))
		}
	}
	canFinish := make([]bool, len(visits))
	for ; len(todo) > 0; todo = todo[1:] {
		if i := todo[0]; !canFinish[i] {
			canFinish[i], todo = true, append(todo, sources[i]...)
		}
	}
	return slices.Index(canFinish, false)
}

func (l moveLabel) String() string {
	if l.request != nil {
		return fmt.Sprintf("a worker of %s %v %s\n", rivalNames[l.task], *l.request, l.text)
	}
	return fmt.Sprintf("%s %s\n", l.text, rivalNames[l.task])
}

// trace finds the moves to a state again.
func (x *keySearch) trace(visits []keyVisit, to int32) string {
	var moves []string
	for ; to > 0; to = visits[to].from {
		move := ""
		x.emit = func(s *keyMove, _ moveKind, label moveLabel) {
			if move == "" && s.keyState == visits[to].keyState {
				move = label.String()
			}
		}
		for _, x.triesFaults = range []bool{false, true} {
			x.expand(visits[visits[to].from].keyState)
		}
		moves = append(moves, move)
	}
	slices.Reverse(moves)
	return strings.Join(moves, "")
}

// try applies a change to a copy of the state. Workers are interchangeable, so it sorts them.
func (x *keySearch) try(kind moveKind, label moveLabel, change func(*keyMove)) {
	if x.triesFaults != (kind == faulty) {
		return
	}
	s := &x.move
	*s = keyMove{keyState: x.state}
	change(s)
	slices.SortFunc(s.workers[:], func(a, b keyWorker) int { return b.rank() - a.rank() })
	x.emit(s, kind, label)
}

func (w keyWorker) rank() int {
	if w.keyNode == nil {
		return 0
	}
	return w.id
}

func (x *keySearch) expand(s keyState) {
	x.state = s
	for i, w := range s.workers {
		if w.keyNode != nil {
			x.expandWorker(i, w)
		}
	}
	for r := range noRival {
		x.expandTask(r, s.tasks[r])
		if !x.triesFaults && s.workers[x.workers-1].keyNode == nil {
			x.expandMessages(r, s.tasks[r])
		}
	}
	if late := s.late; late.pending && (!late.creates || s.items[late.account] == noRival) {
		x.try(possible, moveLabel{late.holder, "a late write sets the item's holder to", nil}, func(s *keyMove) {
			s.setItem(late.account, late.holder)
			s.late = lateWrite{}
		})
	}
}

// expandMessages starts each delivery that could change something. A message may arrive any number of times.
func (x *keySearch) expandMessages(r rival, t rivalState) {
	start := func(kind moveKind, text string, d keyDelivery) {
		for _, d.plain = range []bool{false, true} {
			if d.plain && (!x.plain || r != rivalA || kind != needed) {
				continue
			} else if d.plain {
				text = "without the option, " + text
			}
			x.try(kind, moveLabel{r, text, nil}, func(s *keyMove) {
				s.workers[x.workers-1].keyNode = x.node(d, keyMemory{keyDelivery: d}, nil)
				x.respond(s, x.workers-1, noKeyFault)
			})
		}
	}
	d, c := keyDelivery{task: r}, t.claim
	if c != nil {
		d.account = uint8(slices.Index(accounts, c.Fingerprint))
	}
	if x.expires && r == rivalA && (c == nil || c.Status == claim.StatusInProgress && (!c.held || t.aged)) {
		start(possible, "an expired message of", keyDelivery{task: r, account: d.account, lapsed: true})
	}
	switch {
	case c != nil && c.Excluded():
		start(possible, "a duplicate of", d)
		start(needed, "a retry of", keyDelivery{task: r, account: d.account, retry: true})
		if x.mayFail(r) {
			start(possible, "at the deadline, a retry of", keyDelivery{task: r, account: d.account, retry: true, overdue: true})
		}
		for late := behindNewHolder; late <= justReplayed && x.backlog; late++ {
			start(possible, backlogRetries[late], keyDelivery{task: r, account: d.account, retry: true, overdue: true, lateness: late})
		}
	case c == nil, c.Status == claim.StatusInProgress && (!c.held || t.aged):
		start(needed, "a message of", d)
	case c.Status == claim.StatusFailed:
		d.replay = true
		start(possible, "a replay of", d)
		if c.effect == journal.EffectUnknown && t.aged && !t.operating {
			start(possible, "with an assertion, a replay of", keyDelivery{task: r, account: d.account, replay: true, asserted: true})
		}
		if x.restarts && r == rivalA {
			start(possible, "with the same payload, a repair of", keyDelivery{task: r, account: d.account, replay: true, repair: true})
			start(possible, "a duplicate of the last repair of", keyDelivery{task: r, account: d.account, repair: true})
		}
		if x.repairs && r == rivalA {
			start(possible, "a repair of", keyDelivery{task: r, account: 1 - d.account, replay: true, repair: true})
		}
	}
}

// expandTask lets time pass for a claim, and tries what an operator can do with it.
func (x *keySearch) expandTask(r rival, t rivalState) {
	c := t.claim
	if c == nil {
		return
	}
	if !c.held && !t.aged && c.effect == journal.EffectUnknown {
		x.try(needed, moveLabel{r, "the replay delay passes for", nil}, func(s *keyMove) {
			t := &s.tasks[r]
			t.aged, t.inFlight, t.operating = true, false, t.operating && c.Pending.Accepted != nil && c.Status != claim.StatusCancelled
		})
	}
	running := slices.ContainsFunc(x.state.workers[:], func(w keyWorker) bool { return w.keyNode != nil && w.task == r })
	if !x.mayFail(r) && c.Status != claim.StatusFailed {
		return
	}
	if x.erases && c.Status != claim.StatusInProgress && !t.inFlight && !t.operating && !running {
		x.try(faulty, moveLabel{r, "the retention ends for", nil}, func(s *keyMove) { s.tasks[r] = rivalState{} })
	}
	for _, action := range []keyAction{cancelsRival, erasesRival, erasesByLabel, resolvesRival} {
		v, kind := x.operate(keyOperation{action, c, t.aged}), possible
		erases := action == erasesRival || action == erasesByLabel
		if v == nil || r == rivalB && action != cancelsRival || erases && !x.erases {
			continue
		}
		if action == cancelsRival && c.Status == claim.StatusFailed && c.effect != journal.EffectNone && !t.rejectedAfterTry() {
			kind = needed
		} else if erases && c.effect != journal.EffectUnknown {
			kind = faulty
		}
		x.try(kind, moveLabel{r, string(action), nil}, func(s *keyMove) {
			if t := &s.tasks[r]; action == resolvesRival {
				t.doubtful, t.inFlight, t.operating = false, false, false
			}
			s.require(!erases || !looksFree(c, t.aged) || looksFree(v, false), eraseBlocksAgain)
			s.require(!erases || !c.HalfDone(), halfDoneErased)
			s.setClaim(r, v, !v.held)
		})
	}
}

// keyFault is what happens to one request, or how the downstream responds.
type keyFault string

const (
	noKeyFault    keyFault = ""
	isRefused     keyFault = "and is refused"
	losesResponse keyFault = "and gets no response"
	landsLate     keyFault = "and times out"
	findsNothing  keyFault = "from a replica that lacks it"
	findsA        keyFault = "from a replica in which it names A"
	findsB        keyFault = "from a replica in which it names B"
	isRejected    keyFault = "and is rejected"
	isAccepted    keyFault = "and is accepted"

	resultIsNotSaved     keyFault = "and cannot save the result"
	resultUnconfirmed    keyFault = "and saves the result without a response"
	rejectionUnconfirmed keyFault = "and is rejected, and saves that without a response"
)

var faultsAfterCall = map[keyFault]keyFault{resultIsNotSaved: isRefused, resultUnconfirmed: losesResponse, rejectionUnconfirmed: losesResponse}

func (x *keySearch) expandWorker(i int, w keyWorker) {
	try := func(kind moveKind, faults ...keyFault) {
		for _, fault := range faults {
			x.try(kind, moveLabel{w.task, string(fault), &w.request}, func(s *keyMove) { x.respond(s, i, fault) })
		}
	}
	try(needed, noKeyFault)
	switch r := w.request; r.verb {
	case readsClaim:
		if r.task != w.task && (!r.primary || x.mutant.claimsLag) {
			try(faulty, findsNothing)
		} else if r.task != w.task {
			try(faulty, isRefused)
		}
	case readsItem:
		if try(faulty, isRefused); !r.primary || x.mutant.itemsLag {
			try(faulty, findsNothing, findsA, findsB)
		}
	case writesClaim:
		try(faulty, isRefused, losesResponse)
	case writesItem, deletesItem:
		try(faulty, isRefused, losesResponse, landsLate)
	case callsStep, pollsStep:
		try(faulty, losesResponse, resultIsNotSaved, resultUnconfirmed)
		if t := x.state.tasks[w.task]; r.step == stepAsync && t.changed || !x.mayFail(w.task) {
			break
		}
		try(possible, isRejected)
		if try(faulty, rejectionUnconfirmed); r.verb == callsStep && r.step == stepAsync {
			try(possible, isAccepted)
		}
	}
	x.try(faulty, moveLabel{w.task, "a worker crashes with a message of", nil}, func(s *keyMove) { s.end(i) })
	if t := x.state.tasks[w.task]; w.owns && t.claim.held && !t.aged {
		x.try(faulty, moveLabel{w.task, "a worker stalls until it loses the lease of", nil}, func(s *keyMove) {
			s.tasks[w.task].aged, s.workers[i].expired = true, true
		})
	}
}

// end ends a delivery. If that still holds its claim, the lease expires.
func (s *keyMove) end(i int) {
	if w := s.workers[i]; w.owns && s.tasks[w.task].claim.held {
		s.tasks[w.task].aged = true
	}
	s.workers[i] = keyWorker{}
}

// respond answers a worker's request, and those that follow it at once. A fault of Cosmos DB at a call applies to the
// write of its outcome.
func (x *keySearch) respond(s *keyMove, i int, fault keyFault) {
	w := &s.workers[i]
	response, asked, nextFault := keyResponse{err: message.ErrRefused}, w.request, noKeyFault
	switch {
	case asked.calls() && (w.expired || !w.owns): // a worker checks its lease before each call (claim/C5)
		s.end(i)
		return
	case asked.calls():
		s.require(!x.emptyKey || w.task != rivalA, keylessCall)
		response, nextFault = s.call(w, fault), faultsAfterCall[fault]
	case asked.verb == deadLettersExpired:
		s.require(!s.tasks[w.task].claim.blocksForNothing(), expiredKeepsKey)
	case fault == isRefused:
	case asked.verb == readsClaim || asked.verb == writesClaim:
		response = s.accessClaim(w, fault)
	default:
		response = s.accessItem(w, fault, &x.mutant)
	}
	next := x.after(w.keyNode, response)
	if next == nil {
		s.end(i)
		return
	}
	// Clear what no later request depends on, so that fewer states differ.
	w.keyNode, w.seesItem = next, w.seesItem && (next.memory.tookItem || next.request.verb == writesItem || next.request.task == 1-w.task && next.request.verb == readsClaim)
	if w.continuesAtOnce(asked) {
		x.respond(s, i, nextFault)
	}
}

// continuesAtOnce reports whether a pause before the worker's next request would add nothing. That is so until it has
// acquired the claim, because the write's condition detects any change in between. It is also so when it reads its
// own claim back, writes what a call or such a read has returned, or has lost the claim that it writes.
func (w *keyWorker) continuesAtOnce(previous keyRequest) bool {
	if w.request.verb == deadLettersExpired || w.freesExpiredKey() {
		return w.request.verb == deadLettersExpired
	}
	readsOwn := func(r keyRequest) bool { return r.verb == readsClaim && r.task == w.task }
	return !w.acquired || readsOwn(w.request) || w.request.verb == writesClaim && (previous.calls() || readsOwn(previous) || !w.owns)
}

func (s *keyMove) accessClaim(w *keyWorker, fault keyFault) keyResponse {
	r, t := w.request, &s.tasks[w.request.task]
	switch {
	case fault == findsNothing:
		return keyResponse{}
	case r.verb == readsClaim:
		w.seesClaim = w.seesClaim || r.task == w.task
		return keyResponse{version: t.claim, aged: t.aged, owned: r.task == w.task && w.owns}
	case r.creates && t.claim != nil:
		return keyResponse{err: message.ErrExists}
	case !r.creates && (!r.newest || !w.seesClaim):
		return keyResponse{err: message.ErrConflict}
	}
	if w.asserted && !w.acquired { // the operator answers for the pending step
		t.doubtful, t.changed = false, r.version.EffectIfNotApplied() == journal.EffectPartial && !r.version.hasOnlyTried()
	}
	if t.claim != nil && t.claim.HasRead() && !r.version.HasRead() && !r.version.Finished() {
		s.require(w.repair && w.replay && !w.acquired, restartUnasked)
		t.read, t.outdated = false, false
	}
	s.checkWait(w.memory.keyDelivery, r.version)
	s.setClaim(r.task, r.version, r.seizes)
	if w.owns = w.owns || r.seizes; fault == losesResponse {
		return keyResponse{err: message.ErrUnknown, applied: true}
	}
	w.seesClaim = true
	return keyResponse{applied: true}
}

func (s *keyMove) accessItem(w *keyWorker, fault keyFault, mu *keyMutant) keyResponse {
	r := w.request
	holder, current := s.items[r.account], r.newest && w.seesItem || r.verb == mu.unconditional
	switch {
	case r.verb == readsItem:
		if stale := slices.Index([]keyFault{findsA, findsB, findsNothing}, fault); stale >= 0 {
			holder = rival(stale)
		}
		w.seesItem = fault == noKeyFault
		return keyResponse{holder: holder}
	case fault == landsLate:
		if r.creates || current {
			s.late = lateWrite{true, r.creates, r.account, r.task}
		}
		return keyResponse{err: message.ErrUnknown}
	case r.creates && holder != noRival:
		return keyResponse{err: message.ErrExists}
	case !r.creates && !current:
		return keyResponse{err: message.ErrConflict}
	case holder != r.task || !mu.keepsOwnItem:
		s.setItem(r.account, r.task)
	}
	if w.seesItem = fault == noKeyFault; fault == losesResponse {
		return keyResponse{err: message.ErrUnknown, applied: true}
	}
	return keyResponse{applied: true}
}

func (s *keyMove) call(w *keyWorker, fault keyFault) keyResponse {
	t, outcome := &s.tasks[w.task], handler.Applied
	reads, polls := w.request.step == stepRead, w.request.verb == pollsStep
	t.read, t.outdated = t.read && !reads, t.outdated && !reads
	s.noteCall(w)
	s.require(t.claim.Workflow == nil || t.claim.Workflow.Undoing == "", finalTaskCalls)
	switch {
	case w.request.step == stepTry:
		outcome = tryOutcome(fault)
	case fault == isRejected, fault == rejectionUnconfirmed:
		outcome, t.operating, t.doubtful = handler.NotApplied, t.operating && !polls, t.doubtful && !polls
	case fault == isAccepted: // the operation stands for every earlier call with its idempotency key
		outcome, t.operating, t.doubtful, t.inFlight = handler.Accepted, true, false, false
	case fault == losesResponse:
		outcome, t.doubtful, t.inFlight = handler.Unknown, !reads, !reads && !polls
	case reads:
		t.read = t.keyed
	default:
		t.changed, t.doubtful, t.inFlight, t.operating = true, false, false, false
	}
	return keyResponse{outcome: outcome}
}
