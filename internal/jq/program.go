package jq

import (
	"fmt"
	"unicode"

	"github.com/itchyny/gojq"
)

// program is a compiled jq query that has been instrumented to report its resource use to a meter, which enforces
// the limits. It runs one evaluation at a time.
type program struct {
	code     *gojq.Code
	meter    *meter
	runs     int
	patterns patterns
}

// native is a jq function that is implemented in Go.
type native = func(v Value, args []Value) Value

var withRequired = gojq.WithFunction(requiredFunc, 2, 2, required)

func newProgram(limited *gojq.Query) (_ *program, err error) {
	p := &program{}
	options := []gojq.CompilerOption{withRequired}
	define := func(name string, f native) {
		options = append(options, gojq.WithFunction(limitedPrefix+name, 0, 3, func(v Value, args []Value) Value {
			if t := &p.meter.trial; t.hasOutput && name != "endTrial" {
				t.unfinished = true
				return errResumed
			}
			if v = f(v, args); !p.meter.allow(cost{steps: 8}) {
				return p.meter.err
			}
			return v
		}))
	}
	for name, f := range p.hooks() {
		define(name, f)
	}
	for name := range operations {
		define(name, p.operation(name))
	}
	if p.code, err = gojq.Compile(limited, options...); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrInternal, err)
	}
	return p, nil
}

// hooks returns the jq functions that the instrumented query calls to report its resource use to the meter. Most
// return their input or a copy. The hook "open" starts a region (a scope of memory accounting) and returns its
// index, which other hooks take as an argument.
func (p *program) hooks() map[string]native {
	onRegion := func(f func(*meter, int)) native {
		return func(v Value, args []Value) Value { f(p.meter, args[0].(int)); return v }
	}
	onOutput := func(f func(*meter, int, Value) Value) native {
		return func(v Value, args []Value) Value { return f(p.meter, args[0].(int), v) }
	}
	scratch := func(estimate estimator) native {
		return func(v Value, args []Value) Value {
			if c := estimate(v, args); p.meter.allow(c) {
				p.meter.add(p.meter.top(), 0, c.memory)
			}
			return v
		}
	}
	values := func(estimate estimator) native {
		return func(v Value, args []Value) Value { p.meter.charge(p.meter.top(), estimate(v, args)); return v }
	}
	return map[string]native{
		"open":      func(v Value, _ []Value) Value { p.meter.noteRoot(v); return p.meter.open(regionBytes + forkBytes) },
		"bind":      func(v Value, _ []Value) Value { p.meter.noteRoot(v); return v },
		"rewind":    onRegion((*meter).rewind),
		"close":     onRegion((*meter).close),
		"tested":    onRegion((*meter).tested),
		"drop":      onRegion((*meter).drop),
		"inPath":    onRegion(func(m *meter, r int) { m.regions[r].inPath = true }),
		"collect":   onOutput((*meter).collect),
		"carry":     onOutput((*meter).carry),
		"leave":     onOutput((*meter).leave),
		"leaveCall": func(v Value, _ []Value) Value { return p.meter.leaveCall(v) },
		"fork":      func(v Value, _ []Value) Value { p.meter.fork(); return v },

		// The last argument of these three hooks is the size of a stack frame. It is optional for round.
		"keepFrame": func(v Value, args []Value) Value { p.meter.keepFrame(args[0].(int)); return v },
		"enterCall": func(v Value, args []Value) Value { p.meter.enterCall(args[0].(int)); return v },
		"round": func(v Value, args []Value) Value {
			frame := callBytes
			if len(args) > 1 {
				frame = args[1].(int)
			}
			return p.meter.round(args[0].(int), frame, v)
		},

		// The jq code in cutTemplate calls these functions.
		"shouldCut":  func(Value, []Value) Value { return p.meter.shouldCut() },
		"startTrial": func(v Value, _ []Value) Value { p.meter.startTrial(); return v },
		"store":      func(v Value, _ []Value) Value { p.meter.store(v); return v },
		"endTrial":   func(Value, []Value) Value { return p.meter.endTrial() },
		"resume":     func(v Value, _ []Value) Value { p.meter.resume(); return v },
		"unfinished": func(Value, []Value) Value { return p.meter.trial.unfinished },
		"stored":     func(Value, []Value) Value { return p.meter.takeOutput() },

		"frame":     scratch(func(Value, []Value) cost { return cost{memory: frameBytes} }),
		"iterating": scratch(iterationCost),
		"counting":  scratch(rangeCost),
		"combining": scratch(combinationsCost),
		"repeating": scratch(repeatedCombinationsCost),
		"equating":  scratch(func(v Value, args []Value) cost { return compareCost(nil, []Value{v, args[0]}) }),
		"keying":    scratch(keysCost),
		"comparing": scratch(func(key Value, _ []Value) cost { return cost{steps: times(expand(key).steps, 16)} }),
		"matching":  scratch(p.matchCost),

		"new":       values(func(v Value, _ []Value) cost { return cost{memory: ownSize(v)} }),
		"newTree":   values(func(v Value, _ []Value) cost { return cost{memory: treeSize(v, nil, tooMuch, maxDepth)} }),
		"indexing":  values(func(v Value, args []Value) cost { return p.meter.indexCost(v, args[0]) }),
		"following": values(func(v Value, args []Value) cost { return p.meter.getPathCost(v, args[0]) }),

		"assigning": func(v Value, args []Value) Value {
			m, r, path := p.meter, args[0].(int), args[1].([]Value)
			m.charge(r, updateCost(v, path, m.loop(r).path, args[2]))
			m.loop(r).path = path
			return v
		},
		"adding": func(v Value, args []Value) Value {
			if c := joinCost([]Value{v}, nil); p.meter.allow(c) {
				p.meter.add(args[0].(int), 0, c.memory)
			}
			return v
		},
		"inserting": func(v Value, args []Value) Value { // Charges for one replacement in jq's sub, which may also copy the earlier replacements.
			const copies = 3
			m, r := p.meter, args[0].(int)
			m.charge(r, cost{times(ownSize(v), copies), m.regions[r].values / (4 * copies * stepBytes)})
			return v
		},
	}
}

