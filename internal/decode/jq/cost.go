package jq

import (
	"math/bits"
	"strings"

	"github.com/itchyny/gojq"
)

// cost is an estimate of what one jq operation needs: allocated memory in bytes, and CPU work in evaluation steps.
type cost struct{ memory, steps int }

const stepBytes = 16

func (c cost) plus(d cost) cost {
	return cost{min(c.memory+d.memory, tooMuch), min(c.steps+d.steps, tooMuch)}
}

// estimator estimates the cost of calling a jq builtin that gojq implements in Go (a native function). v is the input,
// and args are the arguments or, for an operator, its operands.
type estimator func(p *program, v Value, args []Value) cost

// estimators has the cost estimators of gojq's native functions. Each key lists function names, separated by spaces. A
// public builtin that is not listed uses copyCost.
var estimators = map[string]estimator{
	"type has error _break _allocator _alternative _required utf8bytelength": func(*program, Value, []Value) cost { return cost{} },

	"length":              lengthCost,
	"startswith endswith": func(_ *program, _ Value, args []Value) cost { return scan(args[0]) },
	"_add _modulo":        func(_ *program, _ Value, args []Value) cost { return copied(args[0]).plus(copied(args[1])) },
	"_subtract":           subtractCost,
	"_multiply":           multiplyCost,
	"_divide":             func(p *program, _ Value, args []Value) cost { return p.splitCost(args[0], args[1]) },
	"split":               func(p *program, v Value, args []Value) cost { return p.splitCost(v, args[0]) },
	"add join":            joinCost,
	"keys":                iterationCost,
	"_read _absorb":       elementsCost,
	"flatten":             flattenCost,
	"transpose":           transposeCost,
	"explode":             func(_ *program, v Value, _ []Value) cost { return cost{memory: times(length(v), 24)} },
	"fromjson":            parseCost,
	"tonumber":            toNumberCost,
	"tostring":            toStringCost,
	"tojson":              formatCost(2),
	"_range":              rangeCost,
	"jn yn":               func(_ *program, _ Value, args []Value) cost { return cost{steps: magnitude(args[0])} },
	"_match":              (*program).matchCost,
	"_splits":             (*program).splitsCost,
	"strftime":            timeCost,

	"_plus _negate _captures":                   copyCost,
	"_tobase64 _tobase64d _tourid":              formatCost(4),
	"format _tohtml _touri _tocsv _totsv _tosh": formatCost(8),

	"_equal _notequal _greater _less _greatereq _lesseq": compareCost,
	"sort unique _sort_by _group_by _unique_by":          sortCost,
	"min max _min_by _max_by":                            func(_ *program, v Value, args []Value) cost { return read(sortKeys(v, args)) },
	"bsearch":                                            func(_ *program, _ Value, args []Value) cost { return cost{steps: times(expand(args[0]).steps, 32)} },
	"contains":                                           func(_ *program, v Value, args []Value) cost { return containsCost(v, args[0]) },
	"inside":                                             func(_ *program, v Value, args []Value) cost { return containsCost(args[0], v) },
	"indices index rindex":                               func(_ *program, v Value, args []Value) cost { return searchCost(v, args[0]) },

	"ltrimstr rtrimstr trimstr ltrim rtrim trim": func(p *program, v Value, _ []Value) cost { return p.sliceCost(v) },
	"_slice":             func(p *program, _ Value, args []Value) cost { return p.sliceCost(args[0]) },
	"_index":             func(p *program, _ Value, args []Value) cost { return p.indexCost(args[0], args[1]) },
	"getpath":            (*program).getPathCost,
	"setpath _setpath":   setPathCost,
	"delpaths _delpaths": deletePathsCost,
}

// estimatorOf returns the cost estimator of one of gojq's native functions. It returns nil for an unknown internal
// function, whose name starts with "_". A newer gojq could move any builtin, however expensive, into such a function,
// so no default estimate is safe.
func estimatorOf(name string) estimator {
	for names, estimate := range estimators {
		if strings.Contains(" "+names+" ", " "+name+" ") {
			return estimate
		}
	}
	if strings.HasPrefix(name, "_") {
		return nil
	}
	return copyCost
}

