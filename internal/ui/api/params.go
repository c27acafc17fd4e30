package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// checkParameters rejects unknown parameters, so that a misspelled filter is not silently ignored.
func checkParameters(r *http.Request, known []string) error {
	given, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return problem{InvalidRequest, "invalid query string: " + err.Error()}
	}
	for name := range given {
		if !slices.Contains(known, name) {
			return problem{InvalidRequest, fmt.Sprintf("unknown parameter %+q: this route accepts %q", name, known)}
		}
	}
	return nil
}

// number reads an integer parameter within a range.
func number(r *http.Request, name string, minimum, maximum, fallback int64) (int64, error) {
	values := r.URL.Query()[name]
	if len(values) == 0 {
		return fallback, nil
	}
	n, err := strconv.ParseInt(values[0], 10, 64)
	if err != nil || len(values) > 1 || n < minimum || n > maximum {
		return 0, problem{InvalidRequest, fmt.Sprintf("%s is %+q: give one number from %d to %d", name, values, minimum, maximum)}
	}
	return n, nil
}

// executionID returns the ID in the path.
func executionID(r *http.Request) (string, error) {
	id := r.PathValue("id")
	if err := orchestrator.CheckID(id); err != nil {
		return "", problem{NoSuchResource, err.Error()}
	}
	return id, nil
}

// duration reads a parameter such as 30s or 2h. A bare number is seconds.
func duration(r *http.Request, name string, minimum, maximum, fallback time.Duration) (time.Duration, error) {
	values := r.URL.Query()[name]
	if len(values) == 0 {
		return fallback, nil
	}
	d, err := time.ParseDuration(values[0])
	if err != nil {
		d, err = time.ParseDuration(values[0] + "s")
	}
	if err != nil || len(values) > 1 || d < minimum || d > maximum {
		return 0, problem{InvalidRequest, fmt.Sprintf("%s is %+q: give one duration from %v to %v", name, values, minimum, maximum)}
	}
	return d, nil
}

func boolean(r *http.Request, name string) (bool, error) {
	text := r.URL.Query().Get(name)
	value, err := strconv.ParseBool(text)
	if err != nil && text != "" {
		return false, problem{InvalidRequest, fmt.Sprintf("%s is %+q: give true or false", name, text)}
	}
	return value, nil
}

// parseTime reads an optional time.
func parseTime(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, err := message.ParseTime(text)
	if err != nil {
		return t, problem{InvalidRequest, name + " is " + err.Error()}
	}
	return t, nil
}

// tags is the value of If-Match or If-None-Match (RFC 9110, 13.1). It is zero if the header is absent.
type tags struct {
	wildcard bool     // the header is "*"
	list     []string // the ETags; a weak one keeps its W/ prefix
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
		after, quoted := strings.CutPrefix(strings.TrimPrefix(rest, "W/"), `"`)
		text, after, closed := strings.Cut(after, `"`)
		next := strings.TrimLeft(after, " \t")
		if !quoted || !closed || strings.ContainsFunc(text, notInTag) || next != "" && next[0] != ',' {
			return tags{}, problem{InvalidRequest, header + ` is neither * nor a list of entity tags: give the ETag as it was returned, including its quotes`}
		}
		t.list = append(t.list, strings.TrimSuffix(rest, after)) // the tag as it was written
		rest = next
	}
	if len(t.list) == 0 {
		return tags{}, problem{InvalidRequest, header + " is empty: give the ETag as it was returned, or omit the header"}
	}
	return t, nil
}

func notInTag(r rune) bool { return r <= ' ' || r == 0x7f }

// matchesWeakly reports whether etag matches one of the tags, ignoring the prefix W/, as If-None-Match requires.
func (t tags) matchesWeakly(etag string) bool {
	return t.wildcard || slices.ContainsFunc(t.list, func(tag string) bool { return strings.TrimPrefix(tag, "W/") == strings.TrimPrefix(etag, "W/") })
}

// ifMatch returns the If-Match header as a precondition, or nil if it is absent. A weak tag never matches.
func ifMatch(r *http.Request) (orchestrator.Precondition, error) {
	t, err := tagsOf(r, "If-Match")
	if !t.wildcard && t.list == nil {
		return nil, err
	}
	return func(etag wire.ETag) bool {
		return t.wildcard || slices.Contains(t.list, string(etag)) && !strings.HasPrefix(string(etag), "W/")
	}, nil
}