// operation returns a function that runs the named jq operation only if its estimated cost is within the limits
// on work and memory. The function then counts the result towards those limits.
func (p *program) operation(name string) native {
	op, run := operations[name], p.original(name)
	if holds, ok := comparisons[name]; ok {
		run = func(_ Value, args []Value) Value { return holds[gojq.Compare(args[0], args[1])+1] }
	}
	limited := func(v Value, args []Value) Value {
		if result, ok := integerArithmetic(name, args); ok {
			p.meter.add(p.meter.top(), ownSize(result), 0)
			return result
		}
		if name == "+" && TypeOf(args[0]) == "string" && TypeOf(args[1]) == "string" {
			return p.meter.concatenate(args[0].(string), args[1].(string))
		}
		m, c := p.meter, op.estimate(v, args)
		if !m.allow(c) {
			return nil
		}
		if name == "/" {
			m.slicing(args[0])
		} else if TypeOf(v) == "string" { // builtins such as split and trim return slices of their input
			m.slicing(v)
		}
		result := run(v, args)
		if c.memory > 0 {
			size := ownSize(result)
			if op.nested {
				size = max(size, treeSize(result, nil, c.memory, maxDepth))
			}
			m.add(m.top(), size, 0)
		}
		return result
	}
	if search, ok := textSearches[name]; ok {
		return p.searching(name, search, limited)
	}
	return limited
}

// integerArithmetic is a fast path for adding or subtracting integers that cannot overflow, as loop counters do in
// every iteration. Calling gojq's implementation would start another interpreter each time.
func integerArithmetic(operator string, args []Value) (_ Value, ok bool) {
	if operator != "+" && operator != "-" {
		return nil, false
	}
	a, isInt := args[0].(int)
	b, alsoInt := args[1].(int)
	if !isInt || !alsoInt || max(a, b) > tooMuch || min(a, b) < -tooMuch {
		return nil, false
	}
	if operator == "-" {
		return a - b, true
	}
	return a + b, true
}

// comparisons gives each operator's result when its left operand is less than, equal to and greater than
// its right operand.
var comparisons = map[string][3]bool{
	"<": {true, false, false}, "==": {false, true, false}, ">": {false, false, true},
	">=": {false, true, true}, "!=": {true, false, true}, "<=": {true, true, false},
}

// original returns gojq's implementation of an operation, so that results and error messages match gojq's.
func (p *program) original(name string) native {
	var byArity [3]*gojq.Code
	return func(v Value, args []Value) Value {
		n := len(args)
		if byArity[n] == nil {
			source := name + []string{"", "($a)", "($a; $b)"}[n]
			if n == 2 && !unicode.IsLetter(rune(name[0])) {
				source = "$a " + name + " $b"
			}
			var err error
			if byArity[n], err = gojq.Compile(fill(source), gojq.WithVariables([]string{"$a", "$b"}[:n])); err != nil {
				panic(err) // becomes ErrInternal; a returned error would be blamed on the input
			}
		}
		result, _ := byArity[n].RunWithContext(p.meter, v, args...).Next()
		return result
	}
}
