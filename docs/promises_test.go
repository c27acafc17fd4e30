package docs_test

import (
	"fmt"
	"go/ast"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

const promisesPage = "docs/internals/promises.md"

// promise is a numbered invariant in a package's doc comment, such as D1.
type promise struct {
	pkg, number, says string
}

// carrier is a test that names an invariant's ID in its doc comment or its body.
type carrier struct {
	file, name string
	above      bool // the ID is in the test's doc comment or on its first line
}

// tree has the module's invariants and the tests that name them.
type tree struct {
	promises []promise
	carriers map[string][]carrier // the tests that name each invariant, keyed by package and invariant ID
}

var (
	numbered = regexp.MustCompile(`(?m)^\t([A-Z][0-9]{1,2}) +(\S.*(?:\n\t {4,}\S.*)*)`)
	number   = regexp.MustCompile(`^[A-Z][0-9]{1,2}$`)
)

// numbersIn returns the words of text that look like an invariant's ID, sorted and without repeats.
func numbersIn(text string) []string {
	var found []string
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if len(word) <= 3 && number.MatchString(word) {
			found = append(found, word)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func readTree(t *testing.T) tree {
	t.Helper()
	all := tree{carriers: map[string][]carrier{}}
	eachGoFile(t, all.read)
	sqlTests, _ := fs.Glob(os.DirFS(root), "test/sql/*_test.go") // a module of their own, because they need drivers
	for _, name := range sqlTests {
		if err := all.read(name); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func (all *tree) read(name string) error {
	file, err := parseGo(name)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(name, "_test.go") {
		for _, found := range numbered.FindAllStringSubmatch(file.Doc.Text(), -1) {
			all.promises = append(all.promises, promise{path.Dir(name), found[1], strings.Join(strings.Fields(found[2]), " ")})
		}
		return nil
	}
	lines := strings.Split(file.text, "\n")
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Recv != nil || !strings.HasPrefix(f.Name.Name, "Test") && !strings.HasPrefix(f.Name.Name, "Fuzz") {
			continue
		}
		begins, ends := positions.Position(f.Pos()).Line, positions.Position(f.End()).Line
		at := f.Doc.Text() + lines[begins-1]
		within := at + strings.Join(lines[begins-1:ends], "\n")
		for _, n := range numbersIn(within) {
			key := path.Dir(name) + " " + n
			all.carriers[key] = append(all.carriers[key], carrier{name, f.Name.Name, slices.Contains(numbersIn(at), n)})
		}
	}
	return nil
}

// of returns the tests that name invariant p. It looks in p's package and in the package of the parent directory.
func (all tree) of(p promise) []carrier {
	if p.pkg == "internal/azure/outgoing" { // the tests of package outbox cover this package
		return all.carriers["outbox "+p.number]
	}
	if p.pkg == "sqltx" {
		return all.carriers["test/sql "+p.number]
	}
	if p.pkg == "internal/orchestrator/catalog" { // its tests send requests to the API
		return all.carriers["internal/ui/api "+p.number]
	}
	if p.pkg == "internal/core/exclusive" || p.pkg == "internal/core/schedule" { // only a whole worker shows some of their invariants
		return slices.Concat(all.carriers[p.pkg+" "+p.number], all.carriers["test/library "+p.number], all.carriers["test/model "+p.number], all.carriers["test/order "+p.number])
	}
	if p.pkg == "internal/core/claim" { // the invariants of -keep and of a restore need a whole worker
		return slices.Concat(all.carriers[p.pkg+" "+p.number], all.carriers["test/retention "+p.number], all.carriers["test/identity "+p.number])
	}
	if deployed := all.carriers["test/identity "+p.number]; deployed != nil && (p.pkg == "internal/core/worker" || p.pkg == "internal/fleet/registry") {
		return deployed
	}
	if p.pkg == "internal/azure/servicebus" { // package safesdk implements some of its invariants
		return slices.Concat(all.carriers[p.pkg+" "+p.number], all.carriers[p.pkg+"/safesdk "+p.number])
	}
	return slices.Concat(all.carriers[p.pkg+" "+p.number], all.carriers[path.Dir(p.pkg)+" "+p.number])
}

// first returns at most three tests to list for an invariant. It prefers those that name the ID in their doc
// comment or on their first line.
func (all tree) first(p promise) []carrier {
	found := all.of(p)
	slices.SortStableFunc(found, func(a, b carrier) int {
		switch {
		case a.above && !b.above:
			return -1
		case b.above && !a.above:
			return 1
		}
		return 0
	})
	return found[:min(3, len(found))]
}

func (p promise) row(by []carrier) string {
	var tests []string
	for _, c := range by {
		tests = append(tests, fmt.Sprintf("[`%s`](../../%s)", c.name, c.file))
	}
	return fmt.Sprintf("| %s | %s | %s |\n", p.number, strings.ReplaceAll(p.says, "|", `\|`), strings.Join(tests, "<br>"))
}

var listed = regexp.MustCompile("\\[`(\\w+)`\\]\\(\\.\\./\\.\\./([^)]+)\\)")

// The file promisesPage must list every invariant, worded as in its package's documentation, with at least one test
// that names the invariant's ID. A new test need not be listed, but a listed test must exist.
func TestInvariants_AreListedWithTheirTests(t *testing.T) {
	all := readTree(t)
	if len(all.promises) < 100 {
		t.Fatalf("found %d promises", len(all.promises))
	}
	file := filepath.Join(root, promisesPage)
	if *rewrite {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		head, _, _ := strings.Cut(string(text), "\n## ")
		if err := os.WriteFile(file, []byte(strings.TrimRight(head, "\n")+"\n"+all.page()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]string{}
	for _, s := range strings.Split(string(text), "\n## ")[1:] {
		title, body, _ := strings.Cut(s, "\n")
		sections[title] = body
	}
	for _, p := range all.promises {
		body, ok := sections[p.pkg]
		begin, _, _ := strings.Cut(p.row(nil), "|  |\n")
		at := strings.Index(body, begin)
		if !ok || at < 0 {
			t.Errorf("%s of %s is not on the page in these words (go test ./docs -rewrite): %s", p.number, p.pkg, p.says)
			continue
		}
		row, _, _ := strings.Cut(body[at:], "\n")
		tests := listed.FindAllStringSubmatch(row[len(begin):], -1)
		if len(tests) == 0 {
			t.Errorf("%s of %s has no test that carries its number", p.number, p.pkg)
		}
		for _, named := range tests {
			carries := func(c carrier) bool { return c.name == named[1] && c.file == named[2] }
			if !slices.ContainsFunc(all.of(p), carries) {
				t.Errorf("%s of %s: %s in %s does not carry it (go test ./docs -rewrite)", p.number, p.pkg, named[1], named[2])
			}
		}
	}
	if rows := strings.Count(string(text), "\n| ") - len(sections); rows != len(all.promises) { // without the header row of each table
		t.Errorf("the page has %d rows for %d promises: go test ./docs -rewrite", rows, len(all.promises))
	}
}

// page renders the invariants as Markdown tables, one per package, with the product's packages first.
func (all tree) page() string {
	var b strings.Builder
	var order []string
	for _, p := range all.promises {
		if !slices.Contains(order, p.pkg) {
			order = append(order, p.pkg)
		}
	}
	slices.SortStableFunc(order, func(a, b string) int { return rank(a) - rank(b) })
	for _, pkg := range order {
		fmt.Fprintf(&b, "\n## %s\n\n| ID | Invariant | Tests |\n|---|---|---|\n", pkg)
		for _, p := range all.promises {
			if p.pkg == pkg {
				b.WriteString(p.row(all.first(p)))
			}
		}
	}
	return b.String()
}

func rank(pkg string) int {
	for i, first := range []string{"internal/core/claim", "internal/core/execution", "internal/core/receipt", "internal/message", "internal/core/worker", "internal/orchestrator", "internal/tasks/deadletter", "internal/ui/api", "internal/core/projector", "internal/", "cmd/"} {
		if strings.HasPrefix(pkg, first) {
			return i
		}
	}
	return 100
}
