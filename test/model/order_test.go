package model

import (
	"slices"
	"testing"
)

// The search that "Ordered keys" in the package's documentation describes. Messages are numbered in their order.
const lineMessages = 3

const (
	taskOvertakes = "a task calls after a later one"
	lineIsBlocked = "the tasks of a line cannot finish"
)

type (
	lineMessage uint8
	lineClaim   uint8
	lineStep    uint8
)

const (
	messageIsOriginal lineMessage = iota
	messageIsCopy
	messageHasLeft
	messageIsUnsent
	messageHasReturned // a dead letter that requests another run, and is not marked as out of order
)

const (
	claimIsMissing lineClaim = iota
	claimIsOpen
	claimHasFailed // without an effect
	claimHasEnded
)

// What a worker does next.
const (
	lineReceives lineStep = iota
	lineSurveys
	lineReadsOldPlace
	lineReadsOwnClaim
	lineDropsOldPlace
	lineWritesClaim
	lineReadsItem
	lineReadsHolder
	lineReadsFront
	linePeeksFront
	lineRereadsFront
	lineWritesItem
	lineCalls
	lineDeletesItem
	lineCopies
)

// lineItem is a key's item. The zero value does not exist.
type lineItem struct {
	holder  uint8 // a task's number plus one
	through uint8 // a message's number plus one
	waits   [lineMessages]bool
}

type lineWorker struct {
	next     lineStep
	message  int
	original bool
	joins    bool // the task is postponed, or behind another, so its write does not take the key
	known    [lineMessages]bool
	draft    lineItem
	changed  bool // the draft has new entries, or lacks some
	current  bool // the item has not been written since the worker read it
}

type lineState struct {
	messages [lineMessages]lineMessage
	claims   [lineMessages]lineClaim // by task
	item     lineItem
	called   int  // the highest place of a task that has called
	reopened bool // the replay has written its task's claim
	workers  [2]lineWorker
}

// lineRules is a scenario, and the rule that a mutant breaks in it.
type lineRules struct {
	replay  int  // if set, this message is the replay out of order of message 0
	returns bool // the dead letter of message 0 may be sent again without that mark

	skipsSurvey, copiesAtOnce, trustsFirstRead, writesBlindly, deletesLine, neverPeeks bool
	keepsOldEntry, keepsOldKey, entersLater, skipsHolder, copiesReplay, runsReturned   bool
}

var lineScenarios = map[string]lineRules{
	"three tasks":              {},
	"a task behind a replay":   {replay: 1},
	"a replay behind a task":   {replay: 2},
	"a dead letter comes back": {returns: true},
}

// task returns the number of a message's task, which is that of its first message.
func (r lineRules) task(message int) int {
	if message == r.replay {
		return 0
	}
	return message
}

// fails reports whether a message's run fails.
func (r lineRules) fails(message int) bool { return message == 0 && (r.replay > 0 || r.returns) }

// place returns the number of the message for which a message's task runs. Once the replay has reopened the claim, even the
// first message of that task runs it for the replay.
func (s *lineState) place(message int, r lineRules) int {
	if message == 0 && s.reopened {
		return r.replay
	}
	return message
}

// enterKnown adds the originals that the worker knows to its draft (O3).
func (w *lineWorker) enterKnown(r lineRules) {
	for n, known := range w.known {
		if known && uint8(n+1) > w.draft.through {
			w.draft.waits[n], w.draft.through = !r.skipsHolder || uint8(r.task(n)+1) != w.draft.holder, uint8(n+1)
		}
	}
}

// enter adds the worker's message to its draft, unless that has an entry of its task.
func (w *lineWorker) enter(r lineRules) {
	if task := r.task(w.message); !w.draft.waits[task] && (task > 0 || !w.draft.waits[r.replay]) {
		w.draft.waits[w.message] = true
	}
}

func (s *lineState) store(item lineItem) {
	s.item = item
	for i := range s.workers {
		s.workers[i].current = false
	}
}

// settle ends a worker's delivery.
func (s *lineState) settle(i int, as lineMessage) {
	s.messages[s.workers[i].message], s.workers[i] = as, lineWorker{}
}

