package jq

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/itchyny/gojq"
)

// A user's module may select a newer gojq, whose internals the meter does not know. A simple expression then
// runs on unchanged gojq code. Any other is rejected when it is compiled, so the worker does not start, and
// no task fails.

// newProgram compiles a query with the meter or, failing that, for the fallback. meterErr is the result of selfTest.
func newProgram(query *gojq.Query, meterErr error) (*program, error) {
	p, err := plainProgram(query)
	if err != nil {
		return nil, err
	}
	if meterErr == nil {
		if meterErr = p.instrument(); meterErr == nil {
			return p, nil
		}
		return newProgram(query, meterErr) // p may be partly changed
	}
	if !isSimple(query) {
		return nil, meterErr
	}
	p.fallback = meterErr
	return p, nil
}

// probe is an expression that tests the meter. Without the meter it needs at most a few megabytes.
type probe struct {
	source string
	want   string // the result as JSON, or "" if the expression must exceed probeMemory
}

const probeMemory = 64 << 10

var probes = []probe{
	{`{a: [1, 2, 3], b: 1} | .a[] |= . + 1 | .a[0] = 7 | del(.b) | map_values(.[:2])`, `{"a":[7,3]}`},
	{`reduce range(20) as $i (0; "x" * 10000 | length)`, `10000`}, // garbage does not count
	{`"x" * 100000 | length`, ""},
	{`[range(20) | "x" * 10000] | length`, ""},
	{`.[10000] = 1 | length`, ""},
	{`def f: if . < 10000 then (. + 1 | f) + 1 end; 0 | f`, ""},
}

// selfTest returns an error if the meter does not work with this build's version of gojq.
var selfTest = sync.OnceValue(func() error {
	for i, p := range probes {
		if !p.passes() {
			return fmt.Errorf("%w: self-test %d failed, so only simple expressions run, and not on long lists", ErrInternal, i+1)
		}
	}
	return nil
})

func (p probe) passes() bool {
	query, err := gojq.Parse(p.source)
	if err != nil {
		return false
	}
	compiled, err := plainProgram(query)
	if err != nil || compiled.instrument() != nil {
		return false
	}
	got, err := compiled.run(&meter{Context: context.Background(), limit: probeMemory, stepsLeft: MaxSteps})
	if p.want == "" {
		return errors.Is(err, errMemory)
	}
	return err == nil && string(Encode(got)) == p.want
}

// simpleBuiltins allocate no more than a small multiple of their input. Those that loop pass
// only one element to their argument, so it cannot copy a large value for each element.
var simpleBuiltins = strings.Fields(requiredFunc + ` length type not has empty error select map map_values del keys
	tostring tojson ascii_downcase ascii_upcase startswith endswith ltrimstr rtrimstr trim floor ceil round`)

// amplifyingOperators can repeat or split a string, or compare every pair of elements of two arrays.
var amplifyingOperators = []gojq.Operator{gojq.OpMul, gojq.OpDiv, gojq.OpSub, gojq.OpUpdateMul, gojq.OpUpdateDiv, gojq.OpUpdateSub}

// maxSimpleLiteral limits a string literal, in bytes, because map could repeat it for each element.
const maxSimpleLiteral = 128

// isSimple reports whether the cost of a query is proportional to the size of its input, whatever that contains.
func isSimple(query *gojq.Query) bool {
	simple, root := true, reflect.ValueOf(query)
	visit(root, func(q *gojq.Query) {
		simple = simple && len(q.FuncDefs) == 0 && !slices.Contains(amplifyingOperators, q.Op)
	})
	visit(root, func(q *gojq.Query) { simple = simple && len(q.Patterns) == 0 }) // a variable could be copied in a loop
	visit(root, func(f *gojq.Func) { simple = simple && slices.Contains(simpleBuiltins, f.Name) })
	visit(root, func(s *gojq.Suffix) { simple = simple && !s.Iter })
	visit(root, func(t *gojq.Term) {
		simple = simple && t.Reduce == nil && t.Foreach == nil && t.Type != gojq.TermTypeRecurse
	})
	visit(root, func(s *gojq.String) { simple = simple && len(s.Str) <= maxSimpleLiteral })
	visit(root, func(q *gojq.Query) {
		if slices.Contains(assignments, q.Op) { // an assignment to an index could grow an array
			visit(reflect.ValueOf(q.Left), func(i *gojq.Index) {
				_, named := constantName(i)
				simple = simple && named
			})
		}
	})
	visit(root, func(i *gojq.Index) {
		_, named := constantName(i)
		simple = simple && (named || arrayIndex(i) != "")
	})
	return simple
}
