package jq

import (
	"errors"
	"strings"
	"testing"
)

func evaluate(t *testing.T, source string, strict bool) (string, error) {
	t.Helper()
	input, err := Decode([]byte(`{"id":1234567890123456789,"price":10.50,"long":1.000000000000000001,"none":null,"list":[{"a":"<é>"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	compile := Compile
	if strict {
		compile = CompileStrict
	}
	e, err := compile(source)
	if err != nil {
		return "", err
	}
	v, err := e.Eval(t.Context(), input)
	return string(Encode(v)), err
}

func TestEval_Results(t *testing.T) {
	for source, want := range map[string]string{
		`{price, long, id}`:        `{"id":1234567890123456789,"long":1.000000000000000001,"price":10.50}`,
		`.id + 1`:                  `1234567890123456790`,
		`"\(.id)/\(.list[0].a)"`:   `"1234567890123456789/<é>"`,
		`empty`:                    `null`,
		`{now: .none, b: .gone?}`:  `{"b":null,"now":null}`,
		`{a: (.gone // "other")}`:  `{"a":"other"}`,
		`.price as $p | {$p,"id"}`: `{"id":1234567890123456789,"p":10.50}`,
	} {
		for _, strict := range []bool{false, true} {
			if got, err := evaluate(t, source, strict); got != want || err != nil {
				t.Errorf("%s (strict: %v) = %s, %v; want %s", source, strict, got, err, want)
			}
		}
	}
}

func TestEval_Errors(t *testing.T) {
	for source, want := range map[string]string{
		``: "empty", `.a |`: "unexpected EOF", `nope`: "not defined", `1, 2`: "more than one output", `input`: "not allowed",
		`{a: "\(now)"}`: "now is not available", `$ENV.HOME`: "not available", `env`: "not available", `0 | localtime`: "not available",
		`.gone`: ".gone is missing", `{gone}`: ".gone is missing", `{a: {b: .list[1].a}}`: ".list[1].a is missing", `"x\(.none.a)"`: ".none.a is missing",
	} {
		if _, err := evaluate(t, source, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", source, err, want)
		}
	}
}

func TestEval_Limits(t *testing.T) {
	for _, source := range []string{`def f: f; try f catch 1`, `"x" * 5000000`, `"9" * 1000000 | tonumber | type`, `reduce range(60) as $i (1; [., .])`} {
		if _, err := evaluate(t, source, false); !errors.Is(err, ErrLimit) {
			t.Errorf("%s: error %v, want ErrLimit", source, err)
		}
	}
}

func TestDecode_RejectsTrailingData(t *testing.T) {
	for _, text := range []string{``, `1 2`, `{}}`, `200 OK`} {
		if v, err := Decode([]byte(text)); err == nil {
			t.Errorf("Decode(%q) = %v, want an error", text, v)
		}
	}
}

func TestCompile_NamesLookalikeCharacters(t *testing.T) {
	for source, want := range map[string]string{
		".a\u00a0== 1":           "character 3 is a non-breaking space (U+00A0): replace it",
		"\"é\u00a0\"\u202f+ 1":   "character 5 is a non-breaking space (U+202F)",
		"\"\\(.a\u00a0)\"":       "character 6 is a non-breaking space",
		".a\u3000":               "character 3 is a Unicode space",
		".a\u200bb":              "character 3 is invisible (U+200B): delete it",
		`.a == “b”`:              "character 7 is a curly quote (U+201C)",
		`.a == "b” or .c == "d"`: "character 9 is a curly quote (U+201D)",
		`.a == "b”`:              "character 9 is a curly quote",
		`‘.a’`:                   "character 1 is a curly quote",
		`.a == 'b'`:              "character 7 is a single quote",
		`.a – 1`:                 "character 4 is a typographic dash",
		`"“quoted”" |`:           "unexpected EOF",
	} {
		if _, err := Compile(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", source, err, want)
		}
	}
	if _, err := Compile("\"“a”\u00a0– b\" # it’s text"); err != nil {
		t.Errorf("in a string or a comment: %v", err)
	}
}
