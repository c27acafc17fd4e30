package model

import (
	"slices"
	"testing"
)

// This search is over the rules of a line, not over the product's code, which test/sim runs. Three tasks have one ordered key,
// and are numbered in the order of their messages. Two workers receive any message at any time, make one request per move,
// and may crash between any two.
const lineTasks = 3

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
)

const (
	claimIsMissing lineClaim = iota
	claimIsOpen
	claimHasEnded
)

// What a worker does next.
const (
	lineReceives lineStep = iota
	lineSurveys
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
	through uint8 // likewise
	waits   [lineTasks]bool
}

type lineWorker struct {
	next     lineStep
	task     int
	original bool
	joins    bool // the task is postponed, or behind another, so its write does not take the key
	known    [lineTasks]bool
	draft    lineItem
	changed  bool // the draft has new entries, or lacks some
	current  bool // the item has not been written since the worker read it
}

type lineState struct {
	messages [lineTasks]lineMessage
	claims   [lineTasks]lineClaim
	item     lineItem
	called   int // the highest number of a task that has called
	workers  [2]lineWorker
}

// lineMutant breaks one rule.
type lineMutant struct {
	skipsSurvey, copiesAtOnce, trustsFirstRead, writesBlindly, deletesLine, neverPeeks bool
}

func (s *lineState) store(item lineItem) {
	s.item = item
	for i := range s.workers {
		s.workers[i].current = false
	}
}

// moves returns the states after each move of worker i, and whether one of them is a call out of order.
func (s lineState) moves(i int, mu lineMutant) (next []lineState, overtakes bool) {
	w := &s.workers[i]
	if w.next == lineReceives {
		for task, m := range s.messages {
			if other := s.workers[1-i]; m != messageHasLeft && (other.next == lineReceives || other.task != task) {
				*w = lineWorker{next: lineSurveys, task: task, original: m == messageIsOriginal}
				next = append(next, s)
			}
		}
		return next, false
	}
	crashed := s
	crashed.workers[i] = lineWorker{}
	next = append(next, crashed)
	front := slices.Index(w.draft.waits[:], true)
	switch w.next++; w.next - 1 {
	case lineSurveys: // O2
		for task := 0; w.original && task <= w.task; task++ {
			w.known[task] = s.messages[task] == messageIsOriginal && (!mu.skipsSurvey || task == w.task)
		}
	case lineWritesClaim:
		if s.claims[w.task] == claimHasEnded {
			s.messages[w.task], *w = messageHasLeft, lineWorker{}
			break
		}
		s.claims[w.task] = claimIsOpen
		postponed := s // O4
		if postponed.workers[i].joins = true; mu.copiesAtOnce {
			postponed.workers[i].next = lineCopies
		}
		next = append(next, postponed)
	case lineReadsItem: // O3
		w.draft, w.current = s.item, true
		for task, known := range w.known {
			if number := uint8(task + 1); known && number > w.draft.through {
				w.draft.waits[task], w.draft.through = number != w.draft.holder, number
			}
		}
		holds := int(w.draft.holder) == w.task+1
		if w.draft.waits[w.task] = !holds; w.joins || holds {
			w.next = lineWritesItem
		}
		w.changed = w.draft != s.item
	case lineReadsHolder: // O5
		if w.draft.holder > 0 && s.claims[w.draft.holder-1] == claimIsOpen {
			w.joins, w.next = true, lineWritesItem
		}
	case lineReadsFront, lineRereadsFront: // O6
		switch {
		case front == w.task:
			w.draft.waits[front], w.draft.holder, w.next = false, uint8(w.task+1), lineWritesItem
		case s.claims[front] == claimIsOpen:
			w.joins, w.next = true, lineWritesItem
		case s.claims[front] == claimHasEnded || w.next != linePeeksFront:
			w.draft.waits[front], w.changed, w.next = false, true, lineReadsFront
		}
	case linePeeksFront:
		if s.messages[front] == messageIsOriginal || mu.neverPeeks {
			w.joins, w.next = true, lineWritesItem
		} else if mu.trustsFirstRead {
			w.draft.waits[front], w.changed, w.next = false, true, lineReadsFront
		}
	case lineWritesItem:
		if w.joins && !w.changed {
			*w = lineWorker{next: lineCopies, task: w.task}
			break
		}
		if !w.current && !mu.writesBlindly {
			*w = lineWorker{}
			break
		}
		if s.store(w.draft); w.joins {
			w.next = lineCopies
		}
		w.current, w.known = true, [lineTasks]bool{}
	case lineCalls:
		overtakes = w.task < s.called
		s.called, s.claims[w.task] = max(s.called, w.task), claimHasEnded
	case lineDeletesItem:
		if w.current && (front < 0 || mu.deletesLine) {
			s.store(lineItem{})
		}
		s.messages[w.task], *w = messageHasLeft, lineWorker{}
	case lineCopies:
		s.messages[w.task], *w = messageIsCopy, lineWorker{}
	}
	return append(next, s), overtakes
}

// exploreLine returns the number of states, and the first violation.
func exploreLine(mu lineMutant) (states int, violation string) {
	all, numbers, before := []lineState{{}}, map[lineState]int{{}: 0}, [][]int{nil}
	var finishing []int
	for n := 0; n < len(all); n++ {
		s := all[n]
		var next []lineState
		for i := range s.workers {
			moves, overtakes := s.moves(i, mu)
			if next = append(next, moves...); overtakes {
				return len(all), taskOvertakes
			}
		}
		// The first message may expire, unless a worker has it locked or has started its task.
		locked := slices.ContainsFunc(s.workers[:], func(w lineWorker) bool { return w.next != lineReceives && w.task == 0 })
		if expired := s; !locked && s.claims[0] == claimIsMissing {
			expired.messages[0] = messageHasLeft
			next = append(next, expired)
		}
		if s.messages == [lineTasks]lineMessage{messageHasLeft, messageHasLeft, messageHasLeft} {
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

// The tasks of a line call in order, and can always finish (exclusive/O2, exclusive/O3, exclusive/O4, exclusive/O5, exclusive/O6).
func TestOrder_HoldsInEveryInterleaving(t *testing.T) {
	states, violation := exploreLine(lineMutant{})
	if t.Logf("%d states", states); violation != "" {
		t.Error(violation)
	}
}

func TestOrder_SearchCatchesMutants(t *testing.T) {
	for mu, want := range map[lineMutant]string{
		{skipsSurvey: true}: taskOvertakes, {copiesAtOnce: true}: taskOvertakes, {trustsFirstRead: true}: taskOvertakes,
		{writesBlindly: true}: taskOvertakes, {deletesLine: true}: taskOvertakes, {neverPeeks: true}: lineIsBlocked,
	} {
		if _, violation := exploreLine(mu); violation != want {
			t.Errorf("%+v: got %q, want %q", mu, violation, want)
		}
	}
}
