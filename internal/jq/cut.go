package jq

import (
	"errors"
	"reflect"
	"slices"

	"github.com/itchyny/gojq"
)

// This file removes the forks that the step of a long loop would leave behind.
//
// A fork is a point to which gojq can backtrack. try, // and first each leave a fork even after their
// last output, and the fork keeps the stack frames and values of that round in memory. So a loop that has
// accumulated forks cuts each further step. It runs the step as a trial, stores the first output in the
// meter, and backtracks. Every generator calls the meter when it resumes, so there are three outcomes:
//
//   - The step ends without calling the meter again. The loop continues with the stored output and no fork.
//   - The step calls the meter, which stops it. The loop continues with the stored output and one small
//     fork, which runs the step again for its other outputs. That is safe because expressions are pure.
//   - The step fails or has no output. It then runs normally, so that any error is gojq's own.
//
// Within a path expression, a stored output would lose its path. Indexing a literal fails only
// there, so [0][0] prevents the trial.
const cutTemplate = `
	def __step: A;
	def __trial: (try (. as $__input | [0][0] | $__input | __startTrial | __step | __store | empty)), .;
	def __rest: __resume | foreach __step as $__output (null; . != null; if . then $__output else empty end);
	if __shouldCut then
		__trial | if __endTrial then (if __unfinished then __stored, __rest else __stored end) else __step end
	else __step end`

// cutDepth is how many loop iterations or recursive calls must be in memory before a loop starts to discard
// gojq's backtracking points, as cutTemplate describes. Shorter loops run faster without that extra work.
const cutDepth = 16

// trial is the state of a tentative run of a loop's step, which tests whether the step has only one output (see
// cutTemplate). Trials do not nest, because each level could double the work.
type trial struct {
	region     int // the index of the trial's memory region in meter.regions; 0 if no trial is running
	output     Value
	hasOutput  bool
	unfinished bool // the step may have further outputs
}

// errResumed interrupts the body of a jq loop that tries to produce a second output. The jq code in cutTemplate
// catches it.
var errResumed = errors.New("the step may have further outputs")

func (m *meter) shouldCut() bool { return m.trial.region == 0 && m.regions[m.top()].depth == cutDepth }

func (m *meter) startTrial() {
	m.trial = trial{region: m.open(regionBytes + forkBytes)}
	m.open(0)
}

// store saves v, the first output of the jq loop step that has been running since startTrial.
func (m *meter) store(v Value) { m.trial.output, m.trial.hasOutput = m.keep(m.trial.region, v), true }

// takeOutput returns the jq output that the method store has saved, and removes the meter's reference to it.
func (m *meter) takeOutput() (v Value) {
	v, m.trial.output = m.trial.output, nil
	return v
}

// endTrial reports whether the trial run of a loop's step (see cutTemplate) stored an output. The region
// that accounts for the trial's memory stays open unless that output was the step's only one.
func (m *meter) endTrial() bool {
	if !m.trial.hasOutput {
		return false
	}
	r := m.trial.region
	m.trial.region, m.trial.hasOutput = 0, false
	if m.drop(r + 1); !m.trial.unfinished {
		m.merge(r, m.regions[r].values)
	} else {
		m.regions[r].kind = cutRegion
	}
	return true
}

// resume is called when jq backtracks into a loop's step for its further outputs. It stops counting the memory
// of the values that were computed from the step's earlier output.
func (m *meter) resume() {
	r := m.top()
	for m.regions[r].kind != cutRegion {
		r--
	}
	m.drop(r)
	m.add(m.top(), 0, frameBytes)
}

// mayFork reports whether q may leave a fork, a point to which gojq can backtrack. It is false only if q certainly
// has no generator.
func mayFork(q *gojq.Query) bool {
	forks, root := false, reflect.ValueOf(q)
	visit(root, func(q *gojq.Query) { forks = forks || q.Op == gojq.OpComma || q.Op == gojq.OpAlt })
	visit(root, func(s *gojq.Suffix) { forks = forks || s.Iter || s.Optional })
	visit(root, func(f *gojq.Func) {
		forks = forks || f.Name[0] != '$' && !slices.Contains(operations[f.Name].arities, len(f.Args))
	})
	visit(root, func(t *gojq.Term) {
		forks = forks || t.Try != nil || t.Label != nil || t.Foreach != nil || t.Type == gojq.TermTypeRecurse
	})
	return forks
}

// markCut replaces the jq query q by __cut(q) if q may leave a point to backtrack to (a fork). The function
// rewrite later expands __cut to cutTemplate, which replaces q's forks by one small fork.
func markCut(q *gojq.Query) {
	if mayFork(q) {
		*q = *call("cut", new(*q))
	}
}

// markCondition applies markCut to the condition of a jq until(cond; update) or while(cond; update), so that the
// condition leaves no backtracking state behind. builtins.jq does the same for the update.
func markCondition(f *gojq.Func) {
	if (f.Name == "until" || f.Name == "while") && len(f.Args) == 2 {
		markCut(f.Args[0])
	}
}

// hasAlternativePatterns reports whether a jq query uses the operator ?//. That operator's backtracking point must
// not be removed after a loop's step, because it also handles the errors that occur after the step.
func hasAlternativePatterns(query *gojq.Query) (has bool) {
	root := reflect.ValueOf(query)
	visit(root, func(q *gojq.Query) { has = has || len(q.Patterns) > 1 })
	visit(root, func(f *gojq.Foreach) { has = has || len(f.Patterns) > 1 })
	return has
}
