package jq

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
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

var plainPath = regexp.MustCompile(`^\.[A-Za-z_]\w*(\.[A-Za-z_]\w*|\[\d+\])*$`)

// requirePaths replaces the paths that CompileStrict describes by calls of required.
func requirePaths(query *gojq.Query) {
	rewrite := func(path string, otherwise *gojq.Query) *gojq.Query {
		if !plainPath.MatchString(path) {
			return otherwise
		}
		argument := &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeString, Str: &gojq.String{Str: path}}}
		return &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: requiredFunc, Args: []*gojq.Query{argument}}}}
	}
	visit(reflect.ValueOf(query), func(field *gojq.ObjectKeyVal) {
		path := "." + field.Key // {a} is short for {a: .a}
		if field.Val != nil {
			path = field.Val.String()
		}
		field.Val = rewrite(path, field.Val)
	})
	visit(reflect.ValueOf(query), func(s *gojq.String) {
		for _, part := range s.Queries {
			if t := part.Term; t != nil && t.Query != nil {
				t.Query = rewrite(t.Query.String(), t.Query)
			}
		}
	})
	*query = *rewrite(query.String(), query)
}

// MissingError reports that the input of a strict expression lacks a plain path.
type MissingError struct{ Path string }

func (e MissingError) Error() string {
	return fmt.Sprintf("%s is missing (if it is optional, write (%[1]s // DEFAULT))", e.Path)
}

// required returns the value at a plain path, or an error if there is none.
func required(v Value, args []Value) Value {
	path, _ := args[0].(string)
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '.' || r == '[' || r == ']' }) {
		found := false
		switch parent := v.(type) {
		case map[string]Value:
			v, found = parent[name]
		case []Value:
			if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(parent) {
				v, found = parent[i], true
			}
		}
		if !found {
			return MissingError{path}
		}
	}
	return v
}

// Fields splits an expression that constructs an object, at any depth, into the
// expressions of its values. Any other expression is its own only field.
func Fields(source string) []string {
	query, err := gojq.Parse(source)
	if err != nil || len(query.FuncDefs) > 0 || query.Term == nil || query.Term.Object == nil || len(query.Term.SuffixList) > 0 {
		return []string{source}
	}
	var fields []string
	for _, field := range query.Term.Object.KeyVals {
		if field.Val != nil {
			fields = append(fields, Fields(field.Val.String())...)
		}
	}
	return fields
}
