package jq

import (
	"reflect"
	"slices"
)

// The result of a loop often refers to values that existed before the loop, such as the rows of its
// input or a table in a variable. Those values are already charged. This file finds them, so that
// the meter can leave them out when it measures the result.

// root is an array, object or long string that was in use while a region was the top one.
type root struct {
	region int
	value  Value
}

// noteRoot records the input of a loop or the value of a variable.
func (m *meter) noteRoot(v Value) {
	const most = 256 // a missing root only makes the estimate higher
	if len(m.roots) < most && isTracked(v) {
		m.roots = append(m.roots, root{m.top(), v})
	}
}

// dropRoots removes the roots of r and the regions above it.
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

// valueSet is a set of values. It maps the address that place returns to the length.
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

// olderValues caches the result of olderThan for one region.
type olderValues struct {
	region int
	set    valueSet
	roots  []Value // these references prevent Go from reusing the addresses in set
}

// olderThan returns the values that existed before r was opened. Listing them is slow, so it
// returns an empty set until stored, the size of r's result so far, is large.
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
