package jq

import (
	"reflect"
	"strconv"

	"github.com/itchyny/gojq"
)

// Alternatives splits a condition at its "or" operators, so that the condition is true if any part is true.
// For example, ".a or (.b | .c or .d)" has the parts ".a", ".b | .c" and ".b | .d".
func (e *Expr) Alternatives() []*Expr {
	parts := alternatives(e.query)
	if len(parts) == 1 {
		return []*Expr{e}
	}
	all := make([]*Expr, len(parts))
	for i, part := range parts {
		var err error
		if all[i], err = Compile(part.String()); err != nil {
			return []*Expr{e}
		}
	}
	return all
}

func alternatives(q *gojq.Query) (parts []*gojq.Query) {
	switch {
	case q.Op == gojq.OpOr:
		parts = append(alternatives(q.Left), alternatives(q.Right)...)
	case q.Op == gojq.OpPipe:
		for _, right := range alternatives(q.Right) {
			parts = append(parts, &gojq.Query{Left: q.Left, Op: q.Op, Patterns: q.Patterns, Right: right})
		}
	case q.Term != nil && q.Term.Type == gojq.TermTypeQuery && len(q.Term.SuffixList) == 0:
		parts = alternatives(q.Term.Query)
	default:
		return []*gojq.Query{q}
	}
	for i, part := range parts {
		parts[i] = &gojq.Query{FuncDefs: q.FuncDefs, Term: &gojq.Term{Type: gojq.TermTypeQuery, Query: part}}
	}
	return parts
}

// Compared lists the integers that an expression compares a field with.
type Compared struct {
	Equal   []int // the integers that are compared using == or IN
	Unequal []int // by !=
	AtLeast []int // the lower limits: 500 for both ">= 500" and "> 499"
}

// Compares returns the expression's comparisons of an input field with integer literals, such as
// ".status == 409".
func (e *Expr) Compares(field string) (c Compared) {
	// The search below matches fields by name alone, so it would mistake ".body | .status" for the input's .status. So
	// do not search an expression that cannot read the input's field.
	if !e.MayRead(field) {
		return c
	}
	visit(reflect.ValueOf(e.query), func(q *gojq.Query) {
		switch {
		case q.Op == gojq.OpEq && isField(q.Right, field):
			c.Equal = append(c.Equal, integers(q.Left)...)
		case !isField(q.Left, field):
			if args := argumentsOfIN(q); len(args) == 2 && isField(args[0], field) {
				c.Equal = append(c.Equal, integers(args[1])...)
			}
		case q.Op == gojq.OpEq:
			c.Equal = append(c.Equal, integers(q.Right)...)
		case q.Op == gojq.OpNe:
			c.Unequal = append(c.Unequal, integers(q.Right)...)
		case q.Op == gojq.OpGe:
			c.AtLeast = append(c.AtLeast, integers(q.Right)...)
		case q.Op == gojq.OpGt:
			for _, n := range integers(q.Right) {
				c.AtLeast = append(c.AtLeast, n+1)
			}
		case q.Op == gojq.OpPipe && len(q.Patterns) == 0:
			first := q.Right
			for first.Left != nil {
				first = first.Left
			}
			if args := argumentsOfIN(first); len(args) == 1 {
				c.Equal = append(c.Equal, integers(args[0])...)
			}
		}
	})
	return c
}

func isField(q *gojq.Query, field string) bool {
	if q == nil || q.Term == nil || q.Term.Index == nil || len(q.Term.SuffixList) > 0 {
		return false
	}
	name, _ := constantName(q.Term.Index)
	return name == field
}

func argumentsOfIN(q *gojq.Query) []*gojq.Query {
	if q.Term == nil || q.Term.Func == nil || q.Term.Func.Name != "IN" {
		return nil
	}
	return q.Term.Func.Args
}

// integers returns the integer literals in a list such as 404, 500.
func integers(q *gojq.Query) []int {
	if q.Op == gojq.OpComma {
		return append(integers(q.Left), integers(q.Right)...)
	}
	if q.Term != nil {
		if n, err := strconv.Atoi(q.Term.Number); err == nil {
			return []int{n}
		}
	}
	return nil
}
