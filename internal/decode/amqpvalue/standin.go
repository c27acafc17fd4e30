// Package amqpvalue represents the AMQP values that go-amqp cannot decode, such as the decimal and
// the char that .NET sends, or cannot send again, such as a symbol.
//
// Such a value arrives as a stand-in: a string that holds the value's encoding. A stand-in that is
// sent becomes the original value again. Copy a message with its stand-ins, and call [Readable]
// before anything reads it. See docs/internals/adr/amqp-filter.md.
//
// In a body, a property or an id, a handler or a key expression reads:
//
//   - a UUID as lower-case text with hyphens;
//   - binary as base64, or in an id as hexadecimal;
//   - a timestamp or DateTimeOffset as RFC 3339 in UTC;
//   - a decimal as a number with all its digits, and a TimeSpan as its number of ticks;
//   - a char, a symbol, a Uri or a map's key as a string.
package amqpvalue

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Prefix starts every stand-in, which is a string that takes the place of an encoded AMQP value. A received string
// that happens to start with Prefix is also replaced by a stand-in, to avoid ambiguity.
const Prefix = "\x00amqp:"

// StandIn returns a placeholder string that carries one encoded AMQP value: Prefix, then the bytes in base64.
// The bytes must start with the value's AMQP format code.
func StandIn(encoded []byte) string { return Prefix + base64.RawStdEncoding.EncodeToString(encoded) }

// Literal returns the string to send so that the receiver gets exactly s. If s starts with Prefix, it would be
// mistaken for an encoded AMQP value (a stand-in), so Literal escapes it.
func Literal(s string) string {
	if !strings.HasPrefix(s, Prefix) {
		return s
	}
	return StandIn(Variable(String8, []byte(s)))
}

// Encoded returns the AMQP value inside s, if s is a stand-in: a string that wraps a value which go-amqp cannot
// handle.
func Encoded(s string) (Value, bool) {
	text, ok := strings.CutPrefix(s, Prefix)
	if !ok {
		return nil, false
	}
	encoded, err := base64.RawStdEncoding.DecodeString(text)
	v, rest := Cut(encoded)
	return v, err == nil && v != nil && len(rest) == 0
}

// Readable returns v with every stand-in string, at any depth, replaced by the value that it encodes. It copies
// what it changes. A decimal becomes a [Decimal], a char or symbol a string, and an array a list. A value that has
// no Go form becomes the []byte of its encoding.
func Readable(v any) any {
	if readable, changed := replace(v); changed {
		return readable
	}
	return v
}

// ReadableMap is [Readable] for application properties.
func ReadableMap(m map[string]any) map[string]any {
	readable, _ := replaceEntries(m)
	return readable
}

func replace(v any) (readable any, changed bool) {
	switch v := v.(type) {
	case string:
		if encoded, ok := Encoded(v); ok {
			return decode(encoded, 0), true
		}
		return nil, false
	case []any:
		for i, item := range v {
			if item, ok := replace(item); ok {
				if !changed {
					v, changed = slices.Clone(v), true
				}
				v[i] = item
			}
		}
		return v, changed
	case map[string]any:
		return replaceEntries(v)
	case map[any]any:
		return replaceEntries(v)
	}
	if descriptor, content, ok := SplitDescribed(v); ok {
		if content, ok := replace(content); ok {
			return JoinDescribed(v, descriptor, content), true
		}
	}
	return nil, false
}

// replaceEntries makes a map readable by decoding its stand-ins: the placeholder strings that carry encoded AMQP
// values. A stand-in that is a key is converted to text. If two keys then collide, the one that was already text
// wins.
func replaceEntries[K comparable](m map[K]any) (readable map[K]any, changed bool) {
	readable = m
	var renamed []string
	for key, item := range m {
		name, _ := any(key).(string)
		_, rename := Encoded(name)
		item, ok := replace(item)
		if (ok || rename) && !changed {
			readable, changed = maps.Clone(m), true
		}
		if ok {
			readable[key] = item
		}
		if rename {
			renamed = append(renamed, name)
		}
	}
	// Two keys may convert to the same text. Sort them, so that the same key wins on every delivery.
	slices.Sort(renamed)
	items := make([]any, len(renamed))
	for i, name := range renamed {
		items[i] = readable[any(name).(K)]
		delete(readable, any(name).(K))
	}
	for i, name := range renamed {
		key := any(Text(name)).(K)
		if _, taken := readable[key]; !taken {
			readable[key] = items[i]
		}
	}
	return readable, changed
}

// Text returns s, unless s is a stand-in: a string that encodes an AMQP value. It then returns that value as
// text.
func Text(s string) string {
	if encoded, ok := Encoded(s); ok {
		return fmt.Sprint(decode(encoded, 0))
	}
	return s
}
