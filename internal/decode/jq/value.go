package jq

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"

	"github.com/itchyny/gojq"
)

// Value is a JSON value: nil, bool, string, int, float64, *big.Int, json.Number,
// []Value or map[string]Value. Convert other Go types, including int64, first. The
// input of an expression, and its fields, may also be the result of Lazy.
type Value = any

// Decode parses one JSON value. Numbers become json.Number and keep their digits.
func Decode(data []byte) (Value, error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var v Value
	if err := decoder.Decode(&v); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("invalid JSON: data follows the first value")
	}
	return v, nil
}

// Encode returns compact JSON with sorted object keys.
func Encode(v Value) []byte {
	data, _ := gojq.Marshal(v) // never fails
	return data
}

// Text returns a string unchanged, and a number or boolean as JSON. It reports
// false for null, arrays, objects and numbers that are not finite.
func Text(v Value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case nil, []Value, map[string]Value:
		return "", false
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return "", false
		}
	}
	return string(Encode(v)), true
}

// Truthy reports whether v is neither false nor null.
func Truthy(v Value) bool { return v != nil && v != false }

// TypeOf returns jq's name for the type of v.
func TypeOf(v Value) string { return gojq.TypeOf(v) }

// remaining returns how many bytes of a size limit (room) are left after encoding v, approximately. The result is
// negative if v is too large or too deeply nested. remaining stops as soon as the limit is exceeded, because a value
// that refers to the same data many times can be far larger encoded than in memory.
func remaining(v Value, room, depth int) int {
	if depth < 0 {
		return -1
	}
	switch v := v.(type) {
	case string:
		room -= len(v)
	case json.Number:
		room -= len(v)
	case *big.Int:
		room -= v.BitLen() / 3
	case []Value:
		for _, element := range v {
			if room = remaining(element, room, depth-1); room < 0 {
				break
			}
		}
	case map[string]Value:
		for name, field := range v {
			if room = remaining(field, room-len(name), depth-1); room < 0 {
				break
			}
		}
	}
	return room - 2
}
