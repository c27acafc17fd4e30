package cli

import (
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/taskctl/command"
)

func TestQueueFlag_IsRejectedWhereItWouldBeIgnored(t *testing.T) {
	env, asked := stubAPI(t, http.StatusOK, "application/json", "{}")
	for _, line := range []string{"watch a", "submit a.b {}"} {
		got := taskctl(t, env, strings.Fields(line+" --queue=orders")...)
		if got.code != command.ExitUsage || !strings.Contains(got.errOut, "--queue") || asked.Load() != nil {
			t.Errorf("%s: %+v, want a usage error and no request", line, got)
		}
	}
}

func TestDeadLetters_ExplainTheNextStep(t *testing.T) {
	const (
		tooEarly = `{"status":"FAILED","replay":{"verdict":"outcome unknown","notBefore":"2999-01-01T00:00:00Z"}}`
		stored   = `{"status":"FAILED","replay":{"verdict":"rejection stored","why":"the rejection is stored"}}`
		mixed    = `{"status":"FAILED","deadLetters":[{"executionId":"a","verdict":"safe"},{"verdict":"inert"},{"verdict":"outcome unknown"}]}`
		letters  = `{"deadLetters":[{"id":"1-00aa","sequence":1,"type":"a","reason":"X"},{"id":"2-00aa","sequence":2,"type":"b","reason":"Y","description":"HTTP 400"}]}`

		storedError = `{"status":"FAILED","replay":{"verdict":"outcome unknown","newKeyIfAsserted":true}}`
	)
	for _, c := range []struct {
		line, response string
		code           int
		want           string
	}{
		{"get a", storedError, command.ExitOK, "taskctl dead-letters replay a --assert-not-applied --new-key"},
		{"dead-letters replay a --dry-run", stored, command.ExitOK, "a & would be replayed & stored & rejection"},
		{"dead-letters replay a --reason=r", stored, command.ExitOK, "a & replayed & stored & rejection"},
		{"dead-letters replay a --new-key --reason=r", `{"status":"RUNNING","run":2}`, command.ExitFailed, "refused & new key"},
		{"dead-letters replay a --new-key --reason=r", `{"status":"RUNNING","run":2,"newKey":true}`, command.ExitOK, "1 replayed before"},
		{"dead-letters replay a --run=1 --assert-not-applied --reason=r", `{"status":"FAILED","run":2}`, command.ExitOK, "1 replayed before"},
		{"dead-letters replay a --run=2 --assert-not-applied --reason=r", `{"status":"FAILED","run":2}`, command.ExitOK, "a & replayed & run 2"},
		{"dead-letters replay a --run=3 --reason=r", `{"status":"FAILED","run":2}`, command.ExitFailed, "refused & run & 2"},
		{"dead-letters replay a b --run=1 --reason=r", `{}`, command.ExitUsage, "--run"},
		{"dead-letters replay --type=typo --reason=r", `{}`, command.ExitOK, "warning: & dead letter"},
		{"dead-letters discard a b --reason=r", `{}`, command.ExitOK, "a & discarded | b & discarded"},
		{"dead-letters discard --all", `{}`, command.ExitUsage, "--reason | --dry-run"},
		{"dead-letters resolve a", `{}`, command.ExitUsage, "taskctl resolve"},
		{"dead-letters resolve a --result-ref=x --reason=r", `{}`, command.ExitUsage, "taskctl resolve"},
		{"dead-letters replay a --reason=r", `{"status":"FAILED","failure":{"reason":"InvalidPayload"}}`, command.ExitOK, "warning: & 1 & InvalidPayload"},
		{"dead-letters replay --all --reason=r", mixed, command.ExitOK, "1 replayed & 2 skipped & 1 inert & 1 outcome unknown & 0 rejected"},
		{"get a", `{"notAfter":"2999-01-01T00:00:00Z"}`, command.ExitOK, "notAfter & 2999-01-01"},
		{"get a", `{"history":[{"at":"2026-01-01T00:00:06.767Z"},{"at":"2026-01-01T00:00:06Z","what":"discarded"}]}`, command.ExitOK, "00:00:06.767Z & discarded"},
		{"get a", tooEarly, command.ExitOK, "replay & 2999-01-01"},
		{"get a", stored, command.ExitOK, "taskctl dead-letters replay a --new-key"},
		{"get a", `{"status":"COMPLETED","failure":{"reason":"X"}}`, command.ExitOK, "earlier & X"},
	} {
		env, _ := stubAPI(t, http.StatusOK, "application/json", c.response)
		got := taskctl(t, env, strings.Fields(c.line)...)
		if got.code != c.code || !got.names(c.want) {
			t.Errorf("%s: %+v, want exit %d and %q", c.line, got, c.code, c.want)
		}
	}
	env, _ := stubAPI(t, http.StatusOK, "application/json", letters)
	for _, filter := range []string{"--type=b", "--failure=Y"} {
		if got := taskctl(t, env, "dead-letters", "list", filter); got.code != command.ExitOK || !got.names("2-00aa & b & Y & HTTP 400") || got.names("X") {
			t.Errorf("%s: %+v, want only the second dead letter", filter, got)
		}
	}
}

func TestDeadLetters_DiscardContinuesAfterARejection(t *testing.T) {
	env, _ := stubAPI(t, http.StatusNotFound, "application/problem+json", problemDocument("no-such-resource", 404, "not found"))
	if got := taskctl(t, env, "dead-letters", "discard", "a", "b", "--reason=r"); got.code != command.ExitFailed || !got.names("discard a & 404 | discard b & 404") {
		t.Errorf("%+v", got)
	}
}

func TestDeadLetters_SuggestSequenceForANumericID(t *testing.T) {
	env, _ := stubAPI(t, http.StatusNotFound, "application/problem+json", problemDocument("no-such-resource", 404, "not found"))
	for _, action := range []string{"replay", "discard"} {
		if got := taskctl(t, env, "dead-letters", action, "10", "--reason=r"); got.code != command.ExitFailed || !strings.Contains(got.out+got.errOut, "--sequence 10") || strings.Contains(got.errOut, "--assert-not-applied") {
			t.Errorf("%s: %+v", action, got)
		}
	}
}
