package jq

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/itchyny/gojq"
)

// CharacterError reports a character that only resembles jq syntax, such as a curly quote pasted from a web page
// or a word processor. Its message includes no other part of the expression.
type CharacterError struct {
	Char     rune
	Position int // in characters, from 1
}

func (e CharacterError) Error() string {
	name, fix := lookalike(e.Char)
	return fmt.Sprintf("character %d is %s (%U): %s", e.Position, name, e.Char, fix)
}

// lookalike describes a character that is easily mistaken for jq syntax, and how to correct it.
// It returns empty strings for any other character.
func lookalike(r rune) (name, fix string) {
	switch {
	case r == '\'':
		return "a single quote", `put jq strings in double quotes (")`
	case r < utf8.RuneSelf:
		return "", ""
	case strings.ContainsRune("\u00a0\u2007\u202f", r):
		return "a non-breaking space", "replace it with an ordinary space"
	case unicode.IsSpace(r):
		return "a Unicode space", "replace it with an ordinary space"
	case unicode.Is(unicode.Cf, r):
		return "invisible", "delete it"
	case unicode.Is(unicode.Quotation_Mark, r):
		return "a curly quote", `use straight quotes, " for a jq string and ' around the whole expression`
	case unicode.Is(unicode.Dash, r):
		return "a typographic dash", "replace it with -"
	}
	return "", ""
}

// parse calls gojq.Parse. It returns a CharacterError if the cause of a failure is a character that only
// resembles jq syntax, such as a curly quote.
func parse(source string) (*gojq.Query, error) {
	query, err := gojq.Parse(source)
	cause, ok := errors.AsType[*gojq.ParseError](err)
	if !ok {
		return query, err
	}
	before := source[:min(cause.Offset, len(source))]
	last, _ := utf8.DecodeLastRuneInString(before)
	if name, _ := lookalike(last); name != "" && cause.Token == string(last) {
		return nil, CharacterError{last, utf8.RuneCountInString(before)}
	}
	// If a curly quote was meant to close a string, the parser's error points to a later position. So blame the first
	// curly quote if the source parses with straight quotes.
	if i := strings.IndexAny(source, "“”"); i >= 0 {
		if _, err := gojq.Parse(strings.NewReplacer("“", `"`, "”", `"`).Replace(source)); err == nil {
			quote, _ := utf8.DecodeRuneInString(source[i:])
			return nil, CharacterError{quote, utf8.RuneCountInString(source[:i]) + 1}
		}
	}
	return nil, err
}
