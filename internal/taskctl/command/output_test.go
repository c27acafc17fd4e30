package command

import (
	"strings"
	"testing"
)

func TestFormatTable_IgnoresColourCodes(t *testing.T) {
	want := "A   STATE      B\n1   \x1b[32mCOMPLETED\x1b[0m  x\n22  FAILED\n"
	for _, columns := range []int{0, 16} {
		got := formatTable([]string{"A", "STATE", "B"}, [][]string{{"1", "\x1b[32mCOMPLETED\x1b[0m", "x"}, {"22", "FAILED", ""}}, columns)
		if got != want {
			t.Errorf("%q\nwant\n%q", got, want)
		}
	}
}

func TestFormatTable_Layouts(t *testing.T) {
	const why = "the downstream call may have succeeded, so look for its key there"
	for name, c := range map[string]struct {
		header []string
		rows   [][]string
		want   string
	}{
		"the last column wraps": {[]string{"CHECK", "DETAIL"}, [][]string{{"lease", why}}, `
CHECK  DETAIL
lease  the downstream call may have succeeded, so
       look for its key there
`},
		"cells move below their row": {[]string{"KEY", "TYPE", "WHY", "RUN", "EXECUTION"}, [][]string{{"注文", "ship", why, "1", "e-1"}, {"b", "ship", "-", "2", "e-2"}}, `
KEY   TYPE
注文  ship
  why: the downstream call may have succeeded, so
    look for its key there  run: 1  execution: e-1
b     ship
  run: 2  execution: e-2
`},
		"labels": {nil, [][]string{{"key", "order 5004 of the shop in Lyon, second parcel"}, {"payload", `{"name":"Ada","street":"Rue","city":"Lyon","zip":"69001"}`}}, `
key
     order 5004 of the shop in Lyon, second parcel
payload  {"name":"Ada","street":"Rue",
         "city":"Lyon","zip":"69001"}
`},
	} {
		if got := formatTable(c.header, c.rows, 50); got != c.want[1:] {
			t.Errorf("%s: got\n%swant%s", name, got, c.want)
		}
	}
}

func TestFormatTable_FitsAndKeepsWhatIsCopied(t *testing.T) {
	const key, id, next = "order 5004 of the shop in Lyon", "k-0123456789abcdef0123456789abcdef", "taskctl resolve --reason TEXT -- 82f3"
	prose := strings.Repeat("lorem ipsum ", 30) + "end"
	for _, c := range []struct {
		header []string
		rows   [][]string
	}{
		{[]string{"KEY", "TYPE", "ERROR", "EXECUTION", "DETAIL"}, [][]string{{key, "ship", prose, id, "run " + next}, {"k"}}},
		{[]string{"ID", "OVERDUE KEY", "DETAIL"}, [][]string{{id, key, prose + " " + next}}},
		{nil, [][]string{{"key", key}, {"execution", id}, {"failure", prose}, {"next", next}}},
	} {
		if got := formatTable(c.header, c.rows, 0); strings.Count(got, "\n") != len(c.rows)+min(len(c.header), 1) {
			t.Errorf("without a terminal, a row is not one line:\n%s", got)
		}
		for columns := 1; columns < 200; columns++ {
			got := formatTable(c.header, c.rows, columns)
			if !strings.Contains(got, key) || !strings.Contains(got, id) || !strings.Contains(got, next) || strings.Count(got, "ipsum") != 30 {
				t.Fatalf("text is cut at %d columns:\n%s", columns, got)
			}
			for line := range strings.SplitSeq(got, "\n") {
				if len(line) > columns && columns >= len(next) {
					t.Fatalf("a line is wider than %d columns:\n%s", columns, got)
				}
			}
		}
	}
}

func TestPrint_EscapesControlsInJSON(t *testing.T) {
	var out strings.Builder
	a, v := App{Stdout: &out, Output: JSON}, map[string]string{"key": "\x1b\x7f\u009b\u202e"}
	const escaped = `"\u001b\u007f\u009b\u202e"`
	if a.Print(v, nil, nil) != nil || a.PrintJSON(v) != nil || out.String() != "{\n  \"key\": "+escaped+"\n}\n{\"key\":"+escaped+"}\n" {
		t.Errorf("got %q", out.String())
	}
}

func TestPrintMore_OmitsTheHeaderInAPipe(t *testing.T) {
	var out strings.Builder
	if err := (&App{Stdout: &out}).PrintMore([]string{"LONG HEADER", "B"}, [][]string{{"1", "2"}}); err != nil || out.String() != "1  2\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