// copyCost estimates the cost of a jq builtin that makes at most a shallow copy of its operands.
func copyCost(_ *program, v Value, args []Value) cost {
	c := copied(v)
	// A builtin with several arguments, such as pow(a; b), ignores its input, so count only the arguments.
	if len(args) > 1 {
		c = cost{}
	}
	for _, argument := range args {
		c = c.plus(copied(argument))
	}
	return c.plus(cost{steps: c.memory / 4})
}

func copied(v Value) cost {
	switch v := v.(type) {
	case string:
		return cost{memory: len(v)}
	case []Value:
		return cost{memory: len(v) * slotBytes}
	case map[string]Value:
		return cost{memory: len(v) * fieldBytes}
	}
	return cost{digits(v), numberSteps(v)}
}

func length(v Value) int {
	switch v := v.(type) {
	case string:
		return len(v)
	case []Value:
		return len(v)
	case map[string]Value:
		return len(v)
	}
	return 0
}

// scan estimates how many evaluation steps a jq expression needs to read a string or number.
func scan(v Value) cost {
	text, _ := v.(string)
	return cost{steps: len(text)/stepBytes + numberSteps(v)}
}

func read(v Value) cost { return cost{steps: expand(v).steps} }

// magnitude returns the absolute value of a number, capped at the constant tooMuch.
func magnitude(v Value) int {
	n, _ := gojq.ToInt(v)
	n = min(max(n, -tooMuch), tooMuch)
	return max(n, -n)
}

func lengthCost(_ *program, v Value, _ []Value) cost { return scan(v).plus(cost{memory: digits(v)}) }

// iterationCost is the cost of .[], for which gojq lists all elements before it yields the first.
func iterationCost(_ *program, v Value, _ []Value) cost {
	n := length(v)
	if _, sorted := v.(map[string]Value); sorted {
		return cost{n * 3 * slotBytes, n * bits.Len(uint(n))}
	}
	return cost{memory: n * (2*slotBytes + 8)}
}

// elementsCost estimates a look at each element of an array. _absorb looks deeper only before an operation that is
// charged for the whole value.
func elementsCost(_ *program, v Value, _ []Value) cost {
	list, _ := v.([]Value)
	return cost{steps: len(list)}
}

func subtractCost(_ *program, _ Value, args []Value) cost {
	c := copied(args[0]).plus(copied(args[1]))
	return c.plus(cost{steps: times(length(args[0]), expand(args[1]).steps/2)})
}

func multiplyCost(_ *program, _ Value, args []Value) cost {
	for i, operand := range args {
		if text, ok := operand.(string); ok {
			if n, _ := gojq.ToInt(args[1-i]); n > 0 {
				return cost{memory: times(len(text), n)}
			}
			return cost{}
		}
	}
	// The cost of reading a value is tooMuch if it is nested too deeply. So this check also limits mergeCost's
	// recursion.
	if c := read(args[1]); c.steps < tooMuch {
		return c.plus(mergeCost(args[0], args[1]))
	}
	return cost{memory: tooMuch}
}

func mergeCost(left, right Value) cost {
	c := copied(left).plus(copied(right))
	l, _ := left.(map[string]Value)
	r, _ := right.(map[string]Value)
	for name, field := range r {
		if TypeOf(l[name]) == "object" && TypeOf(field) == "object" {
			c = c.plus(mergeCost(l[name], field)).plus(cost{memory: objectBytes})
		}
	}
	return c
}

func (p *program) splitCost(v, separator Value) cost {
	text, isText := v.(string)
	by, _ := separator.(string)
	if !isText {
		return copied(v).plus(copied(separator))
	}
	return p.sliceCost(v).plus(cost{memory: times(strings.Count(text, by)+1, 3*slotBytes)})
}

