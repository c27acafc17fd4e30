package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"oneeffect/internal/taskctl/command"
)

func TestFilters_RejectEmptyValue(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("requested %s", r.URL) }))
	defer server.Close()
	for line, flags := range map[string]string{
		"list":                                            "type status",
		"dead-letters list":                               "type failure cause verdict",
		"dead-letters replay --all --reason=r":            "type failure verdict since until sequence",
		"dead-letters discard --all --reason=r":           "type failure verdict since until sequence",
		"dead-letters list --queue=q":                     "type failure verdict",
		"dead-letters replay --queue=q --all --reason=r":  "type failure verdict",
		"dead-letters discard --queue=q --all --reason=r": "type failure verdict",
	} {
		for flag := range strings.FieldsSeq(flags) {
			args := append(strings.Fields(line), "--"+flag+"=", "--orchestrator-url="+server.URL)
			if got := taskctl(t, nil, args...); got.code != command.ExitUsage || !strings.Contains(got.errOut, "--"+flag) {
				t.Errorf("%q: %+v", args, got)
			}
		}
	}
}

// The response to the replay of "a" is lost, so "a" may have run and failed again. The command that taskctl
// suggests for resuming must not repeat --assert-not-applied for it.
func TestReplay_ResumeOmitsALostAssertion(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("ETag", `"1"`)
		_, _ = io.WriteString(w, `{"executionId":"a","status":"FAILED","run":1,"failure":{"reason":"OutcomeUnknown"}}`)
	}))
	defer server.Close()
	got := taskctl(t, nil, "dead-letters", "replay", "--assert-not-applied", "--reason=r", "--orchestrator-url="+server.URL, "--", "a", "-b")
	if want := "taskctl dead-letters replay --assert-not-applied --reason 'r' -- -b | taskctl get -- a"; !got.names(want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}
