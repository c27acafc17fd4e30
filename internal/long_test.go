package internal_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// test/long.txt lists the tests that "make test" leaves to other CI steps. Two mistakes in it would silently take a
// test out of CI. One is a name that matches no test, which "go test" accepts. The other is a name that an unlisted
// package also uses, because "make test" skips a listed name in every package.
func TestLongTests_EachRunsInOneStep(t *testing.T) {
	root := os.DirFS("..")
	table, err := fs.ReadFile(root, "test/long.txt")
	if err != nil {
		t.Fatal(err)
	}
	declared := declaredTests(t, root)
	moved := map[string][]string{} // for each test name in long.txt, the packages that it is listed for
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		if len(row) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(row) < 3 || !slices.Contains([]string{"model", "advice", "search", "process", "benchmark"}, row[0]) && row[2] != "TestProtocol_MutantsAreCaught" {
			t.Errorf("no step runs the row %q: want model, advice, search, process or benchmark, then a package and a test", row)
			continue
		}
		pkg, name := path.Clean(row[1]), row[2]
		if !slices.ContainsFunc(declared[pkg], regexp.MustCompile("^("+name+")$").MatchString) {
			t.Errorf("%s has no test %s: correct test/long.txt", row[1], name)
		}
		if len(row) == 3 {
			moved[name] = append(moved[name], pkg)
		}
	}
	for pkg, names := range declared {
		for _, name := range names {
			if moved[name] != nil && !slices.Contains(moved[name], pkg) {
				t.Errorf("make test skips %s in %s because of its namesake in %s: rename it, or add it to test/long.txt", name, pkg, moved[name])
			}
		}
	}
}

// declaredTests returns the names of the tests in each directory.
func declaredTests(t *testing.T, root fs.FS) map[string][]string {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	declared := map[string][]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, match := range declaration.FindAllSubmatch(text, -1) {
			declared[path.Dir(name)] = append(declared[path.Dir(name)], string(match[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return declared
}
