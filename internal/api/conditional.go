package api

import (
	"net/http"
	"slices"
	"strings"

	"oneeffect/internal/execution"
	"oneeffect/internal/orchestrator"
)

// tags is the value of If-Match or If-None-Match (RFC 9110, 13.1). It is zero if the header is absent.
type tags struct {
	wildcard bool     // "*"
	list     []string // weak tags keep their W/
}

// tagsOf parses a header that is "*" or a comma-separated list of entity tags.
func tagsOf(r *http.Request, header string) (tags, error) {
	values, present := r.Header[http.CanonicalHeaderKey(header)]
	if !present {
		return tags{}, nil
	}
	rest := strings.TrimSpace(strings.Join(values, ","))
	if rest == "*" {
		return tags{wildcard: true}, nil
	}
	var t tags
	for rest = strings.TrimLeft(rest, " \t,"); rest != ""; rest = strings.TrimLeft(rest, " \t,") {
		weak, opaque := "", rest
		if after, ok := strings.CutPrefix(rest, "W/"); ok {
			weak, opaque = "W/", after
		}
		after, quoted := strings.CutPrefix(opaque, `"`)
		text, after, closed := strings.Cut(after, `"`)
		next := strings.TrimLeft(after, " \t")
		if !quoted || !closed || strings.ContainsFunc(text, notInTag) || next != "" && next[0] != ',' {
			return tags{}, problem{InvalidRequest, header + ` is neither * nor a list of entity tags: give the ETag as it was returned, including its quotes`}
		}
		t.list = append(t.list, weak+`"`+text+`"`)
		rest = next
	}
	if len(t.list) == 0 {
		return tags{}, problem{InvalidRequest, header + " is empty: give the ETag as it was returned, or omit the header"}
	}
	return t, nil
}

func notInTag(r rune) bool { return r <= ' ' || r == 0x7f }

// matchesWeakly is the comparison of If-None-Match, which ignores W/.
func (t tags) matchesWeakly(etag string) bool {
	return t.wildcard || slices.ContainsFunc(t.list, func(tag string) bool { return strings.TrimPrefix(tag, "W/") == strings.TrimPrefix(etag, "W/") })
}

// ifMatch returns the If-Match header as a precondition, or nil if it is absent. A weak tag never matches.
func ifMatch(r *http.Request) (orchestrator.Precondition, error) {
	t, err := tagsOf(r, "If-Match")
	if !t.wildcard && t.list == nil {
		return nil, err
	}
	return func(etag execution.ETag) bool {
		return t.wildcard || slices.Contains(t.list, string(etag)) && !strings.HasPrefix(string(etag), "W/")
	}, nil
}
