package jq

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// need describes the parts of a JSON value that an expression can observe, and that must therefore be decoded. A nil
// *need means that nothing is needed. An empty need means that a scalar is needed in full, but that of an array or
// object only the type is needed.
type need struct {
	whole  bool
	fields map[string]*need
	items  *need // what is needed of every element or field; if set, the length and field names are needed too
}

var (
	whole   = &need{whole: true}
	surface = &need{}
)

func union(needs ...*need) (sum *need) {
	for _, n := range needs {
		switch {
		case n == nil || n == sum:
		case n.whole:
			return whole
		case sum == nil:
			sum = n
		default:
			fields := map[string]*need{}
			maps.Copy(fields, sum.fields)
			for name, field := range n.fields {
				fields[name] = union(fields[name], field)
			}
			sum = &need{fields: fields, items: union(sum.items, n.items)}
		}
	}
	return sum
}

func (n *need) field(name string) *need { return union(n.fields[name], n.element()) }

func (n *need) element() *need {
	if n.whole {
		return whole
	}
	return n.items
}

// MayRead reports whether the expression can observe the part of its input at a path of
// field names and array indexes. It returns true if it cannot be sure.
func (e *Expr) MayRead(path ...string) bool {
	n := e.reads
	for _, name := range path {
		if n == nil {
			break
		}
		n = n.field(name)
	}
	return n != nil
}

