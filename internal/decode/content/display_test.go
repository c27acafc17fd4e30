package content

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"testing"
)

func TestIndentJSON_StopsIndentingADeepValue(t *testing.T) {
	deep := strings.Repeat("[", 5000) + "1,2" + strings.Repeat("]", 5000)
	got := IndentJSON([]byte(deep), "")
	if lines := bytes.Count(got, []byte("\n")); lines != 2*maxIndentDepth || strings.Join(strings.Fields(string(got)), "") != deep {
		t.Errorf("got %d bytes in %d lines", len(got), lines)
	}
}

func TestIndentJSON_EscapesControls(t *testing.T) {
	for text, want := range map[string]string{
		"\"\x7f\u009b2J\u202e\u2066\u061c\u2028\"": `"\u007f\u009b2J\u202e\u2066\u061c\u2028"`,
		"\"Zoë \\\\\u0085 👩\u200d💻\"":              "\"Zoë \\\\\\u0085 👩\u200d💻\"",
		"{\"cut\x1b[2J":                            `{"cut\u001b[2J`,
	} {
		if got := IndentJSON([]byte(text), ""); string(got) != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// IndentJSON must not change the JSON's value. Unless the value is deeply nested, it must indent as jsontext does.
func FuzzIndentJSON(f *testing.F) {
	for _, seed := range []string{` {"a" : [1, {}, [], {"b\\":"\"{,:"}], "c":null}`, "\"\u202e\"", "[", "1", strings.Repeat(`{"a":[`, 20) + strings.Repeat("]}", 20)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, want := jsontext.Value(IndentJSON(text, "    ")), jsontext.Value(bytes.Clone(text))
		if bytes.ContainsFunc(got, isControl) {
			t.Fatalf("%q has a control character", got)
		}
		if !want.IsValid() {
			return
		}
		if bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) <= maxIndentDepth {
			if err := want.Indent(jsontext.WithIndentPrefix("    "), jsontext.WithIndent("  ")); err != nil || !bytes.Equal(got, EscapeControls(want)) {
				t.Fatalf("got %s, want %s, %v", got, want, err)
			}
		}
		if got.Format() != nil || want.Format() != nil || !bytes.Equal(got, want) {
			t.Fatalf("the value changed from %s to %s", want, got)
		}
	})
}
