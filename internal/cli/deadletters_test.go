package cli

import (
	"net/http"
	"strings"
	"testing"
)

func TestQueueFlag_IsRejectedWhereItWouldBeIgnored(t *testing.T) {
	env, asked := answering(t, http.StatusOK, "application/json", "{}")
	for _, command := range []string{"dead-letters list", "dead-letters discard --all --reason=r", "dead-letters replay --all --reason=r", "submit a.b {}", "cancel a"} {
		got := taskctl(t, env, strings.Fields(command+" --queue=orders")...)
		if got.code != exitUsage || !strings.Contains(got.errOut, "taskctl standalone") || asked.Load() != nil {
			t.Errorf("%s: %+v, want a usage error and no request", command, got)
		}
	}
	if got := taskctl(t, append(env, "ONEEFFECT_TASKCTL_QUEUE=orders"), "dead-letters", "list"); got.code != exitOK || !strings.Contains(got.errOut, "ignores ONEEFFECT_TASKCTL_QUEUE") {
		t.Errorf("with the variable: %+v, want a warning", got)
	}
}

func TestDeadLetters_ExplainTheNextStep(t *testing.T) {
	const (
		tooEarly = `{"status":"FAILED","replay":{"verdict":"outcome unknown","notBefore":"2999-01-01T00:00:00Z"}}`
		stored   = `{"status":"FAILED","replay":{"verdict":"rejection stored","why":"replay with newKey"}}`
		mixed    = `{"status":"FAILED","deadLetters":[{"executionId":"a","verdict":"safe"},{"verdict":"inert"},{"verdict":"outcome unknown"}]}`
		letters  = `{"deadLetters":[{"sequence":1,"type":"a","reason":"X"},{"sequence":2,"type":"b","reason":"Y","description":"HTTP 400"}]}`

		storedError = `{"status":"FAILED","replay":{"verdict":"outcome unknown","newKeyIfAsserted":true,"why":"replay with assertNothingApplied and newKey"}}`
	)
	for _, c := range []struct {
		command, response string
		code              int
		want              string
	}{
		{"dead-letters replay a --assert-not-applied --dry-run", tooEarly, exitOK, "replay after 2999"},
		{"dead-letters replay a --assert-not-applied --dry-run", strings.Replace(tooEarly, "2999", "1999", 1), exitOK, "1 would be replayed"},
		{"dead-letters replay a --dry-run", tooEarly, exitOK, "may have succeeded"},
		{"dead-letters replay a --dry-run", `{"status":"FAILED","replay":{"verdict":"horizon expired"}}`, exitOK, "0 would be replayed, 1 skipped (1 not eligible), 0 rejected"},
		{"dead-letters replay a --assert-not-applied --new-key --dry-run", storedError, exitOK, "1 would be replayed"},
		{"dead-letters replay a --new-key --dry-run", storedError, exitOK, "0 would be replayed"},
		{"get a", storedError, exitOK, "replay with --assert-not-applied and --new-key"},
		{"dead-letters replay a --reason=r", stored, exitOK, "expect another failure"},
		{"dead-letters replay a --new-key --reason=r", `{"status":"RUNNING","run":2}`, exitFailed, "without a new key"},
		{"dead-letters replay a --new-key --reason=r", `{"status":"RUNNING","run":2,"newKey":true}`, exitOK, "1 replayed before"},
		{"dead-letters replay a --run=1 --assert-not-applied --reason=r", `{"status":"FAILED","run":2}`, exitOK, "1 replayed before"},
		{"dead-letters replay a --run=2 --assert-not-applied --reason=r", `{"status":"FAILED","run":2}`, exitOK, "a replayed run 2"},
		{"dead-letters replay a --run=3 --reason=r", `{"status":"FAILED","run":2}`, exitFailed, "its last run is 2"},
		{"dead-letters replay a b --run=1 --reason=r", `{}`, exitUsage, "one execution id"},
		{"dead-letters replay --type=typo --reason=r", `{}`, exitOK, "no dead letter matches"},
		{"dead-letters discard a b --reason=r", `{}`, exitOK, "a discarded the execution stays FAILED with no reason b discarded"},
		{"dead-letters discard --all", `{}`, exitUsage, "--reason TEXT, or --dry-run"},
		{"dead-letters list --type=b", letters, exitOK, "ERROR 2 b - Y HTTP 400"},
		{"dead-letters list --failure=Y", letters, exitOK, "ERROR 2 b"},
		{"dead-letters resolve a", `{}`, exitUsage, "use taskctl resolve"},
		{"dead-letters resolve a --result-ref=x --reason=r", `{}`, exitUsage, "use taskctl resolve"},
		{"dead-letters replay a --reason=r", `{"status":"FAILED","failure":{"reason":"InvalidPayload"}}`, exitOK, "warning: 1 had failed with InvalidPayload"},
		{"dead-letters replay --all --reason=r", mixed, exitOK, "1 replayed, 2 skipped (1 inert, 1 outcome unknown), 0 rejected"},
		{"get a", `{"notAfter":"2999-01-01T00:00:00Z"}`, exitOK, "notAfter 2999"},
		{"get a", `{"history":[{"at":"2026-01-01T00:00:06.767Z"},{"at":"2026-01-01T00:00:06Z","what":"discarded"}]}`, exitOK, "06.767Z discarded"},
		{"get a", tooEarly, exitOK, "replay after 2999"},
		{"get a", stored, exitOK, "replay with --new-key"},
		{"get a", `{"status":"COMPLETED","failure":{"reason":"X"}}`, exitOK, "earlier failure X"},
	} {
		env, _ := answering(t, http.StatusOK, "application/json", c.response)
		got := taskctl(t, env, strings.Fields(c.command)...)
		if got.code != c.code || !strings.Contains(strings.Join(strings.Fields(got.out+got.errOut), " "), c.want) {
			t.Errorf("%s: %+v, want exit %d and %q", c.command, got, c.code, c.want)
		}
	}
}

func TestDeadLetters_SuggestSequenceForANumericID(t *testing.T) {
	env, _ := answering(t, http.StatusNotFound, "application/problem+json", problemDocument("no-such-resource", 404, "not found"))
	for _, action := range []string{"replay", "discard"} {
		if got := taskctl(t, env, "dead-letters", action, "10", "--reason=r"); got.code != exitFailed || !strings.Contains(got.out+got.errOut, "--sequence 10") || strings.Contains(got.errOut, "--assert-not-applied") {
			t.Errorf("%s: %+v", action, got)
		}
	}
}
