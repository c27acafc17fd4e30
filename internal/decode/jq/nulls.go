package jq

import (
	"context"
	"reflect"
	"slices"

	"github.com/itchyny/gojq"
)

// NullParts finds a null or missing value that a key's expression builds into its result, as in "\(.a)-\(.b)" or
// [.a, .b] | join("-"). jq writes such a part as "null" or drops it, so different messages get the same key.
//
// It evaluates a second copy of the expression, so it cannot change a key. In that copy, each path notes a null that it
// yields, and each operation that would absorb a null checks its operand. A null that the expression replaces or
// filters out reaches no such operation. A NullParts is safe for concurrent use.
type NullParts struct{ traced *Expr }

// The functions that the second copy calls. Each returns its input.
const (
	readFunc   = "_read"   // _read(NAME; IS_PATH) follows a path, a variable or a function
	absorbFunc = "_absorb" // _absorb(DEPTH) precedes an operation that absorbs a null up to that deep in its operand
)

// absorbingFuncs has the depth at which each builtin absorbs a null in its input.
var absorbingFuncs = map[string]int{"length": 0, "join": 1, "add": 1, "tostring": maxDepth, "tojson": maxDepth, "format": maxDepth}

// NullParts returns the check for an expression from CompileKey, or nil if the expression cannot absorb a null.
func (e *Expr) NullParts() *NullParts {
	query, _ := gojq.Parse(e.source) // cannot fail: compile has parsed the same source
	requirePaths(query, requiredInKey)
	if !traceNulls(query) {
		return nil
	}
	return &NullParts{&Expr{source: e.source, query: query, reads: e.reads}}
}

// Find returns the path, as the expression spells it, of a null part of the result for input, or "". It is for an
// input that the expression itself accepts. A nil NullParts finds none.
func (n *NullParts) Find(ctx context.Context, input Value) (path string) {
	if n == nil {
		return ""
	}
	// The copy runs more instructions, so only it may exceed a limit. What it has found by then still holds.
	_ = n.traced.withProgram(func(p *program) error {
		p.nulls = nullTrace{}
		_, err := p.eval(ctx, input, n.traced.reads)
		path = p.nulls.absorbed
		return err
	})
	return path
}

// nullTrace is the state of one evaluation of NullParts.
type nullTrace struct {
	source   string // where the last null came from
	absorbed string // the source of the first null that was absorbed
}

// read prefers a path to the variable or function through which its null then passes.
func (t *nullTrace) read(v Value, args []Value) Value {
	name, _ := args[0].(string)
	switch list, _ := v.([]Value); {
	case v == nil && (args[1] == true || t.source == ""):
		t.source = name
	case t.source == "" && slices.Contains(list, nil):
		t.source = name + "[]"
	}
	return v
}

// absorb ignores a null that was never read, such as a literal or a field of a whole object that becomes text.
func (t *nullTrace) absorb(v Value, args []Value) Value {
	if depth, _ := args[0].(int); t.absorbed == "" && t.source != "" && hasNull(v, depth) {
		t.absorbed = t.source
	}
	return v
}

func hasNull(v Value, depth int) bool {
	if depth == 0 {
		return v == nil
	}
	switch v := v.(type) {
	case []Value:
		return slices.ContainsFunc(v, func(element Value) bool { return hasNull(element, depth-1) })
	case map[string]Value:
		for _, field := range v {
			if hasNull(field, depth-1) {
				return true
			}
		}
	}
	return v == nil
}

