package taskfile

import (
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

func TestOpen_RejectsJSONBelowOtherText(t *testing.T) {
	for _, document := range []string{
		"[\n  1001,\n  1002\n]\n", "[\n  \"A\",\n  \"B\"\n]", "[1001,\n 1002]\n", "[\n{\"id\":1},\n{\"id\":2}\n]\n", "[\n  [1, 2],\n  [3, 4]\n]\n",
		"{\n  \"value\": [\n    {\"id\":1},\n    {\"id\":2}\n  ]\n}\n", "[1001,1002]\n", "[\"A\",\"B\"]\n",
	} {
		for _, note := range []string{"WARNING: in preview", "# ids", "id", "Open orders, March", "[WARN] slow", `{"level":"warn"}`} {
			if note[0] == '{' && (document[0] == '{' || strings.Count(document, "\n") == 1) {
				continue // these are JSON Lines
			}
			text := note + "\r\n" + document
			for _, o := range []Options{{Type: "t"}, {Type: "t", KeyColumn: "id"}, {Type: "t", Columns: []string{"id"}}} {
				if got, err := rows(text, o); err == nil || len(got) > 0 || !prose.Names(err.Error(), "JSON & --skip-lines") ||
					note[0] != '{' && !strings.Contains(err.Error(), "--skip-lines 1,") {
					t.Errorf("%q with %+v: got %q, %v", text, o, got, err)
				}
			}
			if got, err := rows(text, Options{Type: "t", Skip: Lines{{1, 1}}, Split: document[0] == '{'}); err != nil || len(got) != 2 {
				t.Errorf("%q without line 1: got %q, %v", text, got, err)
			}
		}
	}
	for _, text := range []string{"ids = [\n1001,\n1002\n]\n", "note\n[\n1001,\n1002,\n", "note\n['A',\n 'B']\n", "Result: [{\"k\":1},\n{\"k\":2}\n]\n", "Orders: [\n {\"k\":1},\n {\"k\":2}\n]\n"} {
		if got, err := rows(text, Options{Type: "t"}); err == nil || len(got) > 0 || !prose.Names(err.Error(), "JSON") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestOpen_AcceptsBracketsInValues(t *testing.T) {
	for text, o := range map[string]Options{
		"id,sizes\nA,\"[\n[\n1\n]\n]\"\nB,[]\n":       {Type: "t"},
		"title\n[draft] one\n[open two\n":             {Type: "t"},
		"sizes;id\n[1,2];A\n[3];B\n":                  {Type: "t"},
		"sizes\n[1]\n[2]\n":                           {Type: "t", Accept: Lines{{2, 3}}},
		"{\"type\":\"a\"}\n{\"type\":\"b\",\"x\":[\n": {},
	} {
		if got, err := rows(text, o); err != nil || len(got) != 2 {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}
