package amqpvalue

import (
	"encoding/binary"
	"slices"
)

// Format codes, from section 1.6 of AMQP 1.0.
const (
	Described = 0x00

	Null, True, False, Boolean           = 0x40, 0x41, 0x42, 0x56
	Ubyte, Ushort                        = 0x50, 0x60
	Uint0, SmallUint, Uint               = 0x43, 0x52, 0x70
	Ulong0, SmallUlong, Ulong            = 0x44, 0x53, 0x80
	Byte, Short                          = 0x51, 0x61
	SmallInt, Int, SmallLong, Long       = 0x54, 0x71, 0x55, 0x81
	Float, Double                        = 0x72, 0x82
	Decimal32, Decimal64, Decimal128     = 0x74, 0x84, 0x94
	Char, Timestamp, UUID                = 0x73, 0x83, 0x98
	Binary8, Binary32                    = 0xa0, 0xb0
	String8, String32, Symbol8, Symbol32 = 0xa1, 0xb1, 0xa3, 0xb3
	List0, List8, List32                 = 0x45, 0xc0, 0xd0
	Map8, Map32, Array8, Array32         = 0xc1, 0xd1, 0xe0, 0xf0
)

// MaxDepth limits the nesting of the values that are examined.
const MaxDepth = 100

// Value is the encoding of one AMQP value, starting with its format code. [Cut] guarantees that its length
// matches its declared size, but its contents may be malformed. A nil Value is absent.
type Value []byte

// Cut splits b after its first AMQP value. It returns nil, b if b does not start with a complete value.
func Cut(b []byte) (v Value, rest []byte) {
	end := 0
	for missing := 1; missing > 0; {
		if end == len(b) {
			return nil, b
		}
		code := b[end]
		end++
		if code == Described { // a descriptor and a value follow
			missing++
			continue
		}
		n := extent(code, b[end:])
		if n < 0 {
			return nil, b
		}
		end += n
		missing--
	}
	return Value(b[:end:end]), b[end:]
}

// The upper four bits of a format code give the width in bytes of its value, or of its size field.
var (
	fixedWidth = [16]int{0x5: 1, 0x6: 2, 0x7: 4, 0x8: 8, 0x9: 16}
	sizeWidth  = [16]int{0xa: 1, 0xb: 4, 0xc: 1, 0xd: 4, 0xe: 1, 0xf: 4}
)

// extent returns how many bytes of b belong to a value with this AMQP format code. It returns -1 if the code is
// invalid or b is too short.
func extent(code byte, b []byte) int {
	width := sizeWidth[code>>4]
	if code < Null || len(b) < width {
		return -1
	}
	n := uint64(fixedWidth[code>>4]+width) + bigEndian(b[:width])
	if n > uint64(len(b)) {
		return -1
	}
	return int(n)
}

func bigEndian(b []byte) (n uint64) {
	for _, digit := range b {
		n = n<<8 | uint64(digit)
	}
	return n
}

// Is reports whether v has one of these format codes.
func (v Value) Is(codes ...byte) bool {
	return len(v) > 0 && slices.Contains(codes, v[0])
}

// IsText reports whether v is a string or a symbol.
func (v Value) IsText() bool { return v.Is(String8, Symbol8, String32, Symbol32) }

// Equals reports whether v is this string or symbol.
func (v Value) Equals(text string) bool { return v.IsText() && string(v.Data()) == text }

// Data returns the bytes of the encoded AMQP value that follow its format code and size.
func (v Value) Data() []byte { return v[1+sizeWidth[v[0]>>4]:] }

// Unsigned returns the value of a boolean or an unsigned integer, and otherwise 0.
func (v Value) Unsigned() uint64 {
	switch {
	case v.Is(True):
		return 1
	case v.Is(Boolean, Ubyte, Ushort, SmallUint, Uint, SmallUlong, Ulong):
		return bigEndian(v.Data())
	}
	return 0
}