// traceNulls inserts the calls of readFunc and absorbFunc, and reports whether it inserted any of the latter.
func traceNulls(query *gojq.Query) (absorbs bool) {
	skipped := untraced(query)
	absorb := func(depth int) *gojq.Query {
		absorbs = true
		return callOf(absorbFunc, depth)
	}
	names := map[*gojq.Query]string{} // taken first, because the rewriting changes the text of a nested path
	visit(reflect.ValueOf(query), func(q *gojq.Query) { names[q] = sourceName(q) })
	visit(reflect.ValueOf(query), func(q *gojq.Query) {
		if skipped[q] {
			return
		}
		if q.Op == gojq.OpAdd {
			q.Left, q.Right = pipe(q.Left, absorb(0)), pipe(q.Right, absorb(0))
		}
		t := q.Term
		if t == nil {
			return
		}
		if t.Str != nil {
			for i, part := range t.Str.Queries {
				if part.Term.Str == nil { // not literal text
					t.Str.Queries[i] = pipe(part, absorb(maxDepth))
				}
			}
		}
		traced := new(*q)
		switch depth, absorbing := absorbingDepth(t); {
		case absorbing && t.Func != nil && t.Func.Name == "add" && len(t.Func.Args) == 1: // add(f) sums f, not its input
			t.Func.Args[0] = pipe(t.Func.Args[0], absorb(0))
		case absorbing:
			traced = pipe(absorb(depth), traced)
		case names[q] != "":
			traced = pipe(traced, callOf(readFunc, names[q], isPath(t)))
		}
		*q = *traced
	})
	return absorbs
}

// untraced returns the parts of a query whose nulls cannot reach its result: conditions, paths that are deleted or
// assigned to, and a path that has an alternative.
func untraced(query *gojq.Query) map[*gojq.Query]bool {
	skipped := map[*gojq.Query]bool{}
	skip := func(parts ...*gojq.Query) {
		visit(reflect.ValueOf(parts), func(q *gojq.Query) { skipped[q] = true })
	}
	visit(reflect.ValueOf(query), func(i *gojq.If) { skip(i.Cond) })
	visit(reflect.ValueOf(query), func(i *gojq.IfElif) { skip(i.Cond) })
	visit(reflect.ValueOf(query), func(f *gojq.Func) {
		if f.Name == "select" || f.Name == "del" {
			skip(f.Args...)
		}
	})
	visit(reflect.ValueOf(query), func(q *gojq.Query) {
		switch q.Op {
		case gojq.OpEq, gojq.OpNe, gojq.OpAnd, gojq.OpOr:
			skip(q.Left, q.Right)
		case gojq.OpAssign, gojq.OpModify, gojq.OpUpdateAlt:
			skip(q.Left)
		case gojq.OpAlt:
			if plainPath(q.Left) != nil {
				skip(q.Left)
			}
		default:
		}
	})
	return skipped
}

// absorbingDepth reports whether a term is a builtin or a format, such as @csv, that absorbs a null in its input.
func absorbingDepth(t *gojq.Term) (depth int, absorbs bool) {
	if t.Func != nil {
		depth, absorbs = absorbingFuncs[t.Func.Name]
		return depth, absorbs
	}
	return maxDepth, t.Format != "" && t.Str == nil
}

func isPath(t *gojq.Term) bool {
	return t.Index != nil || len(t.SuffixList) > 0 || t.Func != nil && t.Func.Name == requiredFunc
}

// sourceName returns the text of a path, a variable or a function call, and "" for any other query.
func sourceName(q *gojq.Query) string {
	switch t, path := q.Term, plainPath(q); {
	case t == nil || t.Func == nil && !isPath(t):
		return ""
	case path != nil:
		text, _ := spell(path)
		return text
	case t.Func != nil && t.Func.Name == requiredFunc && len(t.Func.Args) > 0 && t.Func.Args[0].Term != nil && t.Func.Args[0].Term.Str != nil:
		return t.Func.Args[0].Term.Str.Str
	}
	return q.Term.String()
}

func pipe(left, right *gojq.Query) *gojq.Query {
	return &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeQuery, Query: &gojq.Query{Left: left, Op: gojq.OpPipe, Right: right}}}
}

func callOf(name string, args ...Value) *gojq.Query {
	f := &gojq.Func{Name: name}
	for _, arg := range args {
		literal, _ := gojq.Parse(string(Encode(arg))) // cannot fail: JSON is valid jq
		f.Args = append(f.Args, literal)
	}
	return &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: f}}
}
