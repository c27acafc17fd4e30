package yamlhandler

import (
	"strings"
	"testing"
)

func TestAtLeastOnce_RejectsWhatCountsOnOneEffect(t *testing.T) {
	const (
		request = `request: {url: "https://api.example/mail"}, `
		repeats = request + "idempotency: {honoured: false, atLeastOnce: true}"
		keyed   = request + "idempotency: {honoured: true}"
	)
	for fields, want := range map[string]string{
		repeats + ", retry: {attempts: 3}": "",
		"steps: [{name: a, " + keyed + ", compensate: {" + repeats + "}}, {name: b, " + repeats + "}]": "",
		"steps: [{name: a, " + repeats + ", compensate: {" + keyed + "}}, {name: b, " + keyed + "}]":   "compensate",

		repeats + ", poll: {done: .body.done}":                                                 "atLeastOnce",
		request + "idempotency: {honoured: true, atLeastOnce: true}":                           "honoured: false",
		request + "idempotency: {honoured: false, atLeastOnce: true, retryIfNotApplied: true}": "retryIfNotApplied",
		request + "idempotency: {honoured: true, retryIfNotApplied: true}":                     "retryIfNotApplied",
		request + "idempotency: {atLeastOnce: true}":                                           "honoured",
		request + "idempotency: {honoured: false, atLeastOnce: true, window: 1h}":              "window",
		request + "idempotency: {honoured: false, atLeastOnce: false}, retry: {attempts: 3}":   "retry",
	} {
		_, err := ReadHandlers(strings.NewReader("[{type: t, "+fields+"}]"), func(string) string { return "" })
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", fields, err, want)
		}
	}
}
