package harness

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// promisedRow is a row of the crash matrix table in doc.go.
type promisedRow struct {
	text           string
	keyed, keyless string
}

const matrixDocument = "doc.go"

func documented(t *testing.T, document string) string {
	t.Helper()
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// cellSpelling translates the wording of the table in doc.go to that of the test case names. Those names cannot
// change, because the flag -cells selects by them and evidence records store them.
var cellSpelling = strings.NewReplacer(
	"response", "answer",
	"retry scheduled", "delayed copy sent",
	"settlement sent", "settle sent",
	"two concurrent deliveries in one process", "two deliveries in two slots of one process",
)

// promisedRows parses the table in doc.go.
func promisedRows(t *testing.T) []promisedRow {
	t.Helper()
	var rows []promisedRow
	for _, m := range regexp.MustCompile(`(?m)^//\t\| (.+?) +\| (.+?) +\| (.+?) \|$`).FindAllStringSubmatch(documented(t, matrixDocument), -1) {
		rows = append(rows, promisedRow{cellSpelling.Replace(m[1]), m[2], m[3]})
	}
	if len(rows) < 2 || rows[0].keyed != "Idempotent" || rows[0].keyless != "Non-idempotent" {
		t.Fatalf("the table begins with %v", rows)
	}
	return rows[1:]
}

// outcomes maps each phrase of the crash matrix table in doc.go to the outcomes that it allows.
var outcomes = map[string][]outcome{
	"1/1":                                 {once},
	"1 transition":                        {once},
	"FAILED once":                         {rejected},
	"1 more run":                          {again},
	"1 effect":                            {applied},
	"dead-letter, effect 0":               {unknown(0)},
	"dead-letter, effect 1":               {unknown(1)},
	"dead-letter, effect 0 or 1, never 2": {unknown(0), unknown(1)},
}

// allowed returns the outcomes that an entry of the table in doc.go allows, for each mode (killed, paused and so
// on). It returns nil for "–".
func allowed(t *testing.T, column string) map[mode][]outcome {
	t.Helper()
	if column == "–" {
		return nil
	}
	of := map[mode][]outcome{}
	for part := range strings.SplitSeq(column, "; ") {
		words, limited := part, modes
		if who, what, ok := strings.Cut(part, ": "); ok {
			words, limited = what, nil
			for m := range strings.SplitSeq(who, " or ") {
				if !slices.Contains(modes, mode(m)) {
					t.Fatalf("%q: nothing is %s", column, m)
				}
				limited = append(limited, mode(m))
			}
		}
		if outcomes[words] == nil {
			t.Fatalf("%q: what is %q?", column, words)
		}
		for _, m := range limited {
			of[m] = append(of[m], outcomes[words]...)
		}
	}
	return of
}

// never lists the rows of the crash matrix that need no SIGKILL test case. They pause the process or send it SIGTERM.
var never = []string{"paused past the lease around the call, then resumed", "renewal in flight at SIGTERM"}

// The crash matrix has exactly the rows of the table in doc.go, and each test case expects an outcome that its row
// allows. Every row needs a test case that kills the process, except the two rows listed above. A row with a lost
// response also needs a test case in which the process survives.
func TestMatrix_MatchesDocumentation(t *testing.T) {
	rows := promisedRows(t)
	found := map[string][]cell{}
	names := map[string]bool{}
	played := cells(matrix)
	for _, c := range played {
		column := " keyed"
		if !c.isKeyed {
			column = " keyless"
		}
		found[c.row+column] = append(found[c.row+column], c)
		if names[c.name()] {
			t.Errorf("two cells are called %q", c.name())
		}
		names[c.name()] = true
		if !slices.ContainsFunc(rows, func(r promisedRow) bool { return r.text == c.row }) {
			t.Errorf("%q is no row of the documentation", c.row)
		}
	}
	if said := fmt.Sprintf("There are %d cells.", len(played)); len(played) < 60 || !strings.Contains(documented(t, matrixDocument), said) {
		t.Errorf("%d cells: want 60 at least, and %q in the documentation", len(played), said)
	}
	for _, r := range rows {
		for column, text := range map[string]string{" keyed": r.keyed, " keyless": r.keyless} {
			may, have := allowed(t, text), found[r.text+column]
			if may == nil && len(have) > 0 {
				t.Errorf("%q,%s: there are cells where nothing is promised", r.text, column)
			}
			if may == nil {
				continue
			}
			for _, problem := range gaps(r.text, may, have) {
				t.Errorf("%q,%s: %s", r.text, column, problem)
			}
		}
	}
}

// gaps compares test cases with their entry in the crash matrix in doc.go. It reports missing cases and wrong
// expected outcomes.
func gaps(row string, may map[mode][]outcome, have []cell) []string {
	var problems []string
	with := map[mode]bool{}
	for _, c := range have {
		with[c.mode] = true
		if !slices.ContainsFunc(may[c.mode], func(o outcome) bool { return same(o, c.want) }) {
			problems = append(problems, fmt.Sprintf("%s wants %v", c.name(), c.want))
		}
	}
	for m := range may {
		if len(may) < len(modes) && !with[m] { // If the documentation names particular modes, such as "paused", each of them needs a test case.
			problems = append(problems, fmt.Sprintf("no cell is %s", m))
		}
	}
	if len(have) == 0 || !with[sigkill] && !slices.Contains(never, row) {
		problems = append(problems, "nothing is killed there")
	}
	if strings.Contains(row, "answer lost") && !with[alive] {
		problems = append(problems, "nothing lives on without the answer")
	}
	return problems
}

// TestMatrix_MatchesDocumentation relies on the function gaps to report a missing test case or a wrong outcome.
func TestMatrix_DetectsGap(t *testing.T) {
	lost := crossing{row: "claim sent, answer lost", keyed: all(once, sigkill, alive)}
	may := allowed(t, "1/1")
	if problems := gaps(lost.row, may, cells([]crossing{lost})); len(problems) > 0 {
		t.Errorf("a whole row: %v", problems)
	}
	for why, ends := range map[string]ends{
		"no cell": nil, "no kill": all(once, alive), "nobody alive": all(once, sigkill), "another outcome": all(unknown(0), sigkill, alive),
	} {
		lost.keyed = ends
		if problems := gaps(lost.row, may, cells([]crossing{lost})); len(problems) == 0 {
			t.Errorf("%s: not seen", why)
		}
	}
	if problems := gaps("callStarted sent", allowed(t, "alive: 1/1; killed or paused: dead-letter, effect 0"), cells([]crossing{{keyless: ends{sigkill: unknown(0), alive: once}}})); len(problems) != 1 {
		t.Errorf("nothing paused where the table names it: %v", problems)
	}
}
