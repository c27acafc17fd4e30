package jq

import (
	"strings"
	"testing"
)

func checkInputs(t *testing.T, source string) error {
	t.Helper()
	e, err := CompileStrict(source)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return Inputs{Fields: []string{"body", "messageId"}, Data: "body"}.Check(e)
}

func TestInputs_RejectsAFieldThatCannotExist(t *testing.T) {
	for want, sources := range map[string][]string{
		"did you mean .body.n? The fields are .body, .messageId": {
			`.n`, `.n.a[0]`, `.n?`, `."n"`, `.["n"]`, `.n | tostring`, `.n // .messageId`, `.body.a + (.n)`, `-.n`, `"\(.body.a)/\(.n)"`,
			`@uri "\(.n)"`, `[.body, .n]`, `{n}`, `{"n"}`, `{a: .n}`, `{(.n): 1}`, `.body as $b | .n`, `try .n`, `any(.n[]; .a)`,
			`if .n then 1 end`, `if .body then 1 elif .body then .n end`, `def f: 1; .n`,
		},
		"did you mean .messageId or": {`.MessageID`, `.message_id`},
		`did you mean .body."a-b"?`:  {`."a-b"`},
	} {
		for _, source := range sources {
			if err := checkInputs(t, source); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: error = %v, want %q", source, err, want)
			}
		}
	}
}

func TestInputs_AcceptsFieldsOfOtherValues(t *testing.T) {
	for _, source := range []string{
		`.`, `.body.n`, `.body["n"]`, `(.body).n`, `.body | .n`, `.body | .a, .n`, `.body | {n}`, `.body | "\(.n)"`, `{a: .body | .n}`,
		`.body as $b | $b.n`, `.body | .a as $a | .n`, `.body as {n: $n} | {$n}`, `.body as $b | $b | .n`, `.[].n`, `.. | .n?`,
		`.n = 1 | .n`, `.n //= 1 | .n`, `.n += 1`, `.body |= .n`, `(. + .body).n`, `{n: 1}.n`, `".n"`, ".body # .n",
		`map(.n?)`, `any(.n?)`, `any(.body[]; .n)`, `with_entries(select(.value))`, `del(.n)`, `try error({n: 1}) catch .n`,
		`def f: .n; .body | f`, `def first(f): .body | f; first(.n)`, `reduce .body[] as $x ({}; .n)`, `foreach .body[] as $x ({}; .n; .n)`,
		`.["bo" + "dy"]`, `."bo\("dy")"`, `.["xbody"[1:]]`, `.["BODY" | ascii_downcase]`,
	} {
		if err := checkInputs(t, source); err != nil {
			t.Errorf("%s: %v", source, err)
		}
	}
}
