package mutation

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/test/support/patch"
)

var all = flag.Bool("variants", false, "build and run every broken variant")

// timeout limits one mutant's run. A mutant that hangs does not count as caught.
const timeout = 4 * time.Minute

// mutant is one change to the code that breaks an invariant.
type mutant struct {
	invariants  string // the IDs of the invariants that the mutant breaks, separated by spaces
	description string // what the mutant does wrong
	file        string // the file to change, relative to internal/
	original    string // the code to replace, which must occur exactly once in the file
	replacement string
	test        string // package (relative to internal/) and name of the test that catches it
}

func (m mutant) pkg() string  { return m.test[:strings.LastIndexByte(m.test, '.')] }
func (m mutant) name() string { return m.test[strings.LastIndexByte(m.test, '.')+1:] }

const root = "../../internal"

// apply returns the absolute path of the mutant's file, and its mutated text.
func (m mutant) apply() (path, mutated string, err error) {
	if path, err = filepath.Abs(filepath.Join(root, m.file)); err != nil {
		return "", "", err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	if mutated, err = patch.Apply(string(text), m.original, m.replacement); err != nil {
		return "", "", fmt.Errorf("%s: %w", m.file, err)
	}
	return path, mutated, nil
}

// write stores the mutated file and its build overlay in dir.
func (m mutant) write(dir string) (overlay string, err error) {
	path, mutated, err := m.apply()
	if err != nil {
		return "", err
	}
	mutatedPath := filepath.Join(dir, filepath.Base(path))
	if err := os.WriteFile(mutatedPath, []byte(mutated), 0o600); err != nil {
		return "", err
	}
	replaced, err := json.Marshal(map[string]map[string]string{"Replace": {path: mutatedPath}})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, replaced, 0o600)
}

// run runs the mutant's test. An empty overlay tests the unmodified code.
func (m mutant) run(ctx context.Context, overlay string) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	args := []string{"test", "-count=1", "-vet=off", "-timeout=2m", "-run", "^" + m.name() + "$", "./" + m.pkg()}
	if overlay != "" {
		args = slices.Insert(args, 1, "-overlay="+overlay)
	}
	command := exec.CommandContext(ctx, "go", args...)
	command.Dir = root
	text, err := command.CombinedOutput()
	return string(text), err
}

// failed reports whether output shows that the mutant's test failed. A timeout does not count.
func (m mutant) failed(output string) bool {
	return strings.Contains(output, "--- FAIL: "+m.name()+" ") ||
		strings.Contains(output, "panic: ") && strings.Contains(output, m.name()) && !strings.Contains(output, "panic: test timed out")
}

func TestFailed_IgnoresTimeoutAndBuildError(t *testing.T) {
	m := mutant{test: "core/claim.TestIt"}
	for output, want := range map[string]bool{
		"--- FAIL: TestIt (0.01s)\nFAIL\n":                                              true,
		"panic: nil pointer\n\ngoroutine 7 [running]:\nclaim.TestIt.func1()\n":          true,
		"panic: test timed out after 2m0s\n\trunning tests:\n\t\tTestIt (2m0s)\n":       false,
		"--- FAIL: TestItToo (0.01s)\nFAIL\n":                                           false,
		"# oneeffect/internal/core/claim\ntake.go:1: undefined: x\nFAIL [build failed]": false,
	} {
		if got := m.failed(output); got != want {
			t.Errorf("%q counts as a failure: %t, want %t", output, got, want)
		}
	}
}