// Parts splits an AMQP described value into its descriptor and its value. For any other value it returns nil, nil.
func (v Value) Parts() (descriptor, value Value) {
	if !v.Is(Described) {
		return nil, nil
	}
	return Cut(v[1:])
}

// Items returns the declared count and the encoded items of a list, map or array. A map counts its
// keys and its values. The count is -1 for anything else.
func (v Value) Items() (count int64, items []byte) {
	if v.Is(List0) {
		return 0, nil
	}
	if !v.Is(List8, Map8, List32, Map32, Array8, Array32) {
		return -1, nil
	}
	data, width := v.Data(), sizeWidth[v[0]>>4]
	if len(data) < width {
		return -1, nil
	}
	return int64(bigEndian(data[:width])), data[width:]
}

// Fields fills the given slice with the first items of the list v.
func (v Value) Fields(fields []Value) {
	_, items := v.Items()
	for i := range fields {
		fields[i], items = Cut(items)
	}
}

// Rewrite calls the callback for each item of a list or map, and returns a copy in which each non-nil result replaces
// its item. It returns nil if no item was replaced. The callback's parameter "next" is the format code of the following
// item. ok is false if v is malformed.
func (v Value) Rewrite(change func(i int, item Value, next byte) Value) (rewritten Value, ok bool) {
	count, items := v.Items()
	if count < 0 || count > int64(len(items)) || v.Is(Array8, Array32) || v.Is(Map8, Map32) && count%2 != 0 {
		return nil, false
	}
	var changed []byte
	rest, copied := items, 0
	for i := range int(count) {
		var item Value
		if item, rest = Cut(rest); item == nil {
			return nil, false
		}
		next := byte(Null)
		if len(rest) > 0 {
			next = rest[0]
		}
		if replacement := change(i, item, next); replacement != nil {
			end := len(items) - len(rest)
			changed = append(append(changed, items[copied:end-len(item)]...), replacement...)
			copied = end
		}
	}
	if changed == nil || len(rest) > 0 {
		return nil, len(rest) == 0
	}
	return Compound(v[0], int(count), append(changed, items[copied:]...)), true
}

// Elements returns the elements of an array, each with its format code. ok is false if v is malformed. It is also false
// if v declares more elements than it has bytes, as an array of nulls can, since a null element takes no space.
func (v Value) Elements() (elements []Value, ok bool) {
	count, rest := v.Items()
	if !v.Is(Array8, Array32) || count < 0 || count > int64(len(rest)) {
		return nil, false
	}
	for len(rest) > 0 && rest[0] == Described { // skip the elements' shared descriptor, which the result omits
		var descriptor Value
		if descriptor, rest = Cut(rest[1:]); descriptor == nil {
			return nil, false
		}
	}
	if len(rest) == 0 {
		return nil, count == 0
	}
	code, rest := rest[0], rest[1:]
	for range count {
		n := extent(code, rest)
		if n < 0 {
			return nil, false
		}
		elements, rest = append(elements, append(Value{code}, rest[:n]...)), rest[n:]
	}
	return elements, len(rest) == 0
}

// wide is the bit that is set in a format code with a 32-bit size field, and clear in its 8-bit counterpart.
const wide = 0x10

// Variable encodes a binary, string or symbol in its shortest form.
func Variable(code byte, data []byte) Value {
	if len(data) <= 0xff {
		return append(Value{code &^ wide, byte(len(data))}, data...)
	}
	return append(binary.BigEndian.AppendUint32(Value{code | wide}, uint32(len(data))), data...)
}

// Compound encodes a list or map in its shortest form.
func Compound(code byte, count int, items []byte) Value {
	if len(items) < 0xff {
		return append(Value{code &^ wide, byte(len(items) + 1), byte(count)}, items...)
	}
	v := binary.BigEndian.AppendUint32(Value{code | wide}, uint32(len(items)+4))
	return append(binary.BigEndian.AppendUint32(v, uint32(count)), items...)
}
