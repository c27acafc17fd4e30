package message

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// CheckCanonical says why a JSON text has no canonical form, without making it.
func CheckCanonical(text []byte) error {
	if err := checkNumbers(text); err != nil {
		return err
	}
	if !jsontext.Value(text).IsValid() {
		return cmp.Or(walk(text), errors.New("canonical form: expected exactly one JSON value"))
	}
	return nil
}

// Decode reads exactly one JSON text into v, as strictly as M3 says.
func Decode(text []byte, v any, options ...json.Options) error {
	if err := checkNumbers(text); err != nil {
		return err
	}
	if err := json.Unmarshal(text, v, options...); err != nil {
		return cmp.Or(walk(text), err)
	}
	return nil
}

// checkNumbers rejects numbers outside the range of a float64. It walks the
// tokens only if there may be any: whoever reads the text next finds whatever else
// is wrong with it, and then the walk says what.
func checkNumbers(text []byte) error {
	if plainNumbers(text) {
		return nil
	}
	return walk(text)
}

// walk reads the tokens, which finds duplicate names, bad UTF-8 and trailing bytes
// too.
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

// plainDigits is how many digits a number may have that is exact in a float64
// whatever they are.
const plainDigits = 15

// plainNumbers says that no number of a JSON text can be too large, by its length
// alone: none has an exponent or many digits. Of a text that is no JSON it says
// nothing.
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

// closing is where the string ends that begins there, or the end of the text.
func closing(text []byte, quote int) int {
	for i := quote + 1; i < len(text); i++ {
		switch text[i] {
		case '"':
			return i
		case '\\':
			i++ // what follows ends no string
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
