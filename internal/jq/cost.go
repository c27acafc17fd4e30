package jq

import (
	"math/bits"
	"strings"

	"github.com/itchyny/gojq"
)

// cost is an estimate of what one operation allocates, in bytes, and of its other work.
type cost struct{ memory, steps int }

const stepBytes = 16

func (c cost) plus(d cost) cost {
	return cost{min(c.memory+d.memory, tooMuch), min(c.steps+d.steps, tooMuch)}
}

// estimator estimates the memory and work that a jq builtin or operator needs. v is its input, and args are its
// arguments or operands.
type estimator func(v Value, args []Value) cost

// operation is a jq operator, a format such as @csv, or a builtin that takes values and has one output.
type operation struct {
	arities  []int
	estimate estimator
	nested   bool // it may allocate the result's elements or fields too, not only the result
}

// operations lists, by name, every operation whose cost depends on its operands.
var operations = func() map[string]operation {
	const flat, nested = false, true
	all := map[string]operation{}
	add := func(names string, arity int, nested bool, estimate estimator) {
		for name := range strings.FieldsSeq(names) {
			all[name] = operation{append(all[name].arities, arity), estimate, nested}
		}
	}
	add("+ %", 2, flat, func(_ Value, args []Value) cost { return copied(args[0]).plus(copied(args[1])) })
	add("-", 2, flat, subtractCost)
	add("*", 2, nested, multiplyCost)
	add("/", 2, nested, func(_ Value, args []Value) cost { return splitCost(args[0], args[1]) })
	add("== != < <= > >=", 2, flat, compareCost)
	add("jn yn", 2, flat, func(_ Value, args []Value) cost { return cost{steps: magnitude(args[0])} })

	add("abs reverse implode ascii_downcase ascii_upcase frexp modf gmtime todate todateiso8601 fromdate fromdateiso8601", 0, flat, copyCost)
	add("strptime", 1, flat, copyCost)
	add("strftime", 1, flat, timeCost)
	add("length ltrim rtrim trim", 0, flat, lengthCost)
	add("startswith endswith ltrimstr rtrimstr trimstr", 1, flat, func(_ Value, args []Value) cost { return scan(args[0]) })
	add("split", 1, nested, func(v Value, args []Value) cost { return splitCost(v, args[0]) })
	add("explode", 0, nested, func(v Value, _ []Value) cost { return cost{memory: times(length(v), 24)} })
	add("fromjson", 0, nested, parseCost)
	add("tonumber", 0, flat, toNumberCost)
	add("tostring @text", 0, flat, toStringCost)
	add("tojson @json", 0, flat, formatCost(2))
	add("@base64 @base64d @urid", 0, flat, formatCost(4))
	add("@html @uri @csv @tsv @sh", 0, flat, formatCost(8))
	add("format", 1, flat, formatCost(8))

	add("add", 0, flat, joinCost)
	add("join", 1, flat, joinCost)
	add("keys", 0, nested, iterationCost)
	add("to_entries", 0, nested, entriesCost)
	add("from_entries", 0, flat, entriesCost)
	add("flatten", 0, flat, flattenCost)
	add("flatten", 1, flat, flattenCost)
	add("transpose", 0, nested, transposeCost)
	add("sort unique", 0, flat, sortCost)
	add("min max", 0, flat, func(v Value, _ []Value) cost { return read(v) })
	add("bsearch", 1, flat, func(_ Value, args []Value) cost { return cost{steps: times(expand(args[0]).steps, 32)} })
	add("contains", 1, flat, func(v Value, args []Value) cost { return containsCost(v, args[0]) })
	add("inside", 1, flat, func(v Value, args []Value) cost { return containsCost(args[0], v) })
	add("indices index rindex", 1, nested, func(v Value, args []Value) cost { return searchCost(v, args[0]) })
	add("setpath", 2, nested, setPathCost)
	add("delpaths", 1, nested, deletePathsCost)
	return all
}()

