package taskfile

import (
	"slices"
	"strings"
	"testing"
)

var keyFiles = []struct{ text, column, keys, problem string }{
	{text: "\ufeff007\r\n\r\n 8 \r\n\"a,\"\"9\"\r\n\x1a", keys: `007 8 a,"9`},
	{text: "\xff\xfe1\x00\r\x00\n\x002\x00", keys: "1 2"},
	{text: "{0f-1}\n{0f-2}", keys: "{0f-1} {0f-2}"},
	{text: `["a", 12345678901234567890]`, keys: "a 12345678901234567890"},
	{text: "Done orders\n\nID;item\n1;hat\n1;cap\n", column: "id", keys: "1 1"},
	{text: `{"id":1,"payload":{}}` + "\n" + `{"id":1,"type":"x"}`, column: "id", keys: "1 1"},
	{text: `{"value":[{"id":1},{"id":2}]}`, column: "id", keys: "1 2"},
	{text: "1;;\n2;;\n;;\n", keys: "1 2"},
	{text: "1\n#REF!\n", problem: "line 2"},
	{text: "1\nabout 2\n3\n", problem: "line 2"},
	{text: "orderId\n1\n2\n", problem: `--key-column "orderId"`},
	{text: "1,hat\n2,cap\n", problem: "--key-column"},
	{text: `[{"id":1}]`, problem: "--key-column"},
	{text: "1\n2\n(2 rows)\n", problem: "--skip-lines 3"},
	{text: "1\n1.2e+15\n", problem: "line 2"},
	{text: "id,item\n1042.0,hat\n", column: "id", problem: "line 2"},
	{text: "id,item\n1,hat\n,cap\n3,bag\n", column: "id", problem: "line 3"},
	{text: `[{"id":1},{"id":2}`, column: "id", problem: "line 1"},
	{text: "id\n", column: "id", problem: "no keys"},
	{text: "m\xfcller-1\n", problem: "--encoding"},
}

func TestKeys_ReadsAllOrNone(t *testing.T) {
	for _, c := range keyFiles {
		keys, _, err := Keys(t.Context(), strings.NewReader(c.text), Options{KeyColumn: c.column})
		if strings.Join(keys, " ") != c.keys || (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%q: got %q, %v, want %q, %q", c.text, keys, err, c.keys, c.problem)
		}
	}
}

func TestKeys_AcceptsAndSkipsLines(t *testing.T) {
	keys, _, err := Keys(t.Context(), strings.NewReader("id\nshop|1\n1.000\n"), Options{Skip: Lines{{1, 1}}, Accept: Lines{{2, 3}}})
	if !slices.Equal(keys, []string{"shop|1", "1.000"}) {
		t.Errorf("got %q, %v", keys, err)
	}
}

func FuzzKeys(f *testing.F) {
	for _, c := range keyFiles {
		f.Add(c.text, c.column)
	}
	f.Fuzz(func(t *testing.T, text, column string) {
		keys, _, err := Keys(t.Context(), strings.NewReader(text), Options{KeyColumn: column})
		if (err == nil) != (len(keys) > 0) || slices.Contains(keys, "") {
			t.Errorf("got %q, %v, want keys or an error", keys, err)
		}
	})
}
