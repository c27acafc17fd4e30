package message

import (
	"bytes"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// UTF8 removes a byte order mark, and converts UTF-16 that starts with one. It returns any other text unchanged,
// damaged UTF-16 included, for the JSON parser to judge. Keys and fingerprints depend on its result.
func UTF8(text []byte) []byte {
	switch {
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		text, _ = DecodeExactly(unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), text)
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		text, _ = DecodeExactly(unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), text)
	}
	return bytes.TrimPrefix(text, []byte("\ufeff"))
}

// DecodeExactly converts data to UTF-8. If the conversion would lose information, it returns the input unchanged, and
// false.
func DecodeExactly(e encoding.Encoding, data []byte) ([]byte, bool) {
	text, err := e.NewDecoder().Bytes(data)
	if err != nil {
		return data, false
	}
	if again, err := e.NewEncoder().Bytes(text); err != nil || !bytes.Equal(again, data) {
		return data, false
	}
	return text, true
}
