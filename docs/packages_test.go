package docs_test

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The package tables in architecture.md must list exactly the module's packages, except those under
// emulator, test and examples.
func TestArchitecture_NamesEveryPackage(t *testing.T) {
	const name = "docs/internals/architecture.md"
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	_, tables, _ := strings.Cut(string(text), "\n## Packages\n")
	listed, code := map[string]bool{}, regexp.MustCompile("`([^`]+)`")
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(tables, -1) {
		for _, found := range code.FindAllStringSubmatch(cell, -1) {
			listed[found[1]] = true
		}
	}
	exists := map[string]bool{}
	eachGoFile(t, func(file string) error {
		switch top, _, _ := strings.Cut(file, "/"); top {
		case "emulator", "test", "examples":
		case file:
			exists["oneeffect"] = true
		default:
			exists[path.Dir(file)] = true
		}
		return nil
	})
	for pkg := range exists {
		if !listed[pkg] {
			t.Errorf("%s does not list the package %s: add it to a table under Packages", name, pkg)
		}
	}
	for pkg := range listed {
		if !exists[pkg] {
			t.Errorf("%s lists %s, which is not a package", name, pkg)
		}
	}
}
