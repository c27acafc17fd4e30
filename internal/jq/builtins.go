package jq

import (
	_ "embed"
	"reflect"
	"slices"
	"sync"

	"github.com/itchyny/gojq"
)

// limitedPrefix starts the name of every function that this package adds to a query.
const limitedPrefix = "__"

//go:embed builtins.jq
var builtinsSource string

var limitedBuiltins = sync.OnceValue(func() []*gojq.FuncDef {
	query, err := gojq.Parse(builtinsSource + ".")
	if err != nil {
		panic(err)
	}
	rewrite(query)
	return query.FuncDefs
})

type signature struct {
	name  string
	arity int
}

// hasLimitedForm reports whether this package replaces the jq builtin s with a version that enforces the resource
// limits. The replacements are in builtins.jq and in the operations map.
func (s signature) hasLimitedForm() bool {
	return slices.Contains(operations[s.name].arities, s.arity) || slices.ContainsFunc(limitedBuiltins(), func(f *gojq.FuncDef) bool {
		return f.Name == limitedPrefix+s.name && len(f.Args) == s.arity
	})
}

// addLimits rewrites a query so that it reports its use of memory and steps to the meter, which limits them. For
// each builtin that the query calls, it adds a definition that calls a metered version, such as __map for map.
// The query's own definitions come last, so they still take precedence.
func addLimits(query *gojq.Query) {
	visit(reflect.ValueOf(query), separateSteps)
	visit(reflect.ValueOf(query), markCondition)
	rewrite(query)
	visit(reflect.ValueOf(query), limitRecursion)

	called := map[signature]bool{}
	note := func(f *gojq.Func) { called[signature{f.Name, len(f.Args)}] = true }
	define := func(f *gojq.FuncDef) {
		query.FuncDefs = slices.Insert(query.FuncDefs, 0, f)
		visit(reflect.ValueOf(f), note)
	}
	var replaced []signature
	visit(reflect.ValueOf(query), func(f *gojq.Func) {
		if s := (signature{f.Name, len(f.Args)}); !called[s] && s.hasLimitedForm() {
			replaced = append(replaced, s)
		}
		note(f)
	})
	for _, s := range replaced {
		names := []string{"f1", "f2", "f3", "f4"}[:s.arity]
		var args []*gojq.Query
		for _, name := range names {
			args = append(args, fill(name))
		}
		define(&gojq.FuncDef{Name: s.name, Args: names, Body: call(s.name, args...)})
	}
	for _, f := range slices.Backward(limitedBuiltins()) {
		if called[signature{f.Name, len(f.Args)}] {
			define(f)
		}
	}
	if hasAlternativePatterns(query) {
		define(&gojq.FuncDef{Name: limitedPrefix + "shouldCut", Body: fill(`false`)})
	}
}
