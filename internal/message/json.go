package message

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// CheckCanonical returns the error that Canonical would return, without building the canonical JSON.
func CheckCanonical(text []byte) error {
	if err := checkNumbers(text); err != nil {
		return err
	}
	if !jsontext.Value(text).IsValid() {
		return cmp.Or(walk(text), errors.New("canonical form: expected exactly one JSON value"))
	}
	return nil
}

// Decode decodes exactly one JSON text into v. It rejects JSON that parsers could read differently, such as
// duplicate field names (message/M3).
func Decode(text []byte, v any, options ...json.Options) error {
	if err := checkNumbers(text); err != nil {
		return err
	}
	if err := json.Unmarshal(text, v, options...); err != nil {
		return cmp.Or(walk(text), err)
	}
	return nil
}

// checkNumbers rejects JSON numbers outside the range of a float64. It tokenises text only if a quick scan cannot
// rule out such a number. The caller's parser finds all other errors.
func checkNumbers(text []byte) error {
	if plainNumbers(text) {
		return nil
	}
	return walk(text)
}

// walk passes every number in a JSON text to checkNumber. It also rejects duplicate field names, invalid UTF-8 and
// trailing bytes.
func walk(text []byte) error {
	tokens := jsontext.NewDecoder(bytes.NewReader(text))
	for {
		token, err := tokens.ReadToken()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read JSON: %w", err)
		}
		if token.Kind() == '0' {
			if err := checkNumber(token.String()); err != nil {
				return fmt.Errorf("at %q: %w", tokens.StackPointer(), err)
			}
		}
	}
}

// plainDigits is the number of decimal digits that a float64 always preserves.
const plainDigits = 15

// plainNumbers reports whether no number in a JSON text has an exponent or more than
// plainDigits digits. It does not validate the text.
func plainNumbers(text []byte) bool {
	digits := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i, digits = closing(text, i), 0
		case c == '.':
		case '0' <= c && c <= '9':
			digits++
		case digits > 0 && (c == 'e' || c == 'E'):
			return false
		default:
			digits = 0
		}
		if digits > plainDigits {
			return false
		}
	}
	return true
}

// closing returns the index of the quote that closes a string, or len(text).
func closing(text []byte, quote int) int {
	for i := quote + 1; i < len(text); i++ {
		switch text[i] {
		case '"':
			return i
		case '\\':
			i++ // skip the escaped character
		}
	}
	return len(text)
}

// checkNumber rejects a number outside the range of a float64. The error is logged, so
// it does not quote the number.
func checkNumber(literal string) error {
	if _, err := strconv.ParseFloat(literal, 64); err != nil {
		return errors.New("number out of range")
	}
	return nil
}

// Canonical returns the RFC 8785 form of a JSON text, or an error if it has none. Use the form for digests, never as a
// payload. Unlike RFC 8785, it keeps every digit of an integer beyond 2^53. It does round long decimals, so use
// [Digits] to distinguish texts that differ only in those.
func Canonical(text []byte) ([]byte, error) {
	if err := checkNumbers(text); err != nil {
		return nil, err
	}
	return canonicalWith(text, canonicalNumber)
}

// canonicalWith applies RFC 8785 to everything but numbers. It passes each number to the format function instead.
func canonicalWith(text []byte, format func(literal string) string) ([]byte, error) {
	sorted := jsontext.Value(bytes.Clone(text))
	if err := sorted.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false)); err != nil {
		return nil, cmp.Or(walk(text), fmt.Errorf("canonical form: %w", err))
	}
	form, copied := make([]byte, 0, len(sorted)), 0
	for from, to := range Numbers(sorted) {
		form = append(append(form, sorted[copied:from]...), format(string(sorted[from:to]))...)
		copied = to
	}
	return append(form, sorted[copied:]...), nil
}
