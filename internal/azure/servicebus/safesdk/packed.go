package safesdk

import (
	"bytes"
	"errors"

	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/decode/amqpvalue"
)

// Packed copies a received AMQP value, in a form that go-amqp encodes no larger than it arrived. A plain copy could
// exceed the message size limit, for two reasons. go-amqp writes every list and map in the long form. Also, package
// amqpfilter replaces some received values with longer strings, and restores them only after go-amqp has checked
// the message's size.
func Packed(v any) any { return pack(v) }

var pack = packer(asVerbatim((*amqp.Message).Marshal))

// packer returns a function that copies a received AMQP value without making its encoding larger. The argument wrap
// makes go-amqp send an already encoded value unchanged. That relies on undocumented behaviour, so packer tests
// wrap first. If the test fails, copies are correct but may be larger.
func packer(wrap func(amqpvalue.Value) any) func(any) any {
	sample := amqpvalue.Compound(amqpvalue.List8, 1, []byte{amqpvalue.True})
	if sent, err := encodeValue(wrap(sample)); err != nil || !bytes.Equal(sent, sample) {
		return CopyValue
	}
	return func(v any) any {
		if v = CopyValue(v); v == nil {
			return nil
		}
		encoded, err := encodeValue(v)
		if err != nil {
			return v // the send will report the encoding error
		}
		return wrap(amqpfilter.Pack(encoded))
	}
}

// encodeValue returns v as go-amqp sends it.
func encodeValue(v any) (amqpvalue.Value, error) {
	section, err := (&amqp.Message{Value: v}).MarshalBinary()
	if err != nil {
		return nil, err
	}
	_, encoded := amqpvalue.Value(section).Parts()
	return encoded, nil
}

// verbatim is an AMQP value that is already encoded. go-amqp sends it unchanged by calling Marshal. Marshal takes
// go-amqp's internal buffer type, which cannot be imported, so the type parameter B stands for it. B is unconstrained,
// so that a change to that type cannot break the build.
type verbatim[B any] amqpvalue.Value

func (v verbatim[B]) Marshal(buffer B) error {
	appender, ok := any(buffer).(interface{ Append([]byte) })
	if !ok {
		return errors.ErrUnsupported
	}
	appender.Append(v)
	return nil
}

// asVerbatim returns a function that converts an encoded value to verbatim[B]. B is go-amqp's buffer type, which
// cannot be named here, so the argument serves only to let the compiler infer it.
func asVerbatim[B any](func(*amqp.Message, B) error) func(amqpvalue.Value) any {
	return func(v amqpvalue.Value) any { return verbatim[B](v) }
}

// CopyValue returns a copy of v that keeps its original AMQP type when go-amqp encodes it. Package amqpfilter replaces
// the values that go-amqp cannot decode with strings, called stand-ins. Those are copied unchanged, and amqpfilter
// restores the values when the copy is sent.
func CopyValue(v any) any {
	switch v := v.(type) {
	case nil:
		return nil
	case []any:
		return CopyEach(v, CopyValue)
	case map[string]any:
		return CopyMap(v, CopyValue)
	case map[any]any:
		return CopyMap(v, CopyValue)
	case []map[any]any:
		return CopyEach(v, func(m map[any]any) map[any]any { return CopyMap(m, CopyValue) })
	}
	descriptor, content, ok := amqpvalue.SplitDescribed(v)
	if !ok {
		return v
	}
	if name, ok := descriptor.(string); ok {
		// go-amqp decodes a symbol descriptor as a string. Restore the symbol, because .NET cannot read a described
		// value whose descriptor is a string.
		descriptor = amqp.Symbol(name)
	}
	return amqpvalue.JoinDescribed(v, descriptor, CopyValue(content))
}

// CopyMap returns a map with the keys of m, and the result of copyItem for each of its values.
func CopyMap[K comparable](m map[K]any, copyItem func(any) any) map[K]any {
	out := make(map[K]any, len(m))
	for key, v := range m {
		out[key] = copyItem(v)
	}
	return out
}

// CopyEach returns the result of copyItem for each item.
func CopyEach[T any](items []T, copyItem func(T) T) []T {
	out := make([]T, len(items))
	for i, item := range items {
		out[i] = copyItem(item)
	}
	return out
}
