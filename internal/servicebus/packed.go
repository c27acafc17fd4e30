package servicebus

import (
	"bytes"
	"errors"

	"github.com/Azure/go-amqp"

	"oneeffect/internal/amqpfilter"
	"oneeffect/internal/amqpvalue"
)

// packed returns a copy of a received value that go-amqp encodes no larger than it arrived. A plain copy could exceed
// the size limit: go-amqp writes every list and map in the long form, and checks the size before amqpfilter turns
// stand-in strings back into the values that they replace.
var packed = packer(asVerbatim((*amqp.Message).Marshal))

// packer builds the function packed. wrap makes go-amqp send an already encoded value unchanged. That relies on
// undocumented behaviour, so packer tests it first. If the test fails, copies are correct but may be larger.
func packer(wrap func(amqpvalue.Value) any) func(any) any {
	sample := amqpvalue.Compound(amqpvalue.List8, 1, []byte{amqpvalue.True})
	if sent, err := encodeValue(wrap(sample)); err != nil || !bytes.Equal(sent, sample) {
		return copyValue
	}
	return func(v any) any {
		if v = copyValue(v); v == nil {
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

// verbatim is an encoded value, which go-amqp sends by calling Marshal. B is go-amqp's buffer. It has
// no constraint, so that a change to that internal type cannot break the build.
type verbatim[B any] amqpvalue.Value

func (v verbatim[B]) Marshal(buffer B) error {
	appender, ok := any(buffer).(interface{ Append([]byte) })
	if !ok {
		return errors.ErrUnsupported
	}
	appender.Append(v)
	return nil
}

// asVerbatim infers B from a method that uses it, because go-amqp does not export that type.
func asVerbatim[B any](func(*amqp.Message, B) error) func(amqpvalue.Value) any {
	return func(v amqpvalue.Value) any { return verbatim[B](v) }
}
