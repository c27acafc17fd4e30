package message

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// Canonical returns the RFC 8785 form of a JSON text, or an error if it has none.
// Unlike RFC 8785 it keeps every digit of an integer beyond 2^53. Long decimals are
// rounded; Digits tells them apart. Use the form for digests, never as a payload.
func Canonical(text []byte) ([]byte, error) {
	if err := checkNumbers(text); err != nil {
		return nil, err
	}
	if form, ok := plainForm(text); ok {
		return form, nil
	}
	return canonicalWith(text, canonicalNumber)
}

// canonicalWith applies RFC 8785 to everything but numbers, which format rewrites.
func canonicalWith(text []byte, format func(literal string) string) ([]byte, error) {
	sorted := jsontext.Value(bytes.Clone(text))
	if err := sorted.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false)); err != nil {
		return nil, cmp.Or(walk(text), fmt.Errorf("canonical form: %w", err))
	}
	form, copied := make([]byte, 0, len(sorted)), 0
	for from, to := range numbers(sorted) {
		form = append(append(form, sorted[copied:from]...), format(string(sorted[from:to]))...)
		copied = to
	}
	return append(form, sorted[copied:]...), nil
}

// plainForm is the fast path of Canonical.
func plainForm(text []byte) (form []byte, ok bool) {
	p := fastPath{rest: text, form: make([]byte, 0, len(text))}
	if !p.value(0) || p.peek() != 0 || len(p.rest) > 0 {
		return nil, false
	}
	return p.form, true
}

// fastPath canonicalises the common case: ASCII without escapes, and short numbers. It removes
// whitespace and trailing zeros of fractions, and sorts members by their bytes. Its methods
// return false for anything else, including invalid JSON, which is left to the library.
type fastPath struct{ rest, form []byte }

// plainDepth limits the nesting on the fast path.
const plainDepth = 32

func (p *fastPath) value(depth int) bool {
	switch c := p.peek(); {
	case depth > plainDepth:
		return false
	case c == '{':
		return p.object(depth)
	case c == '[':
		return p.array(depth)
	case c == '"':
		return p.quoted()
	case c == '-' || '0' <= c && c <= '9':
		return p.number()
	}
	for _, word := range []string{"true", "false", "null"} {
		if bytes.HasPrefix(p.rest, []byte(word)) {
			return p.take(len(word))
		}
	}
	return false
}

// peek skips whitespace and returns the next byte, or 0 at the end.
func (p *fastPath) peek() byte {
	for len(p.rest) > 0 {
		switch c := p.rest[0]; c {
		case ' ', '\n', '\t', '\r':
			p.rest = p.rest[1:]
		default:
			return c
		}
	}
	return 0
}

// take copies n bytes to the form.
func (p *fastPath) take(n int) bool {
	p.form, p.rest = append(p.form, p.rest[:n]...), p.rest[n:]
	return true
}

func (p *fastPath) quoted() bool {
	for i := 1; i < len(p.rest); i++ {
		switch c := p.rest[i]; {
		case c == '"':
			return p.take(i + 1)
		case c < ' ' || c > '~' || c == '\\':
			return false
		}
	}
	return false
}

// number accepts 0, and numbers without a leading zero or exponent. With at most plainDigits
// digits, such a literal without its trailing fraction zeros is already the RFC 8785 form.
func (p *fastPath) number() bool {
	if p.rest[0] == '0' && (len(p.rest) == 1 || bytes.IndexByte([]byte("0123456789.eE"), p.rest[1]) < 0) {
		return p.take(1)
	}
	end, kept, digits, point := 0, 0, 0, false
	for ; end < len(p.rest); end++ {
		c := p.rest[end]
		switch {
		case c == '-' && end == 0:
			continue
		case '0' <= c && c <= '9' && (c != '0' || digits > 0):
			if digits++; !point || c != '0' {
				kept = end + 1
			}
			continue
		case c == '.' && digits > 0 && !point:
			point = true
			continue
		case c == '0', c == '.', c == 'e', c == 'E', c == '-':
			return false
		}
		break
	}
	if digits == 0 || digits > plainDigits || p.rest[end-1] == '.' {
		return false
	}
	p.take(kept)
	p.rest = p.rest[end-kept:]
	return true
}

func (p *fastPath) array(depth int) bool {
	p.take(1)
	if p.peek() == ']' {
		return p.take(1)
	}
	for p.value(depth + 1) {
		switch p.peek() {
		case ',':
			p.take(1)
		case ']':
			return p.take(1)
		default:
			return false
		}
	}
	return false
}

// member holds the offsets of an object member in the form.
type member struct{ from, colon, to int }

func (p *fastPath) object(depth int) bool {
	p.take(1)
	if p.peek() == '}' {
		return p.take(1)
	}
	var buffer [12]member // more are rare
	members := buffer[:0]
	for p.peek() == '"' {
		m := member{from: len(p.form)}
		if !p.quoted() || p.peek() != ':' {
			return false
		}
		m.colon = len(p.form)
		p.take(1)
		if !p.value(depth + 1) {
			return false
		}
		m.to = len(p.form)
		members = append(members, m)
		switch p.peek() {
		case ',':
			p.take(1)
		case '}':
			return p.sort(members) && p.take(1)
		default:
			return false
		}
	}
	return false
}

// sort orders the members of the object that was just read.
func (p *fastPath) sort(members []member) bool {
	begin := members[0].from
	before := p.form[begin:]
	name := func(m member) []byte { return before[m.from-begin+1 : m.colon-begin-1] }
	order := func(a, b member) int { return bytes.Compare(name(a), name(b)) }
	if !slices.IsSortedFunc(members, order) {
		slices.SortFunc(members, order)
		before = bytes.Clone(before) // only this object: cloning the whole form would be quadratic
		p.form = p.form[:begin]
		for i, m := range members {
			if i > 0 {
				p.form = append(p.form, ',')
			}
			p.form = append(p.form, before[m.from-begin:m.to-begin]...)
		}
	}
	for i := 1; i < len(members); i++ {
		if bytes.Equal(name(members[i-1]), name(members[i])) {
			return false // a duplicate name, which the library reports
		}
	}
	return true
}
