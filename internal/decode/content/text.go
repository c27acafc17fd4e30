package content

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"mime"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"oneeffect/internal/message"
)

// Body is the bytes of a message or an event, and what is known about their encoding.
type Body struct {
	Data        []byte
	ContentType string
	IsText      bool // Data is UTF-8 already, whatever charset ContentType names
}

// Text converts the body to UTF-8. It takes the encoding from the byte order mark, or else from the charset in
// ContentType. If it cannot decode the body, it returns the body unchanged.
func (b Body) Text() []byte {
	if text := message.UTF8(b.Data); b.IsText || !strings.Contains(b.ContentType, ";") || !bytes.Equal(text, b.Data) {
		return text
	}
	_, parameters, _ := mime.ParseMediaType(b.ContentType)
	charset, err := htmlindex.Get(parameters["charset"])
	if err != nil {
		return b.Data
	}
	text, err := charset.NewDecoder().Bytes(b.Data)
	if err != nil || bytes.ContainsRune(text, utf8.RuneError) {
		return b.Data
	}
	return text
}

// JSON returns a body that should be JSON as UTF-8, without validating it. JSON starts with an ASCII character, so
// the zero bytes at its start identify UTF-16 and UTF-32 more reliably than the declared charset.
func (b Body) JSON() []byte {
	if wide := WideEncoding(b.Data); wide != nil && !b.IsText {
		text, _ := message.DecodeExactly(wide, b.Data)
		return trimBOM(text)
	}
	if text := b.Text(); bytes.Equal(text, b.Data) || jsontext.Value(text).IsValid() || !jsontext.Value(b.Data).IsValid() {
		return text
	}
	return b.Data // the body is really UTF-8, although it is labelled as UTF-16
}

// Readable returns the body for a person to read: decoded if possible, and otherwise as sent.
func (b Body) Readable() []byte {
	body, err := b.Unwrap()
	if err != nil {
		return b.Data
	}
	if text := body.JSON(); jsontext.Value(text).IsValid() {
		return text
	}
	return body.Text()
}

var (
	utf16LE = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	utf16BE = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	utf32LE = utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)
	utf32BE = utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
)

// WideEncoding detects UTF-16 or UTF-32 text that starts with a byte order mark or an ASCII character, and
// returns its encoding. It returns nil for other data.
func WideEncoding(data []byte) encoding.Encoding {
	if len(data) < 2 {
		return nil
	}
	first := string(data[:2])
	switch little := data[1] == 0 || first == "\xff\xfe"; {
	case first == "\x00\x00":
		return utf32BE
	case data[0] == 0 || first == "\xfe\xff":
		return utf16BE
	case little && bytes.HasPrefix(data[2:], []byte{0, 0}):
		return utf32LE
	case little:
		return utf16LE
	}
	return nil
}

func trimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }

// Unquote decodes doubly encoded JSON: a JSON string that contains an object or array. It returns any other text
// unchanged, and false. The JavaScript SDK sends such a string if the message body is JSON.stringify(x).
// Half of a surrogate pair in the inner JSON reads as U+FFFD.
func Unquote(text []byte) ([]byte, bool) { return UnquoteWith(text, utf8.RuneError) }

// UnquoteWith is Unquote with another replacement for half of a surrogate pair.
func UnquoteWith(text []byte, half rune) ([]byte, bool) {
	var s string
	if jsontext.Value(text).Kind() != '"' || json.Unmarshal(text, &s) != nil {
		return text, false
	}
	inner := jsontext.Value(ReplaceHalves(trimBOM([]byte(s)), half))
	if kind := inner.Kind(); kind != '{' && kind != '[' || message.CheckCanonical(inner) != nil {
		return text, false
	}
	return inner, true
}
