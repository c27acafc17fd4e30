package jq

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/go-json-experiment/json/jsontext"
)

// The results of Lazy.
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

// Use decodes a result of Lazy within MaxWithInput, and passes it to f, which must not
// wait or retain it. Like Eval, it waits for the memory.
func Use(ctx context.Context, lazy Value, f func(Value) error) error {
	return metered(ctx, func(m *meter) error {
		v, err := m.resolve(lazy, whole)
		if err != nil {
			return err
		}
		return f(v)
	})
}

// decodedWhole is the length up to which JSON is decoded completely, so that an error
// quotes the real value.
const decodedWhole = 4 << 10

// resolve returns a copy of v in which the needed results of Lazy are decoded.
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

// decode reads the next value. With whole, the result is that of Decode.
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
	text, _ := jsontext.AppendUnquote(make([]byte, 0, 64), raw) // replaces invalid UTF-8
	return string(text)
}

// Only a list of very short elements can be too long to decode, and such elements repeat.
// So beyond sharedAfter elements, those with the same short text share one value.
const (
	sharedAfter = 1024 // also the number of texts remembered
	sharedText  = 16   // bytes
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
			err = m.hold(slotBytes * 5 / 4) // append leaves room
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
