package jq

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// Inputs describes the object that an expression is evaluated on.
type Inputs struct {
	Fields []string // every field that the object can have
	Data   string   // the field with the user's data; errors suggest a path below this field
}

// Check returns an error if the jq expression reads a top-level input field that is not in in.Fields. It skips
// subexpressions that may have another input, such as the right side of a pipe.
func (in Inputs) Check(e *Expr) error {
	query, err := gojq.Parse(e.source)
	if err != nil {
		return fmt.Errorf("invalid jq expression: %w", err)
	}
	var r rootReads
	visit(reflect.ValueOf(query), func(f *gojq.FuncDef) { r.defined = append(r.defined, f.Name) })
	r.query(query)
	for _, name := range r.fields {
		if !slices.Contains(in.Fields, name) {
			return fmt.Errorf("the input has no field %s: did you mean %s? The fields are %s", Selector(name), in.suggest(name), in)
		}
	}
	return nil
}

// String lists the fields as jq paths.
func (in Inputs) String() string { return "." + strings.Join(in.Fields, ", .") }

func (in Inputs) suggest(name string) string {
	for _, field := range in.Fields {
		if strings.EqualFold(field, strings.ReplaceAll(name, "_", "")) {
			return Selector(field) + " or " + Selector(in.Data) + Selector(name)
		}
	}
	if name == "body" {
		return Selector(in.Data)
	}
	return Selector(in.Data) + Selector(name)
}

var identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// Selector returns the jq path of a field.
func Selector(name string) string {
	if identifier.MatchString(name) {
		return "." + name
	}
	return "." + string(Encode(name))
}

// Selects reports whether the expression may read a field of its input by name, as in .a, {a}, $in.a or has("a").
// Unlike with MayRead, using the whole input does not count, and neither does .other.a.
func (e *Expr) Selects(field string) bool {
	if !e.MayRead(field) {
		return false
	}
	var r rootReads
	visitSource(e, r.object)
	visitSource(e, func(p *gojq.PatternObject) {
		r.index(&gojq.Index{Name: strings.TrimPrefix(p.Key, "$"), Str: p.KeyString})
	})
	visitSource(e, func(t *gojq.Term) {
		if r.index(t.Index); t.Index == nil && len(t.SuffixList) > 0 {
			r.index(t.SuffixList[0].Index)
		}
	})
	visitSource(e, func(f *gojq.Func) {
		if f.Name == "has" || f.Name == "getpath" {
			visit(reflect.ValueOf(f.Args), func(s *gojq.String) { r.index(&gojq.Index{Str: s}) })
		}
	})
	return slices.Contains(r.fields, field)
}

// rootReads collects the fields that an expression reads from its original input.
type rootReads struct {
	fields  []string
	defined []string // the expression's own functions, which may shadow builtins
}

// passesInput lists the jq builtins that pass their input unchanged to their first argument, as in select(.a). The
// map's values are their numbers of arguments.
var passesInput = map[string]int{"select": 1, "first": 1, "last": 1, "any": 2, "all": 2}

func (r *rootReads) query(queries ...*gojq.Query) {
	for _, q := range queries {
		switch {
		case q == nil:
		case q.Term != nil:
			r.term(q.Term)
		case q.Op == gojq.OpPipe && len(q.Patterns) == 0:
			r.query(q.Left)
		case !slices.Contains(assignments, q.Op):
			r.query(q.Left, q.Right)
		}
	}
}

// assignments lists the operators that Check skips, because they may create the field that they name.
var assignments = []gojq.Operator{
	gojq.OpAssign, gojq.OpModify, gojq.OpUpdateAdd, gojq.OpUpdateSub, gojq.OpUpdateMul, gojq.OpUpdateDiv, gojq.OpUpdateMod, gojq.OpUpdateAlt,
}

func (r *rootReads) term(t *gojq.Term) {
	switch {
	case t.Index != nil:
		r.index(t.Index)
	case t.Query != nil:
		r.query(t.Query)
	case t.Str != nil:
		r.query(t.Str.Queries...)
	case t.Array != nil:
		r.query(t.Array.Query)
	case t.Object != nil:
		r.object(t.Object)
	case t.Unary != nil:
		r.term(t.Unary.Term)
	case t.Try != nil:
		r.query(t.Try.Body)
	case t.If != nil:
		r.query(t.If.Cond, t.If.Then, t.If.Else)
		for _, branch := range t.If.Elif {
			r.query(branch.Cond, branch.Then)
		}
	case t.Func != nil:
		if arity, ok := passesInput[t.Func.Name]; ok && arity == len(t.Func.Args) && !slices.Contains(r.defined, t.Func.Name) {
			r.query(t.Func.Args[0])
		}
	}
}

func (r *rootReads) object(o *gojq.Object) {
	for _, field := range o.KeyVals {
		r.query(field.KeyQuery, field.Val)
		if field.Val == nil && !strings.HasPrefix(field.Key, "$") { // {a} is short for {a: .a}
			r.index(&gojq.Index{Name: field.Key, Str: field.KeyString})
		}
	}
}

func (r *rootReads) index(i *gojq.Index) {
	if name, ok := constantName(i); ok {
		r.fields = append(r.fields, name)
	}
}

// constantName returns the name in .a, ."a" or .["a"].
func constantName(i *gojq.Index) (string, bool) {
	if i == nil {
		return "", false
	}
	name := i.Str
	if s := i.Start; !i.IsSlice && s != nil && s.Term != nil && s.Term.Type == gojq.TermTypeString && len(s.Term.SuffixList) == 0 {
		name = s.Term.Str
	}
	if name != nil && len(name.Queries) == 0 {
		return name.Str, true
	}
	return i.Name, i.Name != ""
}