// joinCost is the cost of jq's add and join. It counts the result twice, because the result grows by reallocation.
func joinCost(_ *program, v Value, separator []Value) cost {
	c := cost{steps: length(v)}
	switch v := v.(type) {
	case []Value:
		for _, element := range v {
			c = c.plus(copied(element))
		}
	case map[string]Value:
		for _, field := range v {
			c = c.plus(copied(field)).plus(cost{memory: slotBytes})
		}
	}
	if len(separator) > 0 {
		c = c.plus(cost{memory: times(length(v), length(separator[0]))})
	}
	return c.plus(c)
}

func flattenCost(_ *program, v Value, _ []Value) cost {
	return cost{memory: times(expand(v).values, 2*slotBytes)}
}

func transposeCost(_ *program, v Value, _ []Value) cost {
	rows, _ := v.([]Value)
	columns := 0
	for _, row := range rows {
		columns = max(columns, length(row))
	}
	return cost{times(columns, arrayBytes+len(rows)*slotBytes), len(rows)}
}

func parseCost(_ *program, v Value, _ []Value) cost {
	text, _ := v.(string)
	values := strings.Count(text, ",") + 2*strings.Count(text, "[")
	return cost{times(len(text), 3), len(text)}.
		plus(cost{memory: times(strings.Count(text, "{"), objectBytes)}).
		plus(cost{memory: times(values, 3*slotBytes)})
}

// toNumberCost estimates the cost of jq's tonumber. Parsing a long integer takes time quadratic in its length.
func toNumberCost(p *program, v Value, _ []Value) cost {
	n := length(v) / 32
	return copyCost(p, v, nil).plus(cost{steps: times(n, n)})
}

func toStringCost(p *program, v Value, _ []Value) cost {
	if _, unchanged := v.(string); unchanged {
		return cost{}
	}
	return formatCost(2)(p, v, nil)
}

// formatCost returns the cost estimator of a jq builtin that allocates up to factor times its input's size as JSON.
func formatCost(factor int) estimator {
	return func(p *program, v Value, args []Value) cost {
		e := expand(v)
		return cost{times(e.bytes, factor), e.steps}.plus(copyCost(p, nil, args))
	}
}

// rangeCost estimates the cost of jq's range. It rejects a start or increment of more than 128 digits, because the
// size of the numbers that range outputs is not counted against the memory limit.
func rangeCost(_ *program, _ Value, args []Value) cost {
	if max(digits(args[0]), digits(args[2])) > 2*instructionBytes {
		return cost{memory: tooMuch}
	}
	return scan(args[1])
}

func timeCost(_ *program, _ Value, args []Value) cost {
	const widest = 1024 // the bytes allowed for the output of one strftime directive, such as %Y
	format, _ := args[0].(string)
	return cost{memory: len(format) + times(strings.Count(format, "%"), widest)}
}

func compareCost(_ *program, _ Value, args []Value) cost {
	left, right := args[0], args[1]
	switch kind := TypeOf(left); {
	case kind != TypeOf(right) || kind == "number":
		return cost{steps: numberSteps(left) + numberSteps(right)}
	case kind == "object":
		return read(left).plus(read(right))
	case length(left) < length(right):
		right = left
	}
	if text, ok := right.(string); ok {
		return scan(text)
	}
	return read(right)
}

func sortKeys(v Value, args []Value) Value {
	if len(args) > 0 {
		return args[0]
	}
	return v
}

func sortCost(_ *program, v Value, args []Value) cost {
	n := length(v)
	return cost{n * 6 * slotBytes, times(expand(sortKeys(v, args)).steps, bits.Len(uint(n)))}
}

func containsCost(whole, part Value) cost {
	if _, ok := whole.(string); ok {
		return scan(whole)
	}
	return cost{steps: times(expand(whole).steps/2, expand(part).values)}
}

// searchCost estimates the cost of the jq builtins indices, index and rindex. For these, gojq first turns a string
// into an array.
func searchCost(v, part Value) cost {
	return cost{times(length(v)+length(part), 2*slotBytes), times(length(v), expand(part).steps)}
}

