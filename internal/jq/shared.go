package jq

import (
	"reflect"
	"slices"
)

// The result of a jq loop often refers to values that existed before the loop, such as the rows of its input or a
// table in a variable. Those values already count against the memory limit. This file finds them, so that they are
// not counted again as part of the result.

// root is a loop's input or a variable's value whose memory is already counted: an array, an object or a long
// string. region is the index of the memory region that was on top of the meter's stack when it was recorded.
type root struct {
	region int
	value  Value
}

// noteRoot remembers v, a loop's input or a variable's value, so that its memory is not counted again if a loop's
// result refers to it.
func (m *meter) noteRoot(v Value) {
	const most = 256 // leaving out a root is safe: it only raises the memory estimate
	if len(m.roots) < most && isTracked(v) {
		m.roots = append(m.roots, root{m.top(), v})
	}
}

// dropRoots forgets the values that noteRoot recorded for memory region r and the regions above it.
func (m *meter) dropRoots(r int) {
	for n := len(m.roots); n > 0 && m.roots[n-1].region >= r; n-- {
		m.roots = slices.Delete(m.roots, n-1, n)
	}
}

// place returns where a value is in memory, and the length of an array or string.
// The address is 0 if the value is too small to be worth tracking.
func place(v Value) (address uintptr, length int) {
	const longText = 256
	switch v := v.(type) {
	case map[string]Value:
		length = 1
	case []Value:
		length = len(v)
	case string:
		if len(v) >= longText {
			length = len(v)
		}
	}
	if length == 0 {
		return 0, 0
	}
	return reflect.ValueOf(v).Pointer(), length
}

func isTracked(v Value) bool {
	address, _ := place(v)
	return address != 0
}

// valueSet is a set of values, identified by their address in memory. It maps each address to the value's length.
type valueSet map[uintptr]int

func (s valueSet) has(v Value) bool {
	if len(s) == 0 {
		return false
	}
	address, length := place(v)
	return address != 0 && s[address] >= length
}

// addTree adds v and everything in it, and returns the number of values that it visited.
func (s valueSet) addTree(v Value) (visited int) {
	for pending := []Value{v}; len(pending) > 0; {
		v, pending = pending[len(pending)-1], pending[:len(pending)-1]
		if s.has(v) {
			continue
		}
		address, length := place(v)
		s[address] = length
		push := func(child Value) {
			if visited++; isTracked(child) {
				pending = append(pending, child)
			}
		}
		switch v := v.(type) {
		case []Value:
			for _, element := range v {
				push(element)
			}
		case map[string]Value:
			for _, field := range v {
				push(field)
			}
		}
	}
	return visited
}

// olderValues caches the result of meter.olderThan: the values that existed before the given region was opened.
type olderValues struct {
	region int
	set    valueSet
	roots  []Value // these references prevent Go from reusing the addresses in set
}

// olderThan returns the jq values that existed before the memory region with index r was opened. Listing them is
// slow, so it returns an empty set while stored, the size of that region's result so far, is small.
func (m *meter) olderThan(r, stored int) valueSet {
	if m.older.region == r {
		return m.older.set
	}
	if stored < MaxMemory/32 {
		return nil
	}
	m.older = olderValues{region: r, set: valueSet{}}
	for _, root := range m.roots {
		if root.region < r {
			m.older.roots = append(m.older.roots, root.value)
			m.stepsLeft -= m.older.set.addTree(root.value)
		}
	}
	return m.older.set
}
