package compat

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"oneeffect/test/support/patch"
)

// testWith compiles the tests of a file's package in the source tree v, with that file's content replaced, and runs
// those that match a pattern. The text reads anything that varies from env, so that it is linked only once.
func testWith(t *testing.T, v version, file, text, pattern string, env ...string) {
	t.Helper()
	pkg := path.Dir(file)
	replaced := overlay(t, map[string]string{v.path(file): tempFile(t, "replaced.go", text)})
	dir := v.build(t, fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))), "test -c -vet=off", replaced, "./"+pkg)
	binary := filepath.Join(dir, path.Base(pkg)+".test")
	out := version(v.path(pkg)).run(t, "env", append(env, binary, "-test.v", "-test.timeout=10m", "-test.run=^("+pattern+")$")...)
	if !strings.Contains(out, "--- PASS") {
		t.Errorf("no test ran:\n%s", out)
	}
}

// overlay returns an -overlay flag for the go command that replaces the given files. An empty replacement deletes
// the file.
func overlay(t *testing.T, replace map[string]string) string {
	t.Helper()
	text, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	must(t, err)
	return "-overlay=" + tempFile(t, "overlay.json", string(text))
}

// The last release has a test that runs the requests in its README and guides, with its handlers.yaml. This test runs
// it against the current binaries.
func TestExamples_ReleasedDocsRunOnCurrentBinaries(t *testing.T) {
	begin(t, last)
	const (
		file     = "cmd/orchestrator/docs_test.go"
		packages = `"oneeffect/emulator", "oneeffect/cmd/worker", "oneeffect/cmd/projector", "oneeffect/cmd/oneeffect", "oneeffect/examples/hello"`
		link     = `"sh", "-c", "for name in emulator worker projector orchestrator oneeffect; do ln -s \"$CURRENT/bin/$name\" \"$0\"; done; ln -s \"$HELLO\" \"$0\""`
	)
	text := last.read(t, file)
	edits := map[string]string{
		`s.process(os.Args[0],`:                             `s.process("orchestrator",`,
		`testbin.Build(t.Context(), bin, ` + packages + `)`: `exec.CommandContext(t.Context(), ` + link + `, bin).Run()`,
		`"oneeffect/test/support/testbin"`:                  "",
	}
	for old, replacement := range edits {
		var err error
		text, err = patch.Apply(text, old, replacement)
		must(t, err)
	}
	hello := current.build(t, "hello", "build", releasedExamples(t), "./examples/hello") + "/hello"
	testWith(t, last, file, text, "TestDocs_CurlExamplesRun", "CURRENT="+string(current), "HELLO="+hello)
}

func TestExamples_ReleasedEmulatorGuideRuns(t *testing.T) {
	begin(t, last)
	const file = "emulator/docs_test.go"
	text, err := patch.Apply(current.read(t, file), `const documentPath = "../docs/reference/emulator.md"`, `var documentPath = os.Getenv("GUIDE")`)
	must(t, err)
	testWith(t, current, file, text, "TestDocument_CurlExamplesRun", "GUIDE="+last.path("docs/reference/emulator.md"))
	for _, example := range []string{"emulator/servicebus/example_test.go", "emulator/cosmos/example_test.go"} {
		if text := last.read(t, example); changed(t, example) {
			testWith(t, current, example, text, strings.Join(matches(`(?m)^func ((?:Test|Example)\w*)`, text), "|"))
		}
	}
}

// changed reports whether the code of a Go file of the last release was changed or removed since. If not, the
// release's file needs no test of its own: the tests of the current version cover it.
func changed(t *testing.T, file string) bool {
	t.Helper()
	now, _ := os.ReadFile(current.path(file))
	return !slices.Equal(code(last.read(t, file)), code(string(now)))
}

// code returns the tokens of a Go file. It omits comments, unless they may be directives or an example's output.
func code(source string) (tokens []string) {
	var mode scanner.Mode
	if regexp.MustCompile(`(?i)//go:|// (unordered )?output:`).MatchString(source) {
		mode = scanner.ScanComments
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, mode)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		tokens = append(tokens, kind.String()+text)
	}
	return tokens
}

// releasedExamples returns an overlay that puts the last release's example programs in place of the current ones.
func releasedExamples(t *testing.T) string {
	t.Helper()
	replace := map[string]string{}
	for _, file := range current.glob(t, "examples/*/*.go") {
		replace[current.path(file)] = ""
	}
	for _, file := range last.glob(t, "examples/*/*.go") {
		replace[current.path(file)] = last.path(file)
		if before, after, found := strings.Cut(last.read(t, file), "StrictKey: true,"); found { // the upgrade deletes the field
			upgraded := filepath.Join(t.TempDir(), path.Base(file))
			must(t, os.WriteFile(upgraded, []byte(before+after), 0o600))
			replace[current.path(file)] = upgraded
		}
	}
	return overlay(t, replace)
}

// examples returns the directory of the programs orders and balance, built against v. For the current version, they
// have the source of the last release.
func examples(t *testing.T, v version) string {
	t.Helper()
	args := []string{"./examples/orders", "./examples/balance"}
	if v == current {
		args = slices.Insert(args, 0, releasedExamples(t))
	}
	return v.build(t, "examples", "build", args...)
}

// The last release's example programs pass their tests with the current library. That includes the quickstart, which
// is also the module that "oneeffect init" creates.
func TestExamples_ReleasedProgramsPassTheirTests(t *testing.T) {
	begin(t, last)
	var packages []string
	for _, file := range last.glob(t, "examples/*/*.go") {
		if _, err := os.Stat(last.path(path.Dir(file) + "/go.mod")); os.IsNotExist(err) && changed(t, file) {
			packages = append(packages, "./"+path.Dir(file))
		}
	}
	args := []string{"test", "-vet=off", releasedExamples(t)}
	if testing.Short() { // make check-all runs the long ones, as it does for the current examples
		args = append(args, "-skip="+strings.TrimSpace(current.run(t, current.path(".ci/long"), "skip")))
	}
	if len(packages) > 0 {
		current.run(t, "go", append(args, slices.Compact(packages)...)...)
	}
}

func TestExamples_ReleasedRecipesAreValid(t *testing.T) {
	begin(t, last)
	for _, file := range last.glob(t, "examples/recipes/*.yaml") {
		cmd := exec.CommandContext(t.Context(), current.bin("taskctl"), "handlers", "validate", last.path(file))
		cmd.Env = os.Environ()
		for _, name := range matches(`\b([A-Z]+(?:_[A-Z]+)+)\b`, last.read(t, file)) {
			value := "a-value-for-this-test"
			if strings.HasSuffix(name, "_URL") {
				value = "https://api.example"
			}
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
}