// Each mutant, a deliberate bug, must make the test that it names fail when that test runs alone. A build error or
// a missing test does not count as a failure.
func TestMutants_AreCaught(t *testing.T) {
	if !*all {
		t.Skip("each mutant needs its own build: make variants runs them")
	}
	var caught atomic.Int64
	mutants := selected(t)
	t.Cleanup(func() { fmt.Printf("variants: %d broken, %d caught\n", len(mutants), caught.Load()) })
	for _, m := range mutants {
		t.Run(m.invariants+" "+m.description, func(t *testing.T) {
			t.Parallel()
			overlay, err := m.write(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			output, err := m.run(t.Context(), overlay)
			if _, exited := errors.AsType[*exec.ExitError](err); !exited || !m.failed(output) {
				t.Fatalf("not caught by %s: %v\n%s", m.test, err, output)
			}
			caught.Add(1)
			t.Logf("caught by %s", m.test)
		})
	}
}

// Each mutant's test must pass on the unmodified code. A test that always fails would appear to catch every mutant.
func TestTable_TestsPassWithoutMutants(t *testing.T) {
	if !*all {
		t.Skip("make variants runs them, and make test runs all tests")
	}
	tests := map[string][]string{}
	for _, m := range selected(t) {
		tests[m.pkg()] = append(tests[m.pkg()], m.name())
	}
	for pkg, names := range tests {
		slices.Sort(names)
		names = slices.Compact(names)
		output, err := mutant{test: pkg + ".(" + strings.Join(names, "|") + ")"}.run(t.Context(), "")
		if err != nil || strings.Contains(output, "no tests to run") {
			t.Errorf("%s: %v\n%s", pkg, err, output)
		}
	}
}

// coveredPackages lists the packages in which each documented invariant must have a mutant that breaks it.
var coveredPackages = []string{
	"core/claim", "core/worker", "call/httpcall", "core/execution", "orchestrator", "orchestrator/catalog", "tasks/deadletter", "ui/api",
	"core/receipt", "core/projector", "core/exclusive", "core/progress", "azure/outgoing", "../test/evidence", "../emulator/disk",
}

var invariantID = regexp.MustCompile(`(?m)^//\s{1,4}([A-Z][0-9]+)\s`)

// Every invariant of coveredPackages must have a mutant. Otherwise nothing shows that a test enforces it.
func TestTable_CoversEveryInvariant(t *testing.T) {
	covered := map[string]bool{}
	for _, m := range table {
		for id := range strings.FieldsSeq(m.invariants) {
			covered[filepath.Dir(m.file)+" "+id] = true
			if dir := filepath.Dir(m.file); dir == "core/journal" || dir == "decode/former" { // these implement invariants of claim and worker
				covered["core/claim "+id], covered["core/worker "+id] = true, true
			}
			if strings.HasPrefix(id, "X") || strings.HasSuffix(m.pkg(), "test/order") { // several packages implement the invariants of exclusive
				covered["core/exclusive "+id] = true
			}
		}
	}
	for _, pkg := range coveredPackages {
		text, err := os.ReadFile(filepath.Join(root, pkg, "doc.go"))
		if err != nil {
			t.Fatal(err)
		}
		ids := invariantID.FindAllStringSubmatch(string(text), -1)
		if len(ids) == 0 {
			t.Errorf("no invariant found in the documentation of %s", pkg)
		}
		for _, n := range ids {
			if !covered[pkg+" "+n[1]] {
				t.Errorf("%s: invariant %s has no mutant", pkg, n[1])
			}
		}
	}
}

// Each mutant must apply, and its test must exist and carry the invariant's ID. This needs no
// build, so it always runs.
func TestTable_MatchesTheCode(t *testing.T) {
	for _, m := range table {
		if _, err := m.write(t.TempDir()); err != nil {
			t.Error(err)
		}
		line := regexp.MustCompile(`(?m)(?:^//.*\n)*^func ` + m.name() + `\(t \*testing\.T\) \{(.*)`)
		files, err := filepath.Glob(filepath.Join(root, m.pkg(), "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		found := ""
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if match := line.FindStringSubmatch(string(text)); match != nil {
				found = match[0]
			}
		}
		if found == "" {
			t.Errorf("%s: no such test", m.test)
			continue
		}
		for id := range strings.FieldsSeq(m.invariants) {
			if !regexp.MustCompile(`\b` + id + `\b`).MatchString(found) {
				t.Errorf("%s does not carry the ID %s: %s", m.test, id, found)
			}
		}
	}
}
