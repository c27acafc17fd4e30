package servicebus

import (
	"github.com/Azure/go-amqp"

	"oneeffect/internal/amqpfilter"
	"oneeffect/internal/amqpvalue"
)

// packed returns a copy of a received value that go-amqp encodes no larger than it arrived.
// go-amqp checks the size limit before the connection's filter restores the stand-ins, and it
// writes every list and map in the long form.
func packed(v any) any {
	if v = copyValue(v); v == nil {
		return nil
	}
	section, err := (&amqp.Message{Value: v}).MarshalBinary()
	if err != nil {
		return v // the send reports it
	}
	_, encoded := amqpvalue.Value(section).Parts()
	return newVerbatim((*amqp.Message).Marshal, amqpfilter.Pack(encoded))
}

// verbatim is an encoded value, which go-amqp sends by calling Marshal. B is go-amqp's buffer.
type verbatim[B appender] amqpvalue.Value

type appender interface{ Append([]byte) }

func (v verbatim[B]) Marshal(buffer B) error {
	buffer.Append(v)
	return nil
}

// newVerbatim infers B from a method that uses it, because go-amqp does not export that type.
func newVerbatim[B appender](_ func(*amqp.Message, B) error, v amqpvalue.Value) verbatim[B] {
	return verbatim[B](v)
}
