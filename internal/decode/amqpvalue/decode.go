package amqpvalue

import (
	"fmt"
	"math"
	"time"
	"uuid"
)

// decode returns the Go form of v, in the types that go-amqp uses, except that a UUID is its text,
// a map has text keys and a described value loses its descriptor.
func decode(v Value, depth int) any {
	if depth > MaxDepth {
		return []byte(v)
	}
	switch v[0] {
	case Described:
		_, value := v.Parts()
		return decode(value, depth+1)
	case List0, List8, List32, Array8, Array32:
		if list, ok := decodeItems(v, depth); ok {
			return list
		}
	case Map8, Map32:
		if list, ok := decodeItems(v, depth); ok {
			m := make(map[string]any, len(list)/2)
			for i := 0; i < len(list); i += 2 {
				m[fmt.Sprint(list[i])] = list[i+1]
			}
			return m
		}
	}
	return decodeScalar(v)
}

func decodeItems(v Value, depth int) (list []any, ok bool) {
	items, ok := v.Elements()
	if !ok {
		_, ok = v.Rewrite(func(_ int, item Value, _ byte) Value {
			items = append(items, item)
			return nil
		})
	}
	if !ok {
		return nil, false
	}
	list = make([]any, len(items))
	for i, item := range items {
		list[i] = decode(item, depth+1)
	}
	return list, true
}

func decodeScalar(v Value) any {
	data := v.Data()
	n := bigEndian(data[:min(len(data), 8)])
	switch v[0] {
	case Null:
		return nil
	case True, False, Boolean:
		return v.Unsigned() != 0
	case Ubyte:
		return uint8(n)
	case Ushort:
		return uint16(n)
	case Uint0, SmallUint, Uint:
		return uint32(n)
	case Ulong0, SmallUlong, Ulong:
		return n
	case Byte:
		return int8(n)
	case Short:
		return int16(n)
	case SmallInt:
		return int32(int8(n))
	case Int:
		return int32(n)
	case SmallLong:
		return int64(int8(n))
	case Long:
		return int64(n)
	case Float:
		return math.Float32frombits(uint32(n))
	case Double:
		return math.Float64frombits(n)
	case Decimal32, Decimal64, Decimal128:
		return decimalOf(data)
	case Char:
		return string(rune(n))
	case Timestamp:
		return time.UnixMilli(int64(n)).UTC()
	case UUID:
		return uuid.UUID(data[:16]).String()
	case Binary8, Binary32:
		return data
	case String8, String32, Symbol8, Symbol32:
		return string(data)
	}
	return []byte(v)
}
