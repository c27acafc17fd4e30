package cosmos

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A value is one JSON value: nil, bool, number, string, []any or *object.
// The query engine adds one that JSON does not have: undefined.
//
// A value is immutable once it is part of a stored document. An update copies the path from the root to the
// change and shares the rest, so queries can read a snapshot during writes.
type value = any

// undefined is the value of a missing property. Unlike null, it cannot be compared with anything, even
// itself.
type undefined struct{}

// number holds a JSON number both as a double, for comparisons, and as the text that is returned to clients.
type number struct {
	text string
	f    float64
}

// object is a JSON object that preserves the order of its properties.
type object struct {
	members []member
}

type member struct {
	name  string
	value value
}

// maxNesting is Azure's limit on the nesting depth of an item.
const maxNesting = 128

func numberOf(f float64) value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return undefined{} // JSON cannot represent NaN or infinity
	}
	switch {
	case f == 0:
		return number{"0", 0} // also for -0
	case 1e-6 <= math.Abs(f) && math.Abs(f) < 1e21:
		return number{strconv.FormatFloat(f, 'f', -1, 64), f}
	}
	return number{strconv.FormatFloat(f, 'g', -1, 64), f}
}

// storedNumber normalises a number as Azure does. A 64-bit integer keeps its digits. Any other number becomes
// the shortest representation of its double, so 10.50 becomes 10.5.
func storedNumber(text string, f float64) value {
	if _, err := strconv.ParseInt(text, 10, 64); err == nil && f != 0 {
		return number{text, f}
	}
	return numberOf(f)
}

func integerOf(n int64) number { return number{strconv.FormatInt(n, 10), float64(n)} }

// integer returns n as an int64 if it is a whole number, including forms such as 1.0 and 1e2.
func (n number) integer() (int64, bool) {
	if i, err := strconv.ParseInt(n.text, 10, 64); err == nil {
		return i, true
	}
	if n.f == math.Trunc(n.f) && math.Abs(n.f) < 1<<53 {
		return int64(n.f), true
	}
	return 0, false
}

func (o *object) get(name string) (value, bool) {
	for i := range o.members {
		if o.members[i].name == name {
			return o.members[i].value, true
		}
	}
	return nil, false
}

// with returns a copy of the object with the property set to v. A new property is added at the end.
func (o *object) with(name string, v value) *object {
	c := &object{members: slices.Clone(o.members)}
	c.set(name, v)
	return c
}

// without returns a copy of the object without the named property.
func (o *object) without(name string) *object {
	c := &object{members: slices.Clone(o.members)}
	c.members = slices.DeleteFunc(c.members, func(m member) bool { return m.name == name })
	return c
}

// set sets a property in place. Use it only on an object that is not shared yet.
func (o *object) set(name string, v value) {
	for i := range o.members {
		if o.members[i].name == name {
			o.members[i].value = v
			return
		}
	}
	o.members = append(o.members, member{name, v})
}

// text returns the named property if it is a string, and "" otherwise.
func (o *object) text(name string) string {
	v, _ := o.get(name)
	s, _ := v.(string)
	return s
}

// parseValue parses exactly one JSON value. It rejects invalid UTF-8, duplicate names, trailing data and
// nesting deeper than maxNesting.
func parseValue(data []byte) (value, error) {
	if v, ok := parsePlain(data); ok {
		return v, nil
	}
	return parseThoroughly(data)
}

func parseThoroughly(data []byte) (value, error) {
	d := jsontext.NewDecoder(bytes.NewReader(data))
	v, err := readValue(d)
	if err != nil {
		return nil, err
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected data after the JSON value")
	}
	return v, nil
}

// parseObject is like parseValue, but requires an object.
func parseObject(data []byte) (*object, error) {
	v, err := parseValue(data)
	if err != nil {
		return nil, err
	}
	o, ok := v.(*object)
	if !ok {
		return nil, fmt.Errorf("the body is %s, want an object", kindName(v))
	}
	return o, nil
}

func readValue(d *jsontext.Decoder) (value, error) {
	token, err := d.ReadToken()
	if err != nil {
		if errors.Is(err, io.EOF) {
			return nil, errors.New("the JSON value is missing")
		}
		return nil, err
	}
	switch token.Kind() {
	case 'n':
		return nil, nil
	case 't', 'f':
		return token.Bool(), nil
	case '"':
		return token.String(), nil
	case '0':
		return readNumber(token.String())
	}
	if d.StackDepth() > maxNesting {
		return nil, fmt.Errorf("the JSON value is nested deeper than %d", maxNesting)
	}
	if token.Kind() == '[' {
		list := []any{}
		for d.PeekKind() != ']' {
			v, err := readValue(d)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err := d.ReadToken()
		return list, err
	}
	o := &object{}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		if err != nil {
			return nil, err
		}
		text := name.String() // copy it now: the next read reuses the buffer
		v, err := readValue(d)
		if err != nil {
			return nil, err
		}
		o.members = append(o.members, member{text, v})
	}
	_, err = d.ReadToken()
	return o, err
}

