package compat

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"oneeffect/test/released"
)

var enabled = flag.Bool("compat", false, "build the release and test against it; needs the current binaries in bin/")

// version is a source tree with its binaries in bin/.
type version string

var (
	release, current version
	passed, failed   atomic.Int64
)

func (v version) path(name string) string { return filepath.Join(string(v), name) }
func (v version) bin(name string) string  { return v.path("bin/" + name) }

func (v version) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(v.path(name))
	must(t, err)
	return string(text)
}

// run executes a command in the source tree and returns its output.
func (v version) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = string(v)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *enabled {
		if err := locate(); err != nil {
			fmt.Fprintln(os.Stderr, "compat:", err)
			os.Exit(1)
		}
		defer func() { fmt.Printf("compat: %d passed, %d failed\n", passed.Load(), failed.Load()) }()
	}
	m.Run()
}

func locate() error {
	old, err := released.Build(context.Background())
	if err != nil {
		return err
	}
	root, err := filepath.Abs("../..")
	release, current = version(old), version(root)
	return err
}

// begin counts the test for the summary line.
func begin(t *testing.T) {
	t.Helper()
	if !*enabled {
		t.Skip("needs a build of the release: make compat")
	}
	t.Parallel()
	t.Cleanup(func() {
		if t.Failed() {
			failed.Add(1)
		} else {
			passed.Add(1)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