// moves returns the states after each move of worker i, and whether one of them is a call out of order.
func (s lineState) moves(i int, r lineRules) (next []lineState, overtakes bool) {
	w := &s.workers[i]
	if w.next == lineReceives {
		for n, m := range s.messages {
			if other := s.workers[1-i]; m != messageHasLeft && m != messageIsUnsent && (other.next == lineReceives || other.message != n) {
				*w = lineWorker{next: lineSurveys, message: n, original: m == messageIsOriginal}
				next = append(next, s)
			}
		}
		return next, false
	}
	crashed := s
	crashed.workers[i] = lineWorker{}
	next = append(next, crashed)
	step, place := w.next, s.place(w.message, r)
	switch w.next++; {
	case step <= lineWritesClaim:
		next = append(next, s.admit(i, step, r)...)
	case step <= lineWritesItem:
		s.advance(i, step, r)
	case step == lineCalls:
		overtakes, s.called, s.claims[r.task(w.message)] = place < s.called, max(s.called, place), claimHasEnded
		if r.fails(place) {
			s.claims[0] = claimHasFailed
		}
	case step == lineDeletesItem:
		if w.current && (!slices.Contains(w.draft.waits[:], true) || r.deletesLine) {
			s.store(lineItem{})
		}
		s.settle(i, messageHasLeft)
	case step == lineCopies:
		if late := s; r.fails(place) && s.item.holder != 1 { // O10
			late.claims[0] = claimHasFailed
			late.settle(i, messageHasLeft)
			next = append(next, late)
		}
		s.settle(i, messageIsCopy)
	}
	return append(next, s), overtakes
}

// admit makes a move up to the write of the claim. It returns the other states to which that move can lead.
func (s *lineState) admit(i int, step lineStep, r lineRules) (others []lineState) {
	w := &s.workers[i]
	claim, returned := &s.claims[r.task(w.message)], s.messages[w.message] == messageHasReturned
	isReplay := r.replay > 0 && w.message == r.replay
	switch step {
	case lineSurveys: // O2
		for n := 0; w.original && n <= w.message; n++ {
			w.known[n] = s.messages[n] == messageIsOriginal && (!r.skipsSurvey || n == w.message)
		}
		if returned && *claim != claimIsOpen && !r.runsReturned { // O11
			s.settle(i, messageHasLeft)
		} else if !isReplay || !w.original {
			w.next = lineWritesClaim
		}
	case lineReadsOldPlace: // O13
		if w.draft, w.current = s.item, true; !r.entersLater {
			w.enterKnown(r)
		}
	case lineReadsOwnClaim:
		if *claim == claimIsOpen {
			break
		}
		if w.draft.waits[0] = w.draft.waits[0] && r.keepsOldEntry; w.draft.holder == 1 && !r.keepsOldKey {
			w.draft.holder = 0
		}
		if !r.entersLater {
			w.enter(r)
		}
	case lineDropsOldPlace:
		if !w.current {
			w.next = lineReadsOldPlace
			break
		}
		s.store(w.draft)
	default:
		if *claim == claimHasEnded || *claim == claimHasFailed && !isReplay && !returned {
			s.settle(i, messageHasLeft)
			break
		}
		// O4: a postponed task gets a claim, but a replay does not reopen one. It stays locked, which is like a crash.
		if postponed := *s; *claim == claimHasFailed && r.copiesReplay {
			postponed.workers[i].next = lineCopies
			others = append(others, postponed)
		}
		*claim, s.reopened = claimIsOpen, s.reopened || isReplay
		other := s.workers[1-i] // if it has the lease on this claim, the message is postponed
		w.joins = r.task(other.message) == r.task(w.message) && other.next > lineWritesClaim && other.next <= lineCalls && !other.joins
		postponed := *s
		if postponed.workers[i].joins = true; r.copiesAtOnce {
			postponed.workers[i].next = lineCopies
		}
		others = append(others, postponed)
	}
	return others
}

// advance makes a move from the read of the item up to its write.
func (s *lineState) advance(i int, step lineStep, r lineRules) {
	w := &s.workers[i]
	task, front := r.task(w.message), slices.Index(w.draft.waits[:], true)
	take := func() {
		for n := range w.draft.waits {
			w.draft.waits[n] = w.draft.waits[n] && r.task(n) != task
		}
		w.draft.holder, w.next = uint8(task+1), lineWritesItem
	}
	switch step {
	case lineReadsItem:
		w.draft, w.current = s.item, true
		if w.enterKnown(r); int(w.draft.holder) == task+1 {
			take()
		} else if w.enter(r); w.joins {
			w.next = lineWritesItem
		}
		w.changed = w.draft != s.item
	case lineReadsHolder: // O5
		if w.draft.holder > 0 && s.claims[w.draft.holder-1] == claimIsOpen {
			w.joins, w.next = true, lineWritesItem
		}
	case lineReadsFront, lineRereadsFront: // O6
		switch claim := s.claims[r.task(front)]; {
		case r.task(front) == task: // O7
			take()
		case claim == claimIsOpen:
			w.joins, w.next = true, lineWritesItem
		case claim == claimHasEnded || step == lineRereadsFront:
			w.draft.waits[front], w.changed, w.next = false, true, lineReadsFront
		}
	case linePeeksFront:
		if s.messages[front] == messageIsOriginal || r.neverPeeks {
			w.joins, w.next = true, lineWritesItem
		} else if r.trustsFirstRead {
			w.draft.waits[front], w.changed, w.next = false, true, lineReadsFront
		}
	default:
		if w.joins && !w.changed {
			*w = lineWorker{next: lineCopies, message: w.message}
			break
		}
		if !w.current && !r.writesBlindly {
			*w = lineWorker{}
			break
		}
		if s.store(w.draft); w.joins {
			w.next = lineCopies
		}
		w.current, w.known = true, [lineMessages]bool{}
	}
}