// nesting returns the nesting depth of arrays and objects in v. It is 0 for a scalar.
func nesting(v value) int {
	deepest := -1
	switch v := v.(type) {
	case []any:
		deepest = 0
		for _, e := range v {
			deepest = max(deepest, nesting(e))
		}
	case *object:
		deepest = 0
		for _, m := range v.members {
			deepest = max(deepest, nesting(m.value))
		}
	}
	return deepest + 1
}

func readNumber(text string) (value, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, fmt.Errorf("the number %s does not fit a double", text)
	}
	return storedNumber(text, f), nil
}

// appendValue appends v as JSON without whitespace. Undefined properties and array elements are omitted.
func appendValue(b []byte, v value) []byte {
	switch v := v.(type) {
	case nil:
		return append(b, "null"...)
	case bool:
		return strconv.AppendBool(b, v)
	case number:
		return append(b, v.text...)
	case string:
		return appendText(b, v)
	case []any:
		b = append(b, '[')
		first := true
		for _, e := range v {
			if _, gone := e.(undefined); gone {
				continue
			}
			if !first {
				b = append(b, ',')
			}
			first = false
			b = appendValue(b, e)
		}
		return append(b, ']')
	case *object:
		b = append(b, '{')
		first := true
		for _, m := range v.members {
			if _, gone := m.value.(undefined); gone {
				continue
			}
			if !first {
				b = append(b, ',')
			}
			first = false
			b = append(appendText(b, m.name), ':')
			b = appendValue(b, m.value)
		}
		return append(b, '}')
	}
	return b
}

func appendText(b []byte, s string) []byte {
	if clean(s) == len(s) {
		return append(append(append(b, '"'), s...), '"')
	}
	// AppendQuote fails only on invalid UTF-8, which it replaces. Strings here come from a strict decoder or
	// from this package, so the error can be ignored.
	b, _ = jsontext.AppendQuote(b, s)
	return b
}

func textOf(v value) string { return string(appendValue(nil, v)) }

func kindName(v value) string {
	switch v.(type) {
	case nil:
		return "null"
	case bool:
		return "a boolean"
	case number:
		return "a number"
	case string:
		return "a string"
	case []any:
		return "an array"
	case *object:
		return "an object"
	}
	return "undefined"
}

// rank returns the position of v's type in the ORDER BY sort order. false and true have separate ranks.
func rank(v value) int {
	switch v := v.(type) {
	case undefined:
		return 0
	case nil:
		return 1
	case bool:
		if v {
			return 3
		}
		return 2
	case number:
		return 4
	case string:
		return 5
	case []any:
		return 6
	}
	return 7
}

// order compares two values as ORDER BY does: by type first, then by value.
func order(a, b value) int {
	if ra, rb := rank(a), rank(b); ra != rb {
		return ra - rb
	}
	switch a := a.(type) {
	case number:
		return orderNumbers(a, b.(number))
	case string:
		return strings.Compare(a, b.(string))
	case []any, *object:
		return strings.Compare(textOf(a), textOf(b))
	}
	return 0
}

// orderNumbers compares two numbers as doubles, regardless of how they were written.
func orderNumbers(a, b number) int { return cmp.Compare(a.f, b.f) }

// equal reports whether two values are deeply equal, ignoring the order of properties.
func equal(a, b value) bool {
	switch a := a.(type) {
	case nil:
		return b == nil
	case bool:
		c, ok := b.(bool)
		return ok && a == c
	case number:
		c, ok := b.(number)
		return ok && orderNumbers(a, c) == 0
	case string:
		c, ok := b.(string)
		return ok && a == c
	case []any:
		c, ok := b.([]any)
		return ok && slices.EqualFunc(a, c, equal)
	case *object:
		c, ok := b.(*object)
		if !ok || len(a.members) != len(c.members) {
			return false
		}
		return equalMembers(a, c)
	}
	return false
}

// equalMembers compares two objects with the same number of properties. It is fastest when their order
// matches. Otherwise, it looks up the properties of a large object in a map to avoid quadratic time.
func equalMembers(a, b *object) bool {
	var byName map[string]value
	for i, m := range a.members {
		v, found := b.members[i].value, b.members[i].name == m.name
		switch {
		case found:
		case len(b.members) <= 16:
			v, found = b.get(m.name)
		default:
			if byName == nil {
				byName = make(map[string]value, len(b.members))
				for _, n := range b.members {
					byName[n.name] = n.value
				}
			}
			v, found = byName[m.name]
		}
		if !found || !equal(m.value, v) {
			return false
		}
	}
	return true
}
