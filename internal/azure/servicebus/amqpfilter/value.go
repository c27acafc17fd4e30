package amqpfilter

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	av "oneeffect/internal/decode/amqpvalue"
)

// Every function in this package that rewrites a value or a message returns nil if nothing needs to change.

// maxCount is the most items that go-amqp accepts in a list, map or array.
const maxCount = 65536

// maxDepth is the depth of the innermost value that go-amqp accepts. The outermost has depth 0.
const maxDepth = 63

var prefix = []byte(av.Prefix)

func standIn(v av.Value) av.Value { return av.Variable(av.String8, []byte(av.StandIn(v))) }

// escape replaces the parts of v that go-amqp cannot decode, or cannot send again unchanged, with stand-ins:
// strings that contain their encoding.
func escape(v av.Value, depth int) av.Value {
	switch v[0] {
	case av.String8, av.String32:
		if isPlain(v) {
			return nil
		}
	case av.Symbol8, av.Symbol32: // always escaped, because go-amqp would turn a symbol into a string
	case av.List8, av.List32, av.Map8, av.Map32:
		if depth < maxDepth {
			if escaped, ok := escapeItems(v, depth); ok {
				return escaped
			}
		}
	case av.Described:
		// AMQP itself defines the descriptors from 0x10 to footer, and go-amqp would decode a value with such a
		// descriptor as a protocol element. So that value is not escaped part by part: standIn, below, replaces it
		// whole.
		descriptor, _ := v.Parts()
		if code := descriptor.Unsigned(); depth < maxDepth && (code < 0x10 || code > footer) {
			return rewriteParts(v, depth, escapeName, escape)
		}
	case av.Array8, av.Array32:
		if depth < maxDepth && decodableArray(v, depth) {
			return nil
		}
	default:
		if v.Is(av.Null, av.List0) || decodableScalar(v[0]) {
			return nil
		}
	}
	return standIn(v)
}

// escapeName is like escape, but leaves an ordinary AMQP symbol as it is. It is for parts of a message, such as a
// descriptor, where the position already determines whether text is sent as a string or as a symbol.
func escapeName(v av.Value, depth int) av.Value {
	if v.IsText() && isPlain(v) {
		return nil
	}
	return escape(v, depth)
}

// isPlain reports whether a text needs no escaping: it is valid UTF-8, which go-amqp requires, and does not start
// with the prefix that marks an escaped value.
func isPlain(text av.Value) bool {
	return utf8.Valid(text.Data()) && !bytes.HasPrefix(text.Data(), prefix)
}

func decodableScalar(code byte) bool {
	switch code {
	case av.True, av.False, av.Boolean, av.Ubyte, av.Ushort, av.Uint0, av.SmallUint, av.Uint, av.Ulong0, av.SmallUlong, av.Ulong,
		av.Byte, av.Short, av.SmallInt, av.Int, av.SmallLong, av.Long, av.Float, av.Double, av.Timestamp, av.UUID,
		av.Binary8, av.Binary32, av.String8, av.String32, av.Symbol8, av.Symbol32:
		return true
	}
	return false
}

// escapeItems replaces the items of a list or map that go-amqp cannot handle with strings that hold their
// encoding. ok is false if go-amqp would still reject the list or map.
func escapeItems(v av.Value, depth int) (escaped av.Value, ok bool) {
	if count, _ := v.Items(); count > maxCount {
		return nil, false
	}
	isMap := v.Is(av.Map8, av.Map32)
	return v.Rewrite(func(i int, item av.Value, _ byte) av.Value {
		if isMap && i%2 == 0 && !hashable(item) {
			return standIn(item)
		}
		return escape(item, depth+1)
	})
}

// hashable reports whether go-amqp decodes v to something that can be the key of a Go map.
func hashable(v av.Value) bool {
	return v.Is(av.Null) || decodableScalar(v[0]) && !v.Is(av.Binary8, av.Binary32)
}

// decodableArray reports whether go-amqp decodes an array and sends it unchanged. If not, the caller must replace the
// whole array by a stand-in string. It cannot replace only one element, because all elements share one format code.
func decodableArray(v av.Value, depth int) bool {
	count, data := v.Items()
	if count > maxCount || len(data) == 0 {
		return false
	}
	elements, ok := v.Elements()
	if slices.ContainsFunc(elements, func(e av.Value) bool { return e.IsText() && !isPlain(e) }) {
		return false
	}
	switch code := data[0]; code {
	case av.Map8, av.Map32:
		return ok && !slices.ContainsFunc(elements, func(m av.Value) bool { return escape(m, depth+1) != nil })
	case av.String8, av.Symbol8, av.Binary8: // go-amqp expects at least two bytes per element
		return ok && 2*count <= int64(len(data))
	case av.Int, av.Long, av.Timestamp:
		return ok && !slices.ContainsFunc(elements, changedInArray)
	default:
		return ok && decodableScalar(code)
	}
}

// changedInArray reports whether go-amqp may corrupt this element of an array when sending. go-amqp truncates
// negative integers to one byte, and converts times to nanoseconds, which can overflow.
func changedInArray(element av.Value) bool {
	if element.Is(av.Int) {
		return int32(binary.BigEndian.Uint32(element.Data())) < math.MinInt8
	}
	n := int64(binary.BigEndian.Uint64(element.Data()))
	if element.Is(av.Long) {
		return n < math.MinInt8
	}
	return n < math.MinInt64/int64(time.Millisecond) || n > math.MaxInt64/int64(time.Millisecond)
}

// restore reverses escape: it replaces each stand-in string in v with the AMQP value that the string encodes.
func restore(v av.Value, depth int) av.Value {
	switch {
	case v.IsText():
		if original, ok := av.Encoded(string(v.Data())); ok {
			return original
		}
	case depth >= av.MaxDepth:
	case v.Is(av.Described):
		return rewriteParts(v, depth, restore, restore)
	default:
		restored, _ := v.Rewrite(func(_ int, item av.Value, _ byte) av.Value { return restore(item, depth+1) })
		return restored
	}
	return nil
}

// rewriteParts applies changeDescriptor and changeValue to the two parts of an AMQP described type.
func rewriteParts(v av.Value, depth int, changeDescriptor, changeValue func(av.Value, int) av.Value) av.Value {
	descriptor, value := v.Parts()
	newDescriptor, newValue := changeDescriptor(descriptor, depth+1), changeValue(value, depth+1)
	if newDescriptor == nil && newValue == nil {
		return nil
	}
	return slices.Concat(av.Value{av.Described}, or(newDescriptor, descriptor), or(newValue, value))
}

func or(rewritten, original av.Value) av.Value {
	if rewritten == nil {
		return original
	}
	return rewritten
}
