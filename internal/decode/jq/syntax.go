package jq

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// visit calls f for every node of type T in a syntax tree, children first.
func visit[T any](v reflect.Value, f func(*T)) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() || !v.CanInterface() {
			return
		}
		visit(v.Elem(), f)
		if node, ok := v.Interface().(*T); ok {
			f(node)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			visit(v.Field(i), f)
		}
	case reflect.Slice:
		for i := range v.Len() {
			visit(v.Index(i), f)
		}
	}
}

var impure = []string{"now", "localtime", "strflocaltime", "env", "$ENV"}

func checkPure(query *gojq.Query) (err error) {
	visit(reflect.ValueOf(query), func(f *gojq.Func) {
		if slices.Contains(impure, f.Name) {
			err = fmt.Errorf("%s is not available, because the result must be the same on every attempt and every worker", f.Name)
		}
	})
	return err
}

const requiredFunc = "_required"

// plainPath returns the steps of q if it is a name followed by constant names and array
// indexes, such as .a["b-c"][0]. Otherwise it returns nil.
func plainPath(q *gojq.Query) (p []*gojq.Index) {
	switch t := q.Term; {
	case t == nil || len(q.FuncDefs) > 0:
		return nil
	case t.Index != nil:
		p = append(p, t.Index)
	case t.Query != nil:
		p = plainPath(t.Query)
	}
	if p == nil {
		return nil
	}
	for _, suffix := range q.Term.SuffixList {
		p = append(p, suffix.Index) // Index is nil for the jq suffixes "?" and "[]"
	}
	for n, i := range p {
		if _, named := constantName(i); !named && (n == 0 || arrayIndex(i) == "") {
			return nil
		}
	}
	return p
}

// arrayIndex returns the integer in .[0] or .[-1], or "".
func arrayIndex(i *gojq.Index) string {
	if i == nil || i.IsSlice || i.Start == nil || i.Start.Term == nil || len(i.Start.Term.SuffixList) > 0 {
		return ""
	}
	sign, t := "", i.Start.Term
	if t.Unary != nil && t.Unary.Op == gojq.OpSub {
		sign, t = "-", t.Unary.Term
	}
	if t.Number == "" || len(t.SuffixList) > 0 || strings.Trim(t.Number, "0123456789") != "" {
		return ""
	}
	return sign + t.Number
}

// spell returns a result of plainPath as text, and each of its steps as JSON.
func spell(path []*gojq.Index) (text string, steps []string) {
	for _, i := range path {
		if name, named := constantName(i); named {
			text, steps = text+Selector(name), append(steps, string(Encode(name)))
		} else {
			text, steps = text+"["+arrayIndex(i)+"]", append(steps, arrayIndex(i))
		}
	}
	return text, steps
}

// requirePaths rewrites query so that a missing path such as .a.b is an error instead of null. It considers each path
// that is the whole expression, an object's value or part of a string. The callback "selected" chooses which of those
// paths are rewritten.
func requirePaths(query *gojq.Query, selected func(*gojq.Query) bool) {
	if selected == nil {
		return
	}
	rewrite := func(q, otherwise *gojq.Query) *gojq.Query {
		p := plainPath(q)
		if p == nil || !selected(q) {
			return otherwise
		}
		text, steps := spell(p)
		call, _ := gojq.Parse(fmt.Sprintf("%s(%s; [%s])", requiredFunc, Encode(text), strings.Join(steps, ","))) // cannot fail: the arguments are valid JSON
		return call
	}
	visit(reflect.ValueOf(query), func(field *gojq.ObjectKeyVal) {
		if field.Val != nil {
			field.Val = rewrite(field.Val, field.Val)
		} else if !strings.HasPrefix(field.Key, "$") { // {a} is short for {a: .a}
			field.Val = rewrite(&gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeIndex, Index: &gojq.Index{Name: field.Key, Str: field.KeyString}}}, nil)
		}
	})
	visit(reflect.ValueOf(query), func(s *gojq.String) {
		for _, part := range s.Queries {
			if t := part.Term; t != nil && t.Query != nil {
				t.Query = rewrite(t.Query, t.Query)
			}
		}
	})
	*query = *rewrite(query, query)
}

// MissingError reports that an expression from [CompileStrict] reads a path, such as .a.b, that its input lacks.
type MissingError struct{ Path string }

func (e MissingError) Error() string {
	return fmt.Sprintf("%s is missing (if it is optional, write (%[1]s // DEFAULT))", e.Path)
}

// required returns the value at a path of field names and indexes, such as .items[0].id, or an error if there is
// none. args[0] is the path as text, and args[1] lists its field names and indexes.
func required(v Value, args []Value) Value {
	// The jq calls that requirePaths generates always pass an array. Any other type panics, and becomes ErrInternal.
	steps := args[1].([]Value)
	for _, step := range steps {
		found := false
		switch parent := v.(type) {
		case map[string]Value:
			name, _ := Text(step)
			v, found = parent[name]
		case []Value:
			if i, isIndex := step.(int); isIndex && -len(parent) <= i && i < len(parent) {
				v, found = parent[(i+len(parent))%len(parent)], true
			}
		}
		if !found {
			text, _ := args[0].(string)
			return MissingError{text}
		}
	}
	return v
}

// visitSource calls f for each syntax node of type T in the expression as the user wrote it, before requirePaths
// inserted its checks.
func visitSource[T any](e *Expr, f func(*T)) {
	query, _ := gojq.Parse(e.source) // cannot fail: compile has parsed the same source
	visit(reflect.ValueOf(query), f)
}

// Reads is like MayRead, but the last name in the path must also appear in the expression. For the name "a", that can
// be a field (.a), a pattern (. as {$a}) or a whole string (has("a")).
func (e *Expr) Reads(path ...string) bool {
	var names []string
	visitSource(e, func(i *gojq.Index) { names = append(names, i.Name) })
	visitSource(e, func(s *gojq.String) { names = append(names, s.Str) })
	visitSource(e, func(p *gojq.PatternObject) { names = append(names, strings.TrimPrefix(p.Key, "$")) })
	visitSource(e, func(field *gojq.ObjectKeyVal) {
		if field.Val == nil {
			names = append(names, field.Key)
		}
	})
	return e.MayRead(path...) && slices.Contains(names, path[len(path)-1])
}

// HandlesNull reports whether the jq expression seems to allow for a missing value, as with "//", select or has.
func (e *Expr) HandlesNull() (handles bool) {
	visitSource(e, func(q *gojq.Query) { handles = handles || q.Op == gojq.OpAlt || q.Op == gojq.OpUpdateAlt })
	visitSource(e, func(t *gojq.Term) {
		tests := t.Func != nil && (t.Func.Name == "select" || t.Func.Name == "has")
		handles = handles || tests || t.If != nil || t.Try != nil || t.Type == gojq.TermTypeNull
	})
	return handles
}

// Fields splits an expression that constructs an object into one expression per value, compiled with
// CompileStrict. It also splits nested objects. For any other expression, it returns only e.
func (e *Expr) Fields() (fields []*Expr) {
	query, _ := gojq.Parse(e.source) // cannot fail: compile has parsed the same source
	if len(query.FuncDefs) > 0 || query.Term == nil || query.Term.Object == nil || len(query.Term.SuffixList) > 0 {
		return []*Expr{e}
	}
	for _, field := range query.Term.Object.KeyVals {
		if field.Val == nil {
			continue
		}
		if value, err := CompileStrict(field.Val.String()); err == nil {
			fields = append(fields, value.Fields()...)
		}
	}
	return fields
}
