package jq

import (
	"encoding/json"
	"math/big"
)

// Approximate bytes that Go uses for values on a 64-bit machine.
const (
	slotBytes   = 16  // an element of an array
	scalarBytes = 16  // a string or number, without its text
	arrayBytes  = 64  // an empty array
	objectBytes = 336 // an object with up to 8 fields
	fieldBytes  = 80  // each field of a larger object
)

func objectSize(fields int) int {
	if fields == 0 {
		return arrayBytes
	}
	return objectBytes + max(fields-8, 0)*fieldBytes
}

// tooMuch exceeds every limit on a jq expression's cost. Estimates are capped at it, so that they cannot overflow.
const tooMuch = 1 << 29

func times(a, b int) int {
	if a > 0 && b > tooMuch/a {
		return tooMuch
	}
	return a * max(b, 0)
}

// extent is the size of a value when it is written out in full: a part that is referenced twice counts twice.
type extent struct {
	values int
	bytes  int // an upper limit of its length as JSON
	steps  int // the cost of reading the whole value, in evaluation steps
}

func expand(v Value) extent {
	var e extent
	if !e.add(v, maxDepth) {
		return extent{tooMuch, tooMuch, tooMuch}
	}
	e.steps += 2*e.values + e.bytes/stepBytes
	return e
}

func (e *extent) add(v Value, depth int) bool {
	e.values++
	e.bytes += 3 // quotes or brackets, and a comma
	switch v := v.(type) {
	case string:
		e.bytes += escapedLen(v)
	case []Value:
		for _, element := range v {
			if depth == 0 || !e.add(element, depth-1) {
				return false
			}
		}
	case map[string]Value:
		e.steps += 8 * len(v) // extra cost, because gojq sorts an object's field names
		for name, field := range v {
			if e.bytes += escapedLen(name) + 3; depth == 0 || !e.add(field, depth-1) {
				return false
			}
		}
	case nil, bool:
		e.bytes += 3
	default:
		e.bytes += digits(v) - 2
		e.steps = min(e.steps+numberSteps(v), tooMuch)
	}
	return e.bytes <= MaxMemory
}

func escapedLen(s string) int {
	n := len(s)
	for _, r := range s {
		switch {
		case r == '"' || r == '\\' || r == '\n':
			n++
		case r < ' ' || r == 0x7f || r == '\ufffd':
			n += 5
		}
	}
	return n
}

// digits returns an upper limit of the length of a number as text, and 0 for any other value.
func digits(v Value) int {
	switch v := v.(type) {
	case int:
		n := 2
		for ; v/10 != 0; v /= 10 {
			n++
		}
		return n
	case float64:
		return 24
	case json.Number:
		return len(v)
	case *big.Int:
		return v.BitLen()/3 + 2
	}
	return 0
}

// numberSteps returns the cost of parsing, printing or multiplying the number v, in the units of MaxSteps.
// The cost is quadratic in the number of digits.
func numberSteps(v Value) int {
	n := digits(v) / 32
	return times(n, n)
}
