package yamlhandler

import (
	"encoding/json/jsontext"
	"errors"
	"io"
	"strconv"

	"oneeffect/internal/message"
)

// find returns the value at a JSON pointer (RFC 6901), and reads r no further than needed. It returns a string's
// text, any other value as JSON, and "" for null or a missing value.
func find(r io.Reader, pointer string) string { return search(newDecoder(r), pointer) }

func newDecoder(r io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

func search(decoder *jsontext.Decoder, pointer string) string {
	if pointer == "" {
		return ""
	}
	for name := range jsontext.Pointer(pointer).Tokens() {
		if !enter(decoder, name) {
			return ""
		}
	}
	value, err := decoder.ReadValue()
	if err != nil || value.Kind() == 'n' {
		return ""
	}
	if value.Kind() == '"' {
		// The only possible error is invalid UTF-8, which AppendUnquote replaces with U+FFFD.
		text, _ := jsontext.AppendUnquote(nil, value)
		return string(text)
	}
	text := string(value)
	if _, err := decoder.ReadToken(); err != nil {
		return "" // without a next token, the value may be truncated, such as 12 for 123
	}
	return text
}

// enter moves the decoder to the named field of the next JSON object, or to the element with that index in the
// next array. It reports whether the field or element exists.
func enter(decoder *jsontext.Decoder, name string) bool {
	kind := decoder.PeekKind()
	if kind != '{' && kind != '[' {
		return false
	}
	_, err := decoder.ReadToken()
	for i := 0; err == nil && decoder.PeekKind() != '}' && decoder.PeekKind() != ']'; i++ {
		current := strconv.Itoa(i)
		if kind == '{' {
			token, err := decoder.ReadToken()
			if err != nil {
				return false
			}
			current = token.String()
		}
		if current == name {
			return true
		}
		err = decoder.SkipValue()
	}
	return false
}

// findInStream is like find, but for a body of any size. The JSON decoder buffers each token and the whole value
// at the pointer, so the body first passes through a shortener, which limits their length.
func findInStream(r io.Reader, pointer string) string {
	s := &shortener{source: r}
	s.decoder = newDecoder(s)
	return search(s.decoder, pointer)
}

// shortener is a reader that limits a JSON decoder's memory. It truncates every string that is too long for a result
// reference (message.MaxRef), and fails if the decoder has buffered too much of any other value.
type shortener struct {
	source  io.Reader
	decoder *jsontext.Decoder
	passed  int64

	inString, afterBackslash, dropping bool
	length, hexDigits                  int
}

func (s *shortener) Read(p []byte) (kept int, err error) {
	if s.passed-s.decoder.InputOffset() > unreserved {
		return 0, errors.New("a value is too long")
	}
	for kept == 0 && err == nil {
		var n int
		n, err = s.source.Read(p)
		for _, b := range p[:n] {
			if s.keep(b) {
				p[kept] = b
				kept++
			}
		}
	}
	s.passed += int64(kept)
	return kept, err
}

// keep reports whether the next byte, b, is passed to the decoder. It never cuts a string inside an escape sequence.
func (s *shortener) keep(b byte) bool {
	const longest = (message.MaxRef + 1) * len(`\u0000`)
	switch s.length++; {
	case s.afterBackslash:
		if s.afterBackslash = false; b == 'u' {
			s.hexDigits = 4
		}
	case s.hexDigits > 0:
		s.hexDigits--
	case b == '"':
		s.inString, s.dropping, s.length = !s.inString, false, 0
	case s.inString:
		s.afterBackslash, s.dropping = b == '\\', s.length > longest
	}
	return !s.dropping
}
