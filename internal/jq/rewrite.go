package jq

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// rewrite inserts calls into a jq query's syntax tree that report its resource use to the meter, which enforces
// the limits. The results do not change. The inserted functions, named __*, are in program.go and builtins.jq.
func rewrite(query *gojq.Query) {
	root := reflect.ValueOf(query)
	visit(root, func(q *gojq.Query) {
		if q.Op != 0 && operations[q.Op.String()].estimate != nil && mayFork(q) {
			q.Left, q.Right = scoped(q.Left), scoped(q.Right)
		}
	})
	visit(root, func(t *gojq.Term) {
		if t.Str != nil && len(t.Str.Queries) > 0 {
			*t = gojq.Term{Type: gojq.TermTypeQuery, Query: concatenation(t.Str, t.Format), SuffixList: t.SuffixList}
		}
	})
	visit(root, func(name *gojq.String) { // the remaining interpolated strings are field names
		if len(name.Queries) > 0 {
			*name = gojq.String{Queries: []*gojq.Query{fill(`A`, concatenation(name, ""))}}
		}
	})
	visit(root, func(field *gojq.ObjectKeyVal) { field.Val = scoped(field.Val) })
	visit(root, func(q *gojq.Query) {
		if len(q.Patterns) > 0 {
			q.Left = fill(`A | __bind`, scoped(q.Left))
		}
		if len(q.Patterns) > 1 { // gojq may backtrack to the next pattern of a ?// operator
			q.Left = fill(`A | __fork`, q.Left)
		}
	})
	visit(root, rewriteTerm)
	// The commas of a literal array such as [1, 2] need no check against the evaluation's limits. The following visit
	// finds only literal arrays, because rewriteTerm has wrapped the elements of every other array.
	inLiteral := map[*gojq.Query]bool{}
	visit(root, func(a *gojq.Array) {
		for q := a.Query; q != nil && q.Op == gojq.OpComma; q = q.Left {
			inLiteral[q] = true
		}
	})
	visit(root, func(q *gojq.Query) {
		if limited := limitedOperator(q.Left, q.Op, q.Right); limited != nil && !inLiteral[q] {
			*q = gojq.Query{FuncDefs: q.FuncDefs, Term: limited.Term}
		}
	})
	visit(root, func(t *gojq.Term) {
		if t.Func != nil && t.Func.Name == limitedPrefix+"cut" {
			*t = *fill(cutTemplate, t.Func.Args[0]).Term
		}
	})
}

// scoped rewrites a pipeline such as (map(f) | length), so that its intermediate values stop counting towards the
// memory limit once it has its result.
func scoped(q *gojq.Query) *gojq.Query {
	for inner := q; inner != nil; inner = inner.Term.Query {
		if inner.Op == gojq.OpPipe {
			return call("scoped", q)
		} else if inner.Term == nil {
			break
		}
	}
	return q
}

// fill parses a jq expression, after wrapping it in parentheses. It replaces the placeholders A, B and C with
// parts[0], parts[1] and parts[2].
func fill(template string, parts ...*gojq.Query) *gojq.Query {
	query, err := gojq.Parse("(" + template + ")")
	if err != nil {
		panic(err)
	}
	visit(reflect.ValueOf(query), func(t *gojq.Term) {
		if t.Func != nil && len(t.Func.Name) == 1 {
			*t = gojq.Term{Type: gojq.TermTypeQuery, Query: parts[t.Func.Name[0]-'A']}
		}
	})
	return query
}

// concatenation turns @uri "a\(.b)" into "a" + (.b | @uri).
func concatenation(s *gojq.String, format string) (sum *gojq.Query) {
	prefix, _, _ := strings.Cut(s.String(), `"`) // since gojq 0.12.21, s prints its format, such as @uri, before the quote
	for _, part := range s.Queries {
		if part.Term.Str == nil {
			part = fill(`A | `+cmp.Or(format, prefix, "tostring"), part)
		}
		if sum != nil {
			part = fill(`A + B`, sum, part)
		}
		sum = part
	}
	return sum
}

func rewriteTerm(t *gojq.Term) {
	first, suffixes := *t, t.SuffixList
	if first.SuffixList = nil; first.Index != nil {
		first, suffixes = gojq.Term{Type: gojq.TermTypeIdentity}, append([]*gojq.Suffix{{Index: first.Index}}, suffixes...)
	}
	q := limitedTerm(&first)
	for i := 0; i < len(suffixes); i++ {
		switch limited := limitedSuffix(q, suffixes[i]); {
		case limited == nil && q.Term.Type == gojq.TermTypeIdentity && i == 0 && suffixes[i].Index != nil:
			q.Term = &gojq.Term{Type: gojq.TermTypeIndex, Index: suffixes[i].Index}
		case limited == nil:
			q.Term.SuffixList = append(q.Term.SuffixList, suffixes[i])
		case i+1 < len(suffixes) && suffixes[i+1].Optional: // ? covers only the last suffix
			q = fill(`A | try B`, q, limitedSuffix(fill(`.`), suffixes[i]))
			i++
		default:
			q = limited
		}
	}
	if t.Try != nil || t.Label != nil || slices.ContainsFunc(suffixes, func(s *gojq.Suffix) bool { return s.Optional }) {
		q = fill(`__fork | A`, q)
	}
	*t = *q.Term
}

