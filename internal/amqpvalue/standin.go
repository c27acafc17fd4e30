// Package amqpvalue represents the AMQP values that go-amqp cannot decode, such as the decimal and
// the char that .NET sends.
//
// Such a value arrives as a stand-in: a string that holds the value's encoding. A stand-in that is
// sent becomes the original value again. Copy a message with its stand-ins, and call [Readable]
// before anything reads it. See docs/adr/amqp-filter.md.
package amqpvalue

import (
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// Prefix starts every stand-in. A received string that starts with it gets a stand-in too.
const Prefix = "\x00amqp:"

// StandIn returns the stand-in for one encoded value, which starts with its format code.
func StandIn(encoded []byte) string { return Prefix + base64.RawStdEncoding.EncodeToString(encoded) }

// Encoded returns the encoded value that s stands for, if s is a stand-in.
func Encoded(s string) ([]byte, bool) {
	text, ok := strings.CutPrefix(s, Prefix)
	if !ok {
		return nil, false
	}
	encoded, err := base64.RawStdEncoding.DecodeString(text)
	return encoded, err == nil && len(encoded) > 0
}

// Readable returns v with its stand-ins replaced, also inside lists and maps, which it copies. A
// decimal becomes a [Decimal], and a char becomes a string. A value that has no Go form becomes
// the []byte of its encoding.
func Readable(v any) any {
	switch v := v.(type) {
	case string:
		if encoded, ok := Encoded(v); ok {
			return decode(encoded)
		}
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			list[i] = Readable(item)
		}
		return list
	case map[string]any:
		m := make(map[string]any, len(v))
		for key, item := range v {
			m[Text(key)] = Readable(item)
		}
		return m
	case map[any]any:
		m := make(map[any]any, len(v))
		for key, item := range v {
			if s, ok := key.(string); ok {
				key = Text(s)
			}
			m[key] = Readable(item)
		}
		return m
	}
	return v
}

// Text returns the text of the decimal, char or string that s stands for, and otherwise s.
func Text(s string) string {
	if encoded, ok := Encoded(s); ok {
		switch v := decode(encoded).(type) {
		case string:
			return v
		case Decimal:
			return string(v)
		}
	}
	return s
}

func decode(encoded []byte) any {
	switch code, data := encoded[0], encoded[1:]; {
	case code == 0x73 && len(data) == 4:
		return string(rune(binary.BigEndian.Uint32(data)))
	case code == 0x74 && len(data) == 4, code == 0x84 && len(data) == 8, code == 0x94 && len(data) == 16:
		return decimalOf(data)
	case (code == 0xa1 || code == 0xa3) && len(data) >= 1:
		return string(data[1:])
	case (code == 0xb1 || code == 0xb3) && len(data) >= 4:
		return string(data[4:])
	}
	return encoded
}