// copyCost estimates the cost of a jq builtin that makes at most a shallow copy of its operands.
func copyCost(v Value, args []Value) cost {
	c := copied(v)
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

func lengthCost(v Value, _ []Value) cost { return scan(v).plus(cost{memory: digits(v)}) }

// iterationCost is the cost of .[], for which gojq lists all elements before it yields the first.
func iterationCost(v Value, _ []Value) cost {
	n := length(v)
	if _, sorted := v.(map[string]Value); sorted {
		return cost{n * 3 * slotBytes, n * bits.Len(uint(n))}
	}
	return cost{memory: n * (2*slotBytes + 8)}
}

func subtractCost(_ Value, args []Value) cost {
	c := copied(args[0]).plus(copied(args[1]))
	return c.plus(cost{steps: times(length(args[0]), expand(args[1]).steps/2)})
}

func multiplyCost(_ Value, args []Value) cost {
	for i, operand := range args {
		if text, ok := operand.(string); ok {
			if n, _ := gojq.ToInt(args[1-i]); n > 0 {
				return cost{memory: times(len(text), n)}
			}
			return cost{}
		}
	}
	// Check the cost of reading the value first. For a deeply nested value that cost is tooMuch, so mergeCost never
	// recurses too deeply.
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

func splitCost(v, separator Value) cost {
	text, isText := v.(string)
	by, _ := separator.(string)
	if !isText {
		return copied(v).plus(copied(separator))
	}
	return scan(v).plus(cost{memory: times(strings.Count(text, by)+1, 3*slotBytes)})
}

// joinCost is the cost of jq's add and join. It counts the result twice, because the result grows by reallocation.
func joinCost(v Value, separator []Value) cost {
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

func flattenCost(v Value, _ []Value) cost {
	return cost{memory: times(expand(v).values, 2*slotBytes)}
}

func transposeCost(v Value, _ []Value) cost {
	rows, _ := v.([]Value)
	columns := 0
	for _, row := range rows {
		columns = max(columns, length(row))
	}
	return cost{times(columns, arrayBytes+len(rows)*slotBytes), len(rows)}
}

func parseCost(v Value, _ []Value) cost {
	text, _ := v.(string)
	values := strings.Count(text, ",") + 2*strings.Count(text, "[")
	return cost{times(len(text), 3), len(text)}.
		plus(cost{memory: times(strings.Count(text, "{"), objectBytes)}).
		plus(cost{memory: times(values, 3*slotBytes)})
}

// toNumberCost estimates the cost of jq's tonumber. Parsing a long integer takes time quadratic in its length.
func toNumberCost(v Value, _ []Value) cost {
	n := length(v) / 32
	return copyCost(v, nil).plus(cost{steps: times(n, n)})
}

func toStringCost(v Value, _ []Value) cost {
	if _, unchanged := v.(string); unchanged {
		return cost{}
	}
	return formatCost(2)(v, nil)
}

// formatCost returns the cost estimator of a jq builtin that allocates up to factor times its input's size as JSON.
func formatCost(factor int) estimator {
	return func(v Value, args []Value) cost {
		e := expand(v)
		return cost{times(e.bytes, factor), e.steps}.plus(copyCost(nil, args))
	}
}

// rangeCost estimates the cost of jq's range. It rejects a start or increment of more than 128 digits, because the
// size of the numbers that range outputs is not counted against the memory limit.
func rangeCost(_ Value, args []Value) cost {
	if max(digits(args[0]), digits(args[2])) > 128 {
		return cost{memory: tooMuch}
	}
	return scan(args[1])
}

func timeCost(_ Value, args []Value) cost {
	const widest = 1024 // the most bytes that one strftime directive, such as %Y, produces
	format, _ := args[0].(string)
	return cost{memory: len(format) + times(strings.Count(format, "%"), widest)}
}

func compareCost(_ Value, args []Value) cost {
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

func sortCost(v Value, _ []Value) cost {
	n := length(v)
	return cost{n * 6 * slotBytes, times(expand(v).steps, bits.Len(uint(n)))}
}

// keysCost is the cost of the lists of keys that a builtin such as min_by or sort_by allocates.
// args[0] is true if the builtin sorts.
func keysCost(v Value, args []Value) cost {
	if args[0] == true {
		return cost{memory: times(length(v), arrayBytes+6*slotBytes)}
	}
	return cost{memory: times(length(v), arrayBytes+2*slotBytes)}
}

func entriesCost(v Value, _ []Value) cost {
	return iterationCost(v, nil).plus(cost{memory: times(length(v), objectBytes)})
}

// combinationsCost estimates the cost of the jq builtin combinations, whose input is an array of arrays (rows).
// The builtin iterates over all rows at once, and holds a partial result for each row.
func combinationsCost(v Value, _ []Value) (c cost) {
	rows, _ := v.([]Value)
	for i, row := range rows {
		c = c.plus(iterationCost(row, nil)).plus(cost{memory: frameBytes + i*slotBytes})
	}
	return c
}

// repeatedCombinationsCost estimates the memory and evaluation steps of jq's combinations(n), which combines n copies
// of the array v. args[0] lists the values of the expression n.
func repeatedCombinationsCost(v Value, args []Value) cost {
	rows := 0
	for _, n := range args[0].([]Value) {
		if gojq.Compare(n, 0) > 0 {
			rows = min(rows+magnitude(n)+1, tooMuch)
		}
	}
	row := iterationCost(v, nil).plus(cost{memory: frameBytes + times(rows, slotBytes/2)})
	return cost{times(rows, row.memory), times(rows, row.steps)}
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

func (m *meter) indexCost(v, key Value) cost {
	switch key.(type) {
	case []Value:
		return searchCost(v, key)
	case map[string]Value:
		m.slicing(v)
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

func (m *meter) getPathCost(v, keys Value) cost {
	path, _ := keys.([]Value)
	c := cost{steps: 2 * len(path)}
	for _, key := range path {
		c, v = c.plus(m.indexCost(v, key)), child(v, key)
	}
	return c
}

// updateCost is the cost of copying the arrays and objects along a path. If an assignment has several
// paths, gojq copies each array or object only once, so the part shared with the previous path is free.
func updateCost(v Value, path, previous []Value, assigned Value) (c cost) {
	if len(path) > maxDepth {
		return cost{memory: tooMuch}
	}
	shared := true
	for i, key := range path {
		shared = shared && i < len(previous) && (i == 0 || gojq.Compare(path[i-1], previous[i-1]) == 0)
		array, _ := v.([]Value)
		size := len(array)
		if _, isSlice := key.(map[string]Value); isSlice {
			c = c.plus(copied(v)).plus(copied(assigned))
		} else if shared {
			index, _ := gojq.ToInt(previous[i])
			size = max(size, index)
		} else {
			c = c.plus(cost{memory: max(ownSize(v), arrayBytes)})
		}
		if index, ok := gojq.ToInt(key); ok && index >= size {
			c = c.plus(cost{memory: times(slotBytes, min(index-size, tooMuch)+1)})
		} else if name, ok := key.(string); ok && child(v, key) == nil { // a new field
			if c = c.plus(cost{memory: len(name)}); shared {
				c.memory += fieldBytes
			} else if length(v) == 0 {
				c.memory += objectBytes
			}
		}
		c, v = c.plus(scan(key)).plus(cost{steps: 4}), child(v, key)
	}
	return c
}

func setPathCost(v Value, args []Value) cost {
	path, _ := args[0].([]Value)
	return updateCost(v, path, nil, args[1])
}

func deletePathsCost(v Value, args []Value) cost {
	paths, _ := args[0].([]Value)
	if len(paths) == 0 {
		return cost{}
	}
	c := read(v).plus(sortCost(paths, nil))
	var previous []Value
	for _, path := range paths {
		if c.steps >= tooMuch {
			break
		}
		path, _ := path.([]Value)
		c, previous = c.plus(updateCost(v, existing(v, path), previous, nil)), path
	}
	return c
}

// existing cuts a jq path before the first array index that is out of range in v. That keeps the estimated cost of
// deleting the path low: unlike an assignment, a deletion does not grow the array.
func existing(v Value, path []Value) []Value {
	for i, key := range path {
		if index, ok := gojq.ToInt(key); ok && index >= length(v) {
			return path[:i]
		}
		if _, isSlice := key.(map[string]Value); isSlice && i == len(path)-1 {
			return append(path[:i:i], 0) // deleting a slice copies no more than deleting an element
		}
		v = child(v, key)
	}
	return path
}
