package jq

import (
	"strings"
	"testing"
)

func TestNullParts_NamesANullThatReachesTheResult(t *testing.T) {
	const fields = `"a":"A","n":7,"id":null,"line1":{},"ids":["x",null],"items":[{"sku":"s"},{}],"pair":{"a":"A","id":null}`
	for source, want := range map[string]string{
		`"\(.a)-\(.id)"`:                          ".id",
		`"\(.id)-\(.a)"`:                          ".id",
		`"\(.a)-\(.line1.sku)"`:                   ".line1.sku",
		`"\(.a)-\(."x-id")"`:                      `."x-id"`,
		`"\(.a)-\(.absent?)"`:                     ".absent?",
		`"\(.a)-\(.items[-1].sku)"`:               ".items[-1].sku",
		`"\(.a)-\(.id[0:4])"`:                     ".id[0:4]",
		`@uri "\(.a)/\(.id)"`:                     ".id",
		`.a + "-" + .id`:                          ".id",
		`.absent + .a`:                            ".absent",
		`.n + .id`:                                ".id",
		`.a + (.id | tostring)`:                   ".id",
		`.id | tojson`:                            ".id",
		`.id | @base64`:                           ".id",
		`"\(.a)-\(.absent | length)"`:             ".absent",
		`[.a, .id] | join("-")`:                   ".id",
		`[.a, .absent] | map(tostring) | add`:     ".absent",
		`add(.a, .id)`:                            ".id",
		`[.a, .id] | @csv`:                        ".id",
		`[.a, [.id]] | tojson`:                    ".id",
		`{a, id} | tojson`:                        ".id",
		`.ids | join("-")`:                        ".ids[]",
		`[.ids[]] | join("-")`:                    ".ids[]",
		`.items | map(.sku) | join("-")`:          ".sku",
		`.pair | "\(.a)-\(.id)"`:                  ".id",
		`.id as $id | "\(.a)-\($id)"`:             ".id",
		`. as {id: $i} | "\(.a)-\($i)"`:           "$i",
		`"\(.a)-\(getpath(["id"]))"`:              `getpath(["id"])`,
		`def part: "-\(.)"; .a + (.id | part)`:    ".id",
		`"\(.a)-\(.id)" // "other"`:               ".id",
		`(.id | tostring) // "other"`:             ".id",
		`"\(.absent // "x")-\(.id)"`:              ".id",
		`[.id, (.absent // "x")] | join("-")`:     ".id",
		`if .a then "\(.a)-\(.id)" else "x" end`:  ".id",
		`.absent + ([.id] | map(. // "") | add)`:  ".absent",
		`"\(.a)-\(.n)"`:                           "",
		`"\(.a)-\(.id // "none")"`:                "",
		`"\(.a)-\(.id // .absent // .n)"`:         "",
		`"\(.a)-\(.id | . // "none")"`:            "",
		`.id as $id | "\(.a)-\($id // 0)"`:        "",
		`if .id then "\(.id)" else "\(.a)" end`:   "",
		`[.a, .id] | map(values) | join("-")`:     "",
		`[.a, .id | select(. != null)] | @csv`:    "",
		`[.a, .id] | map(. // "") | join("-")`:    "",
		`[.a, .id] - [null] | join("-")`:          "",
		`.a + (try (.id | ascii_downcase) // "")`: "",
		`(try "\(.absent)") // "\(.a)"`:           "",
		`.pair | tojson`:                          "",
		`.pair | del(.time) | tojson`:             "",
		`.pair | .time = 0 | tojson`:              "",
		`reduce (.a, .a) as $x (null; . + $x)`:    "",
		`if "\(.id)" == "null" then .a + "" end`:  "",
	} {
		e, err := CompileKey(source)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		parts := e.NullParts()
		// Of a large input, only the parts that the expression reads are decoded.
		for _, padding := range []string{"", strings.Repeat("x", 2*decodedWhole)} {
			input, _ := Lazy([]byte(`{` + fields + `,"padding":"` + padding + `"}`))
			key, err := e.Eval(t.Context(), input)
			traced, tracedErr := parts.traced.Eval(t.Context(), input)
			if err != nil || tracedErr != nil || key != traced {
				t.Errorf("%s: got %v, %v, and from the traced copy %v, %v", source, key, err, traced, tracedErr)
			}
			if got := parts.Find(t.Context(), input); got != want {
				t.Errorf("%s: got %q, want %q", source, got, want)
			}
		}
	}
}

func TestNullParts_ForgetsTheLastInput(t *testing.T) {
	e, err := CompileKey(`.a + .b`)
	if err != nil {
		t.Fatal(err)
	}
	parts := e.NullParts()
	for _, c := range [][2]string{{`{"a":"x"}`, ".b"}, {`{"a":"x","b":"y"}`, ""}, {`{"b":"y"}`, ".a"}} {
		input, _ := Lazy([]byte(c[0]))
		if got := parts.Find(t.Context(), input); got != c[1] {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}

func TestNullParts_NeedsNoSecondEvaluationForOnePath(t *testing.T) {
	for _, source := range []string{`.a.b`, `.a // .b`, `.a | ascii_downcase`} {
		if e, err := CompileKey(source); err != nil || e.NullParts() != nil {
			t.Errorf("%s: got a check, or %v", source, err)
		}
	}
}
