package jq

import (
	"cmp"
	"encoding/json"
	"math/big"
	"reflect"
	"slices"
)

// heap adds up the memory of values, and counts shared memory once. The total depends
// neither on addresses nor on the order of an object's fields.
type heap struct {
	bytes, steps int
	counted      *heap           // memory that is already counted elsewhere, and is left out; may be nil
	blocks       map[uintptr]int // each counted block's size, keyed by its end address, which s and s[i:] share
	pending      []Value         // arrays and objects still to visit; avoids recursion on deeply nested values
	sliced       []block         // the strings and arrays of which a slice may exist; sorted, and without overlaps
	allocators   []reflect.Value // for each jq assignment, gojq's set of the values that it copied; see releaseCopies
}

// block is the memory of a string or array. A slice of it keeps all of it in use.
type block struct {
	value Value
	start uintptr
	size  int
	used  bool
}

func blockOf(v Value) block {
	switch data := v.(type) {
	case string:
		return block{value: v, start: reflect.ValueOf(v).Pointer(), size: len(data)}
	case []Value:
		return block{value: v, start: reflect.ValueOf(v).Pointer(), size: cap(data) * int(valueType.Size())}
	}
	return block{}
}

// outermost sorts blocks and removes those that are slices of another.
func outermost(blocks []block) (outer []block) {
	slices.SortFunc(blocks, func(a, b block) int { return cmp.Or(cmp.Compare(a.start, b.start), b.size-a.size) })
	for _, b := range blocks {
		if len(outer) == 0 || outer[len(outer)-1].compare(b.start) != 0 {
			b.used = false
			outer = append(outer, b)
		}
	}
	return outer
}

// compare returns 0 if the block contains the address, -1 if the block lies before it, and +1 if it lies after it.
func (b block) compare(address uintptr) int {
	return cmp.Compare(min(max(address, b.start), b.start+uintptr(b.size)-1), address)
}

// widen returns the value that v is a slice of, or else v.
func (h *heap) widen(v Value) Value {
	i, found := slices.BinarySearchFunc(h.sliced, blockOf(v).start, block.compare)
	if !found {
		return v
	}
	h.sliced[i].used = true
	return h.sliced[i].value
}

// claim adds a block of memory to the total, and returns how many of its bytes had not been counted before. For
// example, if the end of a string, s[10:], is already counted, claiming all of s adds only its first 10 bytes.
func (h *heap) claim(start uintptr, size int) int {
	last := start + uintptr(size) - 1
	known := h.blocks[last]
	if h.counted != nil {
		known = max(known, h.counted.blocks[last])
	}
	if size <= known {
		return 0
	}
	if h.blocks == nil {
		h.blocks = map[uintptr]int{}
	}
	h.blocks[last] = size
	h.bytes += size - known
	return size - known
}

func (h *heap) add(v Value) {
	base := len(h.pending)
	for h.visit(v); len(h.pending) > base; {
		next := h.pending[len(h.pending)-1]
		h.pending = h.pending[:len(h.pending)-1]
		switch next := next.(type) {
		case []Value:
			for _, element := range next {
				h.visit(element)
			}
		case map[string]Value:
			for name, field := range next {
				h.visit(name)
				h.visit(field)
			}
		}
	}
}

func (h *heap) visit(v Value) {
	h.steps += 2
	v = h.widen(v)
	switch v := v.(type) {
	case nil, bool:
	case int, float64:
		h.bytes += scalarBytes / 2
	case string:
		h.bytes += scalarBytes
		h.text(v)
	case json.Number:
		h.bytes += scalarBytes
		h.text(string(v))
	case *big.Int:
		h.bytes += arrayBytes
		h.claim(reflect.ValueOf(v.Bits()).Pointer(), len(v.Bits())*8)
	case []Value:
		v = v[:cap(v)]
		if n := h.claim(reflect.ValueOf(v).Pointer(), len(v)*int(valueType.Size())) / int(valueType.Size()); n > 0 {
			h.bytes += arrayBytes
			h.pending = append(h.pending, v[:n])
		}
	case map[string]Value:
		if h.claim(reflect.ValueOf(v).Pointer(), 1) > 0 {
			h.bytes += objectSize(len(v))
			h.pending = append(h.pending, v)
		}
	default:
		switch internal := reflect.ValueOf(v); {
		case internal.Kind() == reflect.Slice: // gojq's list of the elements that an iteration has yet to visit
			h.addInternal(internal)
		case internal.Kind() == reflect.Map && internal.Type().Key().Kind() == reflect.UnsafePointer:
			if h.claim(internal.Pointer(), 1) > 0 {
				h.allocators = append(h.allocators, internal)
			}
		}
	}
}

var valueType = reflect.TypeFor[Value]()

func (h *heap) text(s string) {
	// Tracking a short string in h.blocks is not worth the cost, so a shared one is counted each time that it occurs.
	if len(s) <= arrayBytes {
		h.bytes += len(s)
		return
	}
	h.claim(reflect.ValueOf(s).Pointer(), len(s))
}