// limitedTerm rewrites a jq term so that its evaluation counts against the resource limits. The term has no
// suffix, such as [0] or ?.
func limitedTerm(t *gojq.Term) *gojq.Query {
	q := &gojq.Query{Term: t}
	switch {
	case t.Type == gojq.TermTypeRecurse:
		return fill(`recurse`)
	case t.Str == nil && operations[t.Format].estimate != nil:
		return call(t.Format)
	case t.Array != nil && !isLiteral(t):
		return fill(`__open as $__r | [A | __collect($__r)] | __close($__r)`, t.Array.Query)
	case (t.Object != nil || t.Unary != nil) && !isLiteral(t):
		return fill(`A | __new`, q)
	case t.Try != nil && t.Try.Catch != nil:
		t.Try.Catch = fill(`__new | A`, t.Try.Catch)
	case t.Reduce != nil:
		start := t.Reduce.Start
		t.Reduce.Start, t.Reduce.Update = fill(`$__start`), fill(`A | __carry($__r)`, t.Reduce.Update)
		return fill(`A as $__start | __open as $__r | B | __close($__r)`, start, q)
	case t.Foreach != nil:
		start := t.Foreach.Start
		t.Foreach.Start, t.Foreach.Update = fill(`$__start`), fill(`A | __carry($__r)`, t.Foreach.Update)
		return fill(`A as $__start | __open as $__r | B`, start, q)
	}
	return q
}

var literalTypes = []gojq.TermType{
	gojq.TermTypeNull, gojq.TermTypeTrue, gojq.TermTypeFalse, gojq.TermTypeNumber, gojq.TermTypeUnary,
	gojq.TermTypeString, gojq.TermTypeArray, gojq.TermTypeObject,
}

// isLiteral reports whether a term is plain JSON, which is allocated only once.
func isLiteral(term *gojq.Term) bool {
	is, root := term != nil, reflect.ValueOf(term)
	visit(root, func(t *gojq.Term) { is = is && slices.Contains(literalTypes, t.Type) && len(t.SuffixList) == 0 })
	visit(root, func(q *gojq.Query) { is = is && (q.Term != nil || q.Op == gojq.OpComma) })
	visit(root, func(f *gojq.ObjectKeyVal) { is = is && f.Val != nil && !strings.HasPrefix(f.Key, "$") })
	return is
}

// limitedSuffix returns q followed by a suffix such as [] or [k], rewritten so that its cost counts towards the
// expression's resource limits. It returns nil if the suffix needs no rewriting.
func limitedSuffix(q *gojq.Query, s *gojq.Suffix) *gojq.Query {
	switch i := s.Index; {
	case s.Iter:
		return fill(`A | __open as $__r | __iterating | .[] | __rewind($__r)`, q)
	case i != nil && i.IsSlice:
		q = fill(`A | __indexing({})`, q)
		q.Term.SuffixList = []*gojq.Suffix{s}
		return q
	case i != nil && i.Start != nil && !isLiteral(i.Start.Term):
		return fill(`B as $__key | A | __indexing($__key) | .[$__key]`, q, i.Start)
	}
	return nil
}

var updates = map[gojq.Operator]gojq.Operator{
	gojq.OpUpdateAdd: gojq.OpAdd, gojq.OpUpdateSub: gojq.OpSub, gojq.OpUpdateMul: gojq.OpMul,
	gojq.OpUpdateDiv: gojq.OpDiv, gojq.OpUpdateMod: gojq.OpMod,
}

// limitedOperator rewrites the jq expression "left op right" so that its cost counts towards the evaluation's limits.
// It returns nil if op needs no limit.
func limitedOperator(left *gojq.Query, op gojq.Operator, right *gojq.Query) *gojq.Query {
	// In this template, B is the assignment, A its target paths, and C the assigned value. Before B runs, the cost of
	// each path counts against the evaluation's limits. The try ignores an invalid path, so that B reports gojq's
	// own error.
	const assignment = `__open as $__r | ((try __path(A)) as $__p | __assigning($__r; $__p; C) | empty), B | __close($__r)`
	switch {
	case left == nil:
	case op == gojq.OpComma:
		return fill(`__open as $__r | A, (C | B)`, left, right, inOwnFrame(fill(`__drop($__r)`)))
	case op == gojq.OpAlt:
		return fill(`__open as $__r | __fork | A // (__drop($__r) | B)`, left, right)
	case op == gojq.OpAssign && plainPath(left) != nil: // gojq also compiles this case to setpath
		return call("setpath", fill(pathLiteral(plainPath(left))), right)
	case op == gojq.OpAssign:
		return fill(`A as $__x | B`, right, fill(assignment, left, fill(`A = $__x`, left), fill(`$__x`)))
	case op == gojq.OpModify:
		return fill(assignment, left, fill(`__rewind($__r) | A |= (B | __collect($__r))`, left, right), fill(`null`))
	case op == gojq.OpUpdateAlt:
		return fill(`A as $__x | B`, right, limitedOperator(left, gojq.OpModify, fill(`. // $__x`)))
	case updates[op] != 0:
		return fill(`A as $__x | B`, right, limitedOperator(left, gojq.OpModify, call(updates[op].String(), fill(`.`), fill(`$__x`))))
	case operations[op.String()].estimate != nil:
		return call(op.String(), left, right)
	}
	return nil
}

// call builds the jq syntax that calls this package's resource-limited replacement for a builtin, format or operator.
func call(name string, args ...*gojq.Query) *gojq.Query {
	return &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: limitedPrefix + name, Args: args}}}
}