// sliceCost estimates the cost of a function whose result may be a slice of v. Such a result keeps all of v in memory.
// So sliceCost adds v to p.meter.sliced, unless v is a short string. When the meter next measures the memory in use, it
// counts a slice of v at the full size of v.
func (p *program) sliceCost(v Value) cost {
	if b := blockOf(v); b.size > 4*instructionBytes || b.size > 0 && TypeOf(v) == "array" {
		p.meter.sliced = append(p.meter.sliced, b)
	}
	return scan(v).plus(cost{memory: instructionBytes})
}

func (p *program) indexCost(v, key Value) cost {
	switch key.(type) {
	case []Value:
		return searchCost(v, key)
	case map[string]Value:
		return p.sliceCost(v)
	}
	return scan(v).plus(scan(key))
}

// child returns v[key], where key is one element of a jq path. If key is a slice such as [1:3], it returns all of v.
func child(v, key Value) Value {
	if _, isSlice := key.(map[string]Value); isSlice {
		return v
	}
	switch v := v.(type) {
	case map[string]Value:
		if name, ok := key.(string); ok {
			return v[name]
		}
	case []Value:
		if i, ok := gojq.ToInt(key); ok && i >= -len(v) && i < len(v) {
			return v[(i+len(v))%len(v)]
		}
	}
	return nil
}

func (p *program) getPathCost(v Value, args []Value) cost {
	path, _ := args[0].([]Value)
	c := cost{memory: len(path) * 2 * slotBytes}
	for _, key := range path {
		c, v = c.plus(p.indexCost(v, key)), child(v, key)
	}
	return c
}

// updateCost estimates the cost of an update at a path in v, which copies each array and object along the path. The
// first "skip" of those copies are not counted. Nor is a value that the same assignment has already copied: gojq lists
// such values in allocator, and changes them in place.
func updateCost(v Value, path []Value, skip int, allocator Value) (c cost) {
	if len(path) > maxDepth {
		return cost{memory: tooMuch}
	}
	for i, key := range path {
		array, _ := v.([]Value)
		_, isSlice := key.(map[string]Value)
		inPlace := i < skip || !isSlice && allocator != nil && length(v) > 0 && TypeOf(v) != "string" && owns(allocator, v)
		if index, ok := gojq.ToInt(key); ok && index >= cap(array) {
			c = c.plus(cost{memory: times(slotBytes, max(min(index, tooMuch)+1, 2*cap(array)))})
		} else if !inPlace {
			c = c.plus(copied(v)).plus(cost{memory: objectBytes + (cap(array)-len(array))*slotBytes})
		}
		c, v = c.plus(scan(key)).plus(cost{steps: 4}), child(v, key)
	}
	return c
}

func setPathCost(_ *program, v Value, args []Value) cost {
	var allocator Value
	if len(args) > 2 {
		allocator = args[2]
	}
	path, _ := args[0].([]Value)
	c := updateCost(v, path, 0, allocator)
	// A path that ends in an object assigns to a slice, as in .[1:3] = x. That also copies the elements of x.
	if len(path) > 0 && TypeOf(path[len(path)-1]) == "object" {
		c = c.plus(copied(args[1]))
	}
	return c
}

func deletePathsCost(_ *program, v Value, args []Value) cost {
	paths, _ := args[0].([]Value)
	if len(paths) == 0 {
		return cost{}
	}
	c := read(v).plus(sortCost(nil, paths, nil))
	var previous []Value
	for _, path := range paths {
		if c.steps >= tooMuch {
			break
		}
		path, _ := path.([]Value)
		shared := 0 // how many arrays and objects along this path were already copied for the previous path
		for shared < min(len(path), len(previous)) && (shared == 0 || gojq.Compare(path[shared-1], previous[shared-1]) == 0) {
			shared++
		}
		c, previous = c.plus(updateCost(v, existing(v, path), shared, nil)), path
	}
	return c
}

// existing cuts a jq path before the first array index that is out of range in v. It is used for deletions. For such an
// index, updateCost would count the cost of growing the array, but a deletion never grows an array.
func existing(v Value, path []Value) []Value {
	for i, key := range path {
		if index, ok := gojq.ToInt(key); ok && index >= length(v) {
			return path[:i]
		}
		v = child(v, key)
	}
	return path
}
