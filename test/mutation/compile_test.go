package mutation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// checker type-checks mutated packages against the compiled form of their imports, which is much cheaper than a build.
type checker struct {
	files    *token.FileSet
	imports  types.Importer
	packages map[string]listedPackage // by directory
	parsed   map[string]*ast.File     // unmodified files, by path
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

// edits returns the mutant, and the further changes that belong to it.
func (m mutant) edits() []mutant { return append([]mutant{m}, furtherEdits[m.description]...) }

func newChecker(t *testing.T, mutants []mutant) *checker {
	t.Helper()
	var dirs []string
	for _, m := range mutants {
		for _, edit := range m.edits() {
			dirs = append(dirs, "./"+path.Dir(edit.file))
		}
	}
	slices.Sort(dirs)
	var stderr strings.Builder
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles"}, slices.Compact(dirs)...)...)
	list.Dir, list.Stderr = root, &stderr
	listed, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	c := &checker{files: token.NewFileSet(), packages: map[string]listedPackage{}, parsed: map[string]*ast.File{}}
	exports := map[string]string{}
	for decoder := json.NewDecoder(bytes.NewReader(listed)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		c.packages[p.Dir], exports[p.ImportPath] = p, p.Export
	}
	c.imports = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// check returns the type errors in the packages that a mutant changes.
func (c *checker) check(m mutant) error {
	mutated := map[string]*ast.File{}
	for _, edit := range m.edits() {
		name, text, err := edit.apply()
		if err != nil {
			return err
		}
		if mutated[name], err = parser.ParseFile(c.files, name, text, parser.SkipObjectResolution); err != nil {
			return err
		}
	}
	var all []error
	for name := range mutated {
		all = append(all, c.checkPackage(filepath.Dir(name), mutated))
	}
	return errors.Join(all...)
}

func (c *checker) checkPackage(dir string, mutated map[string]*ast.File) (err error) {
	p, listed := c.packages[dir]
	if !listed {
		return fmt.Errorf("go list has no package in %s", dir)
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		name = filepath.Join(dir, name)
		if c.parsed[name] == nil {
			if c.parsed[name], err = parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution); err != nil {
				return err
			}
		}
		files = append(files, cmp.Or(mutated[name], c.parsed[name]))
	}
	_, err = (&types.Config{Importer: c.imports}).Check(p.ImportPath, c.files, files, nil)
	return err
}

// A mutant that no longer compiles proves nothing, and a sample may not build it for many commits.
func TestMutants_Compile(t *testing.T) {
	if testing.Short() {
		t.Skip("type-checks a package for each mutant")
	}
	mutants := slices.Clone(table)
	for _, m := range simulatedMutants(t) {
		if !slices.Contains(table, m) {
			mutants = append(mutants, m)
		}
	}
	c := newChecker(t, mutants)
	for _, m := range mutants {
		if err := c.check(m); err != nil {
			t.Errorf("the mutant %q does not compile: %v", m.description, err)
		}
	}
}

func TestChecker_RejectsWhatTheCompilerRejects(t *testing.T) {
	m := mutant{file: "../test/support/patch/patch.go", original: "return best, nil\n}"}
	c := newChecker(t, []mutant{m})
	for replacement, compiles := range map[string]bool{
		"return nil, nil }":              true,
		"return missing, nil }":          false,
		"return best }":                  false,
		"unused := 1; return nil, nil }": false,
		"return best, nil":               false,
	} {
		m.replacement = replacement
		if err := c.check(m); (err == nil) != compiles {
			t.Errorf("with %q: %v, want it to compile: %t", replacement, err, compiles)
		}
	}
}
