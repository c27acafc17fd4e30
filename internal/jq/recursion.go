package jq

import (
	"reflect"
	"slices"
	"strconv"

	"github.com/itchyny/gojq"
)

// countCalls counts the calls of the given functions in q.
func countCalls(q *gojq.Query, functions ...*gojq.FuncDef) (n int) {
	visit(reflect.ValueOf(q), func(c *gojq.Func) {
		if slices.ContainsFunc(functions, func(f *gojq.FuncDef) bool { return c.Name == f.Name && len(c.Args) == len(f.Args) }) {
			n++
		}
	})
	return n
}

// tailCalls counts the calls of f in q whose outputs q returns without further processing.
func tailCalls(q *gojq.Query, f *gojq.FuncDef) (n int) {
	if q == nil {
		return 0
	}
	switch t := q.Term; {
	case q.Op == gojq.OpPipe || q.Op == gojq.OpComma || q.Op == gojq.OpAlt:
		return tailCalls(q.Right, f)
	case t == nil || len(t.SuffixList) > 0:
		return 0
	case t.If != nil:
		for _, branch := range t.If.Elif {
			n += tailCalls(branch.Then, f)
		}
		return n + tailCalls(t.If.Then, f) + tailCalls(t.If.Else, f)
	case t.Func != nil && t.Func.Name == f.Name && len(t.Func.Args) == len(f.Args):
		return 1
	}
	return tailCalls(q.Term.Query, f)
}

// separateSteps reduces the memory that each call of a recursive jq function retains. A step is a maximal part of
// the body that makes no recursive call. Each step is either cut (run so that it leaves no backtracking state),
// or given its own stack frame.
func separateSteps(f *gojq.FuncDef) {
	if countCalls(f.Body, f) == 0 {
		return
	}
	body, recursive := reflect.ValueOf(f.Body), []*gojq.FuncDef{f}
	visit(body, func(inner *gojq.FuncDef) {
		if countCalls(inner.Body, append(recursive, inner)...) > 0 {
			recursive = append(recursive, inner)
		}
	})
	steps := map[*gojq.Query]bool{}
	visit(body, func(q *gojq.Query) {
		if countCalls(q, recursive...) == 0 {
			visit(reflect.ValueOf(q), func(part *gojq.Query) { steps[part] = part == q })
		}
	})
	visit(body, func(c *gojq.Func) { // an argument is a step only if it runs once, before the recursive call
		for i, argument := range c.Args {
			steps[argument] = steps[argument] && c.Name == f.Name && len(c.Args) == len(f.Args) && f.Args[i][0] == '$'
		}
	})
	// Leave a nested function's expressions unchanged if that function never calls f. Do the same if it calls itself,
	// because its expressions have then been rewritten already.
	visit(body, func(inner *gojq.FuncDef) {
		if countCalls(inner.Body, f) == 0 || countCalls(inner.Body, inner) > 0 {
			visit(reflect.ValueOf(inner), func(q *gojq.Query) { steps[q] = false })
		}
	})
	visit(body, func(q *gojq.Query) {
		if steps[q] && mayFork(q) {
			markCut(q)
		} else if steps[q] && q.Op != 0 {
			*q = *inOwnFrame(new(*q))
		}
	})
}

// inOwnFrame moves q into a function, so that gojq frees the variables of q when q returns.
func inOwnFrame(q *gojq.Query) *gojq.Query { return fill(`def __part: A; __part`, q) }

// limitRecursion rewrites a recursive jq function so that its stack frames count towards the evaluation's memory
// limit. If the function has no parameters and makes only tail calls, gojq reuses one frame. Each call is then
// counted like one iteration of a loop.
func limitRecursion(f *gojq.FuncDef) {
	calls := countCalls(f.Body, f)
	// __step and __part are wrappers that this package generates. One may contain another of the same name, which is not
	// recursion.
	if calls == 0 || f.Name == "__step" || f.Name == "__part" {
		return
	}
	// Remove the __scoped wrapper from expressions that call f, because a recursive call already releases its
	// intermediate values.
	visit(reflect.ValueOf(f.Body), func(t *gojq.Term) {
		if t.Func != nil && t.Func.Name == limitedPrefix+"scoped" && countCalls(t.Func.Args[0], f) > 0 {
			*t = gojq.Term{Type: gojq.TermTypeQuery, Query: t.Func.Args[0]}
		}
	})
	size := fill(strconv.Itoa(frameSize(f)))
	switch {
	case calls > tailCalls(f.Body, f):
		f.Body = fill(`A | B | __leaveCall`, inOwnFrame(call("enterCall", size)), f.Body)
	case len(f.Args) > 0: // __leaveCall is omitted, because it would run once per frame for each output
		f.Body = fill(`A | B`, inOwnFrame(call("keepFrame", size)), f.Body)
	default:
		loop := &gojq.Query{
			FuncDefs: []*gojq.FuncDef{{Name: f.Name, Body: fill(`A | B`, inOwnFrame(fill(`__round($__r; A)`, size)), f.Body)}},
			Term:     &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: f.Name}},
		}
		f.Body = fill(`__open as $__r | __loop($__r) | A | __leave($__r)`, loop)
	}
}

// frameSize estimates the bytes that stay on gojq's stack while f calls itself.
func frameSize(f *gojq.FuncDef) int {
	size := callBytes + 3*len(f.Args)*variableBytes
	// returned holds the syntax nodes of inner functions and arguments that do not call f. Their frames are
	// not counted, because they have returned before f calls itself.
	returned := map[any]bool{}
	noteFrame := func(q *gojq.Query) {
		if countCalls(q, f) > 0 {
			size += callBytes
			return
		}
		visit(reflect.ValueOf(q), func(t *gojq.Term) { returned[t] = true })
		visit(reflect.ValueOf(q), func(p *gojq.Pattern) { returned[p] = true })
	}
	body := reflect.ValueOf(f.Body)
	visit(body, func(inner *gojq.FuncDef) { noteFrame(inner.Body) })
	visit(body, func(c *gojq.Func) {
		for _, argument := range c.Args {
			noteFrame(argument)
		}
	})
	visit(body, func(p *gojq.Pattern) {
		if !returned[p] {
			size += (1 + len(p.Object)) * variableBytes
		}
	})
	visit(body, func(t *gojq.Term) { // If an object literal contains a recursive call, its keys and other values stay on the stack during that call.
		if !returned[t] && t.Object != nil && countCalls(&gojq.Query{Term: t}, f) > 0 {
			size += (2*len(t.Object.KeyVals) - 1) * variableBytes
		}
	})
	visit(body, func(t *gojq.Term) { // gojq uses a hidden variable for each of these terms
		if !returned[t] && (t.Array != nil || t.Object != nil || t.Func != nil && len(t.Func.Args) > 0) {
			size += variableBytes
		}
	})
	return size
}
