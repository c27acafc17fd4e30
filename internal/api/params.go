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

// parseTime reads an optional RFC 3339 time.
func parseTime(name, text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil && text != "" {
		return t, problem{InvalidRequest, fmt.Sprintf("%s is %+.64q: give a time with its zone, such as 2030-01-31T09:00:00Z", name, text)}
	}
	return t, nil
}
