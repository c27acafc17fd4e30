package jq

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
)

// These types hold inputs of jq expressions that are not decoded yet: lazyJSON for valid JSON, and lazyText for
// any other data.
type (
	lazyJSON []byte
	lazyText []byte
)

// Lazy returns data as an input of expressions: a JSON value if it is valid, and
// otherwise a string. An evaluation decodes the parts that it reads, within its limits.
// Decoded JSON can take 50 times the memory of its text.
func Lazy(data []byte) (v Value, isJSON bool) {
	if json.Valid(data) {
		return lazyJSON(data), true
	}
	return lazyText(data), false
}

// Use decodes a result of Lazy and passes the value to f. f must not block or retain the value.
// The value may take up to MaxWithInput bytes. Like Eval, Use waits until that memory is available.
func Use(ctx context.Context, lazy Value, f func(Value) error) error {
	return metered(ctx, func(m *meter) error {
		v, err := m.resolve(lazy, whole)
		if err != nil {
			return err
		}
		return f(v)
	})
}

// decodedWhole is the size in bytes up to which a JSON input is decoded completely, instead of only the parts that
// the expression reads. An error message can then quote the real value.
const decodedWhole = 4 << 10

// resolve returns a copy of v with its lazyText and lazyJSON values decoded. Of a large JSON value, it decodes
// only the parts that n selects.
func (m *meter) resolve(v Value, n *need) (_ Value, err error) {
	switch v := v.(type) {
	case lazyText:
		if err := m.hold(len(v)); err != nil {
			return nil, err
		}
		return string(v), nil
	case lazyJSON:
		if len(v) <= decodedWhole {
			n = whole
		}
		return m.decode(decoder{jsontext.NewDecoder(bytes.NewBuffer(v), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)), v}, n)
	case map[string]Value:
		object := make(map[string]Value, len(v))
		for name, field := range v {
			if needed := n.field(name); needed != nil {
				if object[name], err = m.resolve(field, needed); err != nil {
					return nil, err
				}
			}
		}
		return object, nil
	}
	return v, nil
}

func (m *meter) hold(bytes int) error {
	if m.fixed += bytes; m.fixed > m.limit {
		return errMemory
	}
	return nil
}

type decoder struct {
	*jsontext.Decoder
	text []byte
}

// decode reads the next JSON value, and decodes only the parts that n lists as needed by the jq expression. If n
// covers the whole value, the result equals that of Decode.
func (m *meter) decode(d decoder, n *need) (Value, error) {
	m.values++
	kind := d.PeekKind()
	switch {
	case kind == '{' && (n.element() != nil || len(n.fields) > 0):
		return m.decodeObject(d, n)
	case kind == '[' && n.element() != nil:
		return m.decodeArray(d, n.element())
	}
	raw, err := d.ReadValue()
	switch {
	case err != nil || kind == 'n':
		return nil, err
	case kind == '{':
		return map[string]Value(nil), nil
	case kind == '[':
		return []Value(nil), nil
	case kind == 't' || kind == 'f':
		return kind == 't', nil
	}
	if err := m.hold(scalarBytes + len(raw)); err != nil {
		return nil, err
	}
	if kind == '0' {
		return json.Number(raw), nil
	}
	return unquote(raw), nil
}

func unquote(raw jsontext.Value) string {
	// Ignore the error for invalid UTF-8: AppendUnquote still returns the text, with those bytes replaced.
	text, _ := jsontext.AppendUnquote(make([]byte, 0, 64), raw)
	return string(text)
}

// An array of very short elements, such as [{},{},{}], grows the most when it is decoded. But such elements tend to
// repeat. So after the first sharedAfter elements, elements with the same short text share one decoded value.
const (
	sharedAfter = 1024 // also limits how many distinct values are kept for sharing
	sharedText  = 16   // the longest element text that is shared, in bytes
)

func (m *meter) decodeArray(d decoder, n *need) (Value, error) {
	array := []Value{}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	shared := map[string]Value{}
	for d.PeekKind() != ']' {
		start, held := d.InputOffset(), m.fixed
		element, err := m.decode(d, n)
		if text := d.text[start:d.InputOffset()]; len(array) >= sharedAfter && len(text) <= sharedText {
			if same, ok := shared[string(text)]; ok {
				element, m.fixed = same, held
			} else if len(shared) < sharedAfter {
				shared[string(text)] = element
			}
		}
		if err == nil {
			// Count the element's memory in the slice, plus a quarter for the spare capacity that append may reserve.
			err = m.hold(slotBytes * 5 / 4)
		}
		if err != nil {
			return nil, err
		}
		array = append(array, element)
	}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	return array, m.hold(arrayBytes)
}

func (m *meter) decodeObject(d decoder, n *need) (Value, error) {
	object := map[string]Value{}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	for d.PeekKind() != '}' {
		raw, err := d.ReadValue()
		if err != nil {
			return nil, err
		}
		name, before := unquote(raw), objectSize(len(object))
		if needed := n.field(name); needed == nil {
			_, err = d.ReadValue()
		} else if object[name], err = m.decode(d, needed); err == nil {
			err = m.hold(len(name) + objectSize(len(object)) - before)
		}
		if err != nil {
			return nil, err
		}
	}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	return object, m.hold(objectSize(0))
}
