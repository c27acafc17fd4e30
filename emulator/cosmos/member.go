package cosmos

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
)

// stored is an item's JSON as written by appendValue: valid, without whitespace and without duplicate names.
// Its methods find properties by scanning the text, which takes about a tenth of the time of parsing it. They
// may panic on any other input.
type stored []byte

// at returns the value at a property path. The result is the same as looking the path up in the parsed item.
func (t stored) at(path []string) value {
	for _, name := range path {
		if t = t.member(name); t == nil {
			return undefined{}
		}
	}
	return t.value()
}

// member returns the JSON of a property, or nil if t is not an object or lacks the property.
func (t stored) member(name string) stored {
	for named, text := range t.members {
		if spells(named, name) {
			return text
		}
	}
	return nil
}

// only returns an object with just the named properties of t. It does not parse the others.
func (t stored) only(names []string) *object {
	o := &object{members: make([]member, 0, len(names))}
	for named, text := range t.members {
		if len(o.members) == len(names) {
			break
		}
		i := slices.IndexFunc(names, func(name string) bool { return spells(named, name) })
		if i >= 0 {
			o.members = append(o.members, member{names[i], text.value()})
		}
	}
	return o
}

// members yields the quoted name and the JSON value of each property, in order. It yields nothing if t is not
// an object.
func (t stored) members(yield func(named, text stored) bool) {
	if t[0] != '{' {
		return
	}
	for i := 1; t[i] != '}'; {
		colon := t.skipString(i)
		end := t.skip(colon + 1)
		if !yield(t[i:colon], t[colon+1:end]) {
			return
		}
		if i = end; t[i] == ',' {
			i++
		}
	}
}

// spells reports whether a quoted JSON string decodes to the given text.
func spells(quoted stored, text string) bool {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1:len(quoted)-1]) == text
	}
	b, err := jsontext.AppendUnquote(nil, quoted)
	return err == nil && string(b) == text
}

// skip returns the offset just past the JSON value that starts at offset i.
func (t stored) skip(i int) int {
	for depth := 0; ; i++ {
		switch t[i] {
		case '"':
			i = t.skipString(i) - 1
		case '{', '[':
			depth++
			continue
		case '}', ']':
			depth--
		case ',', ':':
			continue
		default:
			for t[i+1] != ',' && t[i+1] != '}' && t[i+1] != ']' { // a number, true, false or null
				i++
			}
		}
		if depth == 0 {
			return i + 1
		}
	}
}

// skipString returns the offset just past the JSON string that starts at offset i.
func (t stored) skipString(i int) int {
	for {
		quote := bytes.IndexByte(t[i+1:], '"')
		if quote < 0 {
			panic("a stored document is not what was stored: a string has no end")
		}
		i += 1 + quote
		escapes := 0
		for t[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i + 1
		}
	}
}

func (t stored) value() value {
	v, err := parseValue(t)
	if err != nil {
		panic("a stored document is not what was stored: " + err.Error()) // cannot happen: appendValue wrote t, and writes only valid JSON
	}
	return v
}

// needs returns the top-level properties that the query reads, so that the rest of each item need not be
// parsed. It returns false if the query may need the whole item, for example for a JOIN, a subquery or SELECT
// DISTINCT *. A plain SELECT * adds no properties, because it returns the stored text.
func (s *selection) needs() (names []string, known bool) {
	whole := s.star && (s.distinct || s.offset >= 0 || len(s.groupBy) > 0)
	if whole || !s.plain() || len(s.from) == 0 || s.from[0].path != nil {
		return nil, false
	}
	known = true
	look := func(e expression) bool {
		switch e := e.(type) {
		case access:
			if alias, path, ok := pathOf(e); ok && alias == s.from[0].alias {
				if !slices.Contains(names, path[0]) {
					names = append(names, path[0])
				}
				return false
			}
		case variable, subquery:
			known = false
		}
		return known
	}
	walk(s.where, look)
	for _, c := range s.columns {
		walk(c.of, look)
	}
	for _, g := range s.groupBy {
		walk(g.by, look)
	}
	for _, o := range s.orderBy {
		walk(o.by, look)
	}
	return names, known
}