// NamedFields returns, sorted, the names that the expression looks up in a field of its
// input, such as id in .payload.id. It may miss some names.
func (e *Expr) NamedFields(field string) (names []string) {
	if e.reads != nil && e.reads.fields[field] != nil {
		names = slices.Collect(maps.Keys(e.reads.fields[field].fields))
	}
	// e.reads lacks the names in jq syntax that needOf does not analyse, so search the syntax tree too.
	visitSource(e, func(t *gojq.Term) {
		if first, _ := constantName(t.Index); first == field && len(t.SuffixList) > 0 {
			if name, ok := constantName(t.SuffixList[0].Index); ok && e.MayRead(field, name) {
				names = append(names, name)
			}
		}
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// Index is one segment of a path into a JSON value: a named field, or any element of a collection.
type Index struct {
	Name    string
	Element bool
}

// Paths returns the paths that the expression reads under the given part of its input. For the expression
// .payload.a.b, Paths("payload") returns the path a.b. It may miss some paths.
func (e *Expr) Paths(below ...string) (paths [][]Index) {
	// If the expression builds an object, analyse each of its fields separately. In {x: .a, y: .a.b}, x reads
	// all of .a, which would otherwise hide the path .a.b.
	for _, part := range e.Fields() {
		n := part.reads
		for _, name := range below {
			if n != nil {
				n = n.fields[name]
			}
		}
		paths = n.appendPaths(paths, nil)
	}
	return paths
}

func (n *need) appendPaths(paths [][]Index, path []Index) [][]Index {
	if n == nil {
		return paths
	}
	if path = slices.Clip(path); len(path) > 0 {
		paths = append(paths, path)
	}
	for _, name := range slices.Sorted(maps.Keys(n.fields)) {
		paths = n.fields[name].appendPaths(paths, append(path, Index{Name: name}))
	}
	// n.items alone does not show that the value is an array: the jq builtins length and keys set it too, and they also
	// accept objects. So report array elements only if the query reads something inside them.
	if n.items != nil && (n.items.fields != nil || n.items.items != nil) {
		paths = n.items.appendPaths(paths, append(path, Index{Element: true}))
	}
	return paths
}

// needOf returns the parts of its input that a jq query reads, so that only those have to be decoded.
func needOf(query *gojq.Query) *need {
	shadows := false // the query defines a function, which may shadow a builtin
	visit(reflect.ValueOf(query), func(*gojq.FuncDef) { shadows = true })
	if shadows {
		return whole
	}
	return whole.query(query)
}

// query returns the parts of its input that the jq query q reads, given that the parts n of its output are used.
// Like the methods below, it returns the whole input for any syntax that it does not know.
func (n *need) query(q *gojq.Query) *need {
	switch {
	case q == nil:
		return surface
	case q.Term != nil:
		return n.term(q.Term)
	case len(q.Patterns) > 0:
		return union(whole.query(q.Left), n.query(q.Right))
	}
	operand := whole
	switch q.Op {
	case gojq.OpPipe:
		return n.query(q.Right).query(q.Left)
	case gojq.OpComma, gojq.OpAlt:
		operand = n
	case gojq.OpAnd, gojq.OpOr:
		operand = surface
	case gojq.OpEq, gojq.OpNe:
		if q.Left.String() == "null" || q.Right.String() == "null" {
			operand = surface
		}
	case gojq.OpAdd, gojq.OpSub, gojq.OpMul, gojq.OpDiv, gojq.OpMod, gojq.OpGt, gojq.OpLt, gojq.OpGe, gojq.OpLe:
	default:
		return whole
	}
	return union(operand.query(q.Left), operand.query(q.Right))
}

func (n *need) term(t *gojq.Term) *need {
	// An index can itself be an expression, such as .k in .a[.k]. computed collects what those expressions read.
	var computed *need
	for i := len(t.SuffixList) - 1; i >= 0; i-- {
		switch suffix := t.SuffixList[i]; {
		case suffix.Iter:
			n = &need{items: n}
		case suffix.Index != nil:
			var key *need
			n, key = n.index(suffix.Index)
			if key != nil && key != surface && i+1 < len(t.SuffixList) && t.SuffixList[i+1].Optional {
				// In .a[f], the expression f reads the same input as .a does. But in .a[f]?, f reads the value of .a.
				// That case is not analysed, so decode everything.
				return whole
			}
			computed = union(computed, key)
		}
	}
	return union(computed, n.primary(t))
}

func (n *need) primary(t *gojq.Term) *need {
	switch t.Type {
	case gojq.TermTypeIdentity:
		return n
	case gojq.TermTypeNull, gojq.TermTypeTrue, gojq.TermTypeFalse, gojq.TermTypeNumber:
		return surface
	case gojq.TermTypeIndex:
		return union(n.index(t.Index))
	case gojq.TermTypeQuery:
		return n.query(t.Query)
	case gojq.TermTypeUnary:
		return whole.term(t.Unary.Term)
	case gojq.TermTypeString:
		return needOfString(t.Str)
	case gojq.TermTypeArray:
		return union(surface, n.element()).query(t.Array.Query)
	case gojq.TermTypeObject:
		return needOfObject(t.Object)
	case gojq.TermTypeReduce:
		return union(whole.query(t.Reduce.Query), whole.query(t.Reduce.Start))
	case gojq.TermTypeIf:
		sum := union(surface.query(t.If.Cond), n.query(t.If.Then), n.query(t.If.Else))
		for _, branch := range t.If.Elif {
			sum = union(sum, surface.query(branch.Cond), n.query(branch.Then))
		}
		if t.If.Else == nil {
			return union(sum, n)
		}
		return sum
	case gojq.TermTypeFunc:
		return n.call(t.Func)
	}
	return whole
}

// index returns what must be decoded for an index operation, such as [.k] in .a[.k]. The first result is what is needed
// of the indexed value (.a). The second is what the expression in the brackets (.k) needs of its own input.
func (n *need) index(i *gojq.Index) (indexed, key *need) {
	switch name, constant := constantName(i); {
	case constant:
		return &need{fields: map[string]*need{name: n}}, nil
	case !i.IsSlice && i.Start != nil && i.Start.Term != nil && i.Start.Term.Type == gojq.TermTypeNumber:
		return &need{items: n}, nil
	}
	return whole, union(needOfString(i.Str), whole.query(i.Start), whole.query(i.End))
}

func needOfString(s *gojq.String) *need {
	sum := surface
	if s != nil {
		for _, part := range s.Queries {
			sum = union(sum, whole.query(part))
		}
	}
	return sum
}

func needOfObject(o *gojq.Object) *need {
	sum := surface
	for _, field := range o.KeyVals {
		sum = union(sum, needOfString(field.KeyString), whole.query(field.KeyQuery), whole.query(field.Val))
		if field.Val == nil { // {a} is short for {a: .a}
			sum = union(sum, union(whole.index(&gojq.Index{Name: field.Key, Str: field.KeyString})))
		}
	}
	return sum
}

func (n *need) call(f *gojq.Func) *need {
	is := func(arity int, names string) bool {
		return len(f.Args) == arity && strings.Contains(" "+names+" ", " "+f.Name+" ")
	}
	switch {
	case strings.HasPrefix(f.Name, "$") || is(0, "type not empty"):
		return surface
	case is(0, "length keys any all"):
		return &need{items: surface}
	case is(0, "first last"):
		return &need{items: n}
	case is(1, "has"):
		return union(&need{items: surface}, whole.query(f.Args[0]))
	case is(2, "IN"):
		return union(whole.query(f.Args[0]), whole.query(f.Args[1]))
	case is(1, "select"):
		return union(n, surface.query(f.Args[0]))
	case is(1, "first last"):
		return n.query(f.Args[0])
	case is(1, "map"):
		return &need{items: union(surface, n.element()).query(f.Args[0])}
	case is(1, "any all"):
		return &need{items: surface.query(f.Args[0])}
	case is(2, "any all"):
		return surface.query(f.Args[1]).query(f.Args[0])
	}
	return whole
}
