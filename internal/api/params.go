package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/orchestrator"
)

// onlyParameters refuses parameters that a resource does not have: one that is
// mistyped would otherwise be one that is left out.
func onlyParameters(r *http.Request, known []string) error {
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

// number reads a parameter that is a number within bounds.
func number(r *http.Request, name string, least, most, otherwise int64) (int64, error) {
	values := r.URL.Query()[name]
	if len(values) == 0 {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(values[0], 10, 64)
	if err != nil || len(values) > 1 || n < least || n > most {
		return 0, problem{InvalidRequest, fmt.Sprintf("%s is %+q: give one number from %d to %d", name, values, least, most)}
	}
	return n, nil
}

// executionID is the id in a path.
func executionID(r *http.Request) (string, error) {
	id := r.PathValue("id")
	if err := orchestrator.CheckID(id); err != nil {
		return "", problem{NoSuchResource, err.Error()}
	}
	return id, nil
}

// duration reads a parameter such as 30s or 2h. A bare number is seconds.
func duration(r *http.Request, name string, least, most, otherwise time.Duration) (time.Duration, error) {
	values := r.URL.Query()[name]
	if len(values) == 0 {
		return otherwise, nil
	}
	d, err := time.ParseDuration(values[0])
	if err != nil {
		d, err = time.ParseDuration(values[0] + "s")
	}
	if err != nil || len(values) > 1 || d < least || d > most {
		return 0, problem{InvalidRequest, fmt.Sprintf("%s is %+q: give one duration from %v to %v", name, values, least, most)}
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

// parseTime reads an optional RFC 3339 time.
func parseTime(name, text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil && text != "" {
		return t, problem{InvalidRequest, fmt.Sprintf("%s is %+.64q: give a time with its zone, such as 2030-01-31T09:00:00Z", name, text)}
	}
	return t, nil
}
