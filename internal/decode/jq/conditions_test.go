package jq

import (
	"fmt"
	"testing"
)

func compiled(t *testing.T, source string) *Expr {
	t.Helper()
	e, err := Compile(source)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return e
}

func TestAlternatives_EachHoldsForItsOwnInput(t *testing.T) {
	in := map[string]Value{"a": true, "b": map[string]Value{"c": false, "d": true}}
	for source, want := range map[string]string{
		`.a`:                                  "[true]",
		`.a or .x`:                            "[true false]",
		`.x or (.b | .c or .d)`:               "[false false true]",
		`.b as {c: $c} | $c or .a`:            "[false true]",
		`def f: .b.c; f or (def g: f; g|not)`: "[false true]",
		`(.x or .a) and .b.d`:                 "[true]",
		`(.x or .a) | not`:                    "[false]",
		`any(.b[]; . or false)`:               "[true]",
		`".x or .a" == ""`:                    "[false]",
	} {
		var got []bool
		for _, part := range compiled(t, source).Alternatives() {
			v, err := part.Eval(t.Context(), in)
			if err != nil {
				t.Fatalf("%s: %s: %v", source, part, err)
			}
			got = append(got, Truthy(v))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: the alternatives give %v, want %s", source, got, want)
		}
	}
}

func TestCompares_FindsTheNumbersOfOneField(t *testing.T) {
	for source, want := range map[string]string{
		`.status==500 or 404 == .["status"]`:       "{[500 404] [] []}",
		`.status | IN(400, 404, 500) and true`:     "{[400 404 500] [] []}",
		`IN(.status; 401, 403)`:                    "{[401 403] [] []}",
		`.status > 399 and .status != 409`:         "{[] [409] [400]}",
		`def bad: .status >= 500; bad`:             "{[] [] [500]}",
		`.body.status == 500`:                      "{[] [] []}",
		`.body | .status == 500`:                   "{[] [] []}",
		`any(.body[]; .status == 500)`:             "{[] [] []}",
		`.status and .body == " .status == 500"`:   "{[] [] []}",
		".status == 200 # or .status == 500":       "{[200] [] []}",
		`.status == "500" or .status.code == 500 `: "{[] [] []}",
	} {
		if got := fmt.Sprint(compiled(t, source).Compares("status")); got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
}