// events returns the states after each move of Service Bus or an operator.
func (s lineState) events(r lineRules) (next []lineState) {
	// The first message may expire, unless a worker has it locked or has started its task.
	locked := slices.ContainsFunc(s.workers[:], func(w lineWorker) bool { return w.next != lineReceives && w.message == 0 })
	if expired := s; !locked && s.claims[0] == claimIsMissing {
		expired.messages[0] = messageHasLeft
		next = append(next, expired)
	}
	// A copy of the first message can be a dead letter while that message is still there.
	if s.messages[0] != messageHasLeft && s.claims[0] != claimHasFailed {
		return next
	}
	if r.returns && s.messages[0] == messageHasLeft && !s.workers[0].known[0] && !s.workers[1].known[0] {
		s.messages[0] = messageHasReturned
	}
	for n, m := range s.messages {
		if m == messageIsUnsent {
			s.messages[n] = messageIsOriginal
		}
	}
	return append(next, s)
}

// exploreLine returns the number of states, and the first violation.
func exploreLine(r lineRules) (states int, violation string) {
	var start lineState
	for n := r.replay; n > 0 && n < lineMessages; n++ {
		start.messages[n] = messageIsUnsent
	}
	all, numbers, before := []lineState{start}, map[lineState]int{start: 0}, [][]int{nil}
	var finishing []int
	for n := 0; n < len(all); n++ {
		s := all[n]
		next := s.events(r)
		for i := range s.workers {
			moves, overtakes := s.moves(i, r)
			if next = append(next, moves...); overtakes {
				return len(all), taskOvertakes
			}
		}
		if s.messages == [lineMessages]lineMessage{messageHasLeft, messageHasLeft, messageHasLeft} {
			finishing = append(finishing, n)
		}
		for _, to := range next {
			if _, known := numbers[to]; !known {
				numbers[to], all, before = len(all), append(all, to), append(before, nil)
			}
			before[numbers[to]] = append(before[numbers[to]], n)
		}
	}
	finishes := map[int]bool{}
	for ; len(finishing) > 0; finishing = finishing[1:] {
		if n := finishing[0]; !finishes[n] {
			finishes[n], finishing = true, append(finishing, before[n]...)
		}
	}
	if len(finishes) < len(all) {
		return len(all), lineIsBlocked
	}
	return len(all), ""
}

// The tasks of a line call in order, and can always finish (exclusive/O2, exclusive/O3, exclusive/O4, exclusive/O5, exclusive/O6,
// exclusive/O11, exclusive/O13).
func TestOrder_HoldsInEveryInterleaving(t *testing.T) {
	for name, rules := range lineScenarios {
		states, violation := exploreLine(rules)
		if t.Logf("%s: %d states", name, states); violation != "" {
			t.Errorf("%s: %s", name, violation)
		}
	}
}

func TestOrder_SearchCatchesMutants(t *testing.T) {
	for mutant, want := range map[lineRules]string{
		{skipsSurvey: true}: taskOvertakes, {copiesAtOnce: true}: taskOvertakes, {trustsFirstRead: true}: taskOvertakes,
		{writesBlindly: true}: taskOvertakes, {deletesLine: true}: taskOvertakes, {neverPeeks: true}: lineIsBlocked,
		{replay: 2, keepsOldEntry: true}: taskOvertakes, {replay: 2, keepsOldKey: true}: taskOvertakes,
		{replay: 1, skipsHolder: true}: taskOvertakes, {replay: 1, copiesReplay: true}: taskOvertakes,
		{replay: 2, entersLater: true}: taskOvertakes, {returns: true, runsReturned: true}: taskOvertakes,
	} {
		if _, violation := exploreLine(mutant); violation != want {
			t.Errorf("%+v: got %q, want %q", mutant, violation, want)
		}
	}
}
