package jq

import (
	"strings"
	"unicode/utf8"
)

// textSearches replace gojq's functions where both operands are text. gojq first turns
// the text into an array, which needs too much memory for a large response.
var textSearches = map[string]func(text, part string) Value{
	"index":  func(text, part string) Value { return codePointAt(text, strings.Index(text, part)) },
	"rindex": func(text, part string) Value { return codePointAt(text, strings.LastIndex(text, part)) },
	"indices": func(text, part string) Value {
		found := []Value{}
		for position := 0; ; position++ {
			i := strings.Index(text, part)
			if i < 0 {
				return found
			}
			position += utf8.RuneCountInString(text[:i])
			_, size := utf8.DecodeRuneInString(part) // advance by only one character, because matches may overlap
			found, text = append(found, position), text[i+size:]
		}
	},
}

// codePointAt converts a byte offset in text to an index in code points, as jq counts them. It returns null for a
// negative offset.
func codePointAt(text string, offset int) Value {
	if offset < 0 {
		return nil
	}
	return utf8.RuneCountInString(text[:offset])
}

// searching returns the implementation of a jq builtin such as "indices". It uses the search function if the input and
// the argument are valid UTF-8 strings and the argument is not empty. Otherwise it falls back to "general", which is
// gojq's implementation.
func (p *program) searching(name string, search func(text, part string) Value, general native) native {
	return func(v Value, args []Value) Value {
		text, isText := v.(string)
		part, _ := args[0].(string)
		if !isText || part == "" || !utf8.ValidString(text) || !utf8.ValidString(part) {
			return general(v, args)
		}
		c := cost{steps: len(text)}
		// "indices" also returns overlapping matches, which strings.Count skips. At most len(part) matches start within
		// each counted match, so multiplying by len(part) gives an upper bound for the cost.
		if name == "indices" {
			matches := min(times(strings.Count(text, part), len(part)), len(text))
			c = c.plus(cost{times(matches, 2*slotBytes), times(matches, len(part)/stepBytes)})
		}
		if !p.meter.charge(c) {
			return p.meter.err
		}
		return search(text, part)
	}
}
