package control

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// pointer is a parsed JSON pointer (RFC 6901). The segment "*" matches any array element or object field.
type pointer []string

func parsePointer(s string) (pointer, error) {
	if s == "" {
		return nil, nil
	}
	if s[0] != '/' {
		return nil, fmt.Errorf(`must be empty or begin with "/"`)
	}
	segments := strings.Split(s[1:], "/")
	for i, segment := range segments {
		for rest := segment; ; {
			_, after, escaped := strings.Cut(rest, "~")
			if !escaped {
				break
			}
			if after == "" || after[0] != '0' && after[0] != '1' {
				return nil, fmt.Errorf(`has a "~" that is not followed by 0 or 1`)
			}
			rest = after
		}
		segments[i] = strings.ReplaceAll(strings.ReplaceAll(segment, "~1", "/"), "~0", "~")
	}
	return segments, nil
}

// finds reports whether p selects a value in the decoded JSON document for which want returns true.
func (p pointer) finds(document any, want func(value any) bool) bool {
	if len(p) == 0 {
		return want(document)
	}
	segment, rest := p[0], p[1:]
	switch node := document.(type) {
	case map[string]any:
		if segment == "*" {
			for _, member := range node {
				if rest.finds(member, want) {
					return true
				}
			}
			return false
		}
		member, ok := node[segment]
		return ok && rest.finds(member, want)
	case []any:
		if segment == "*" {
			return slices.ContainsFunc(node, func(element any) bool { return rest.finds(element, want) })
		}
		i, err := strconv.Atoi(segment)
		if err != nil || i < 0 || i >= len(node) || segment != strconv.Itoa(i) {
			return false
		}
		return rest.finds(node[i], want)
	}
	return false
}

// bodyMatch is a compiled entry of Match.Body or Match.Contains.
type bodyMatch struct {
	at   pointer
	want func(value any) bool
}

// compileBody compiles Match.Body. It round-trips each wanted value through JSON, so that a Go int equals a
// decoded JSON number.
func compileBody(body map[string]any) (matches []bodyMatch, mistakes []error) {
	for _, at := range slices.Sorted(maps.Keys(body)) {
		p, err := parsePointer(at)
		if err != nil {
			mistakes = append(mistakes, fmt.Errorf("match.body: pointer %q %w", at, err))
			continue
		}
		text, err := json.Marshal(body[at])
		if err != nil {
			mistakes = append(mistakes, fmt.Errorf("match.body: the value at %q is not JSON: %w", at, err))
			continue
		}
		var want any
		if err := json.Unmarshal(text, &want); err != nil {
			mistakes = append(mistakes, fmt.Errorf("match.body: the value at %q: %w", at, err))
			continue
		}
		matches = append(matches, bodyMatch{at: p, want: func(value any) bool { return reflect.DeepEqual(value, want) }})
	}
	return matches, mistakes
}

// compileContains parses the JSON pointers that are the keys of Match.Contains.
func compileContains(contains map[string]string) (matches []bodyMatch, mistakes []error) {
	for _, at := range slices.Sorted(maps.Keys(contains)) {
		p, err := parsePointer(at)
		if err != nil {
			mistakes = append(mistakes, fmt.Errorf("match.contains: pointer %q %w", at, err))
			continue
		}
		want := contains[at]
		matches = append(matches, bodyMatch{at: p, want: func(value any) bool {
			text, isText := value.(string)
			return isText && strings.Contains(text, want)
		}})
	}
	return matches, mistakes
}

// about reports whether the fault rule matches op in the given phase, "before" or "after". It reads only immutable
// fields, so it needs no lock.
func (r *armed) about(when string, op Op) bool {
	if r.rule.When != when || !r.rule.Match.covers(op) {
		return false
	}
	if len(r.body) == 0 {
		return true
	}
	var document any
	if json.Unmarshal(op.Body, &document) != nil {
		return false
	}
	return !slices.ContainsFunc(r.body, func(b bodyMatch) bool { return !b.at.finds(document, b.want) })
}

// covers reports whether op matches every field of m except Body and Contains.
func (m *Match) covers(op Op) bool {
	return (m.Service == "" || m.Service == op.Service) &&
		(m.Operation == "" || m.Operation == op.Operation) &&
		(m.Entity == "" || m.Entity == op.Entity) &&
		(m.Client == "" || m.Client == op.Client) &&
		(m.Key == "" || m.Key == op.Key)
}
