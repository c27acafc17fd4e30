package compat

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"oneeffect/internal/message"
	"oneeffect/test/support/released"
)

var enabled = flag.Bool("compat", false, "build the releases and test against them; needs the current binaries in bin/")

// version is a source tree with its binaries in bin/.
type version string

var (
	first, second, third, fourth, fifth, sixth, seventh, current version
	passed, failed                                               atomic.Int64
)

// history returns the releases in order, and then the current version.
func history() []version {
	return []version{first, second, third, fourth, fifth, sixth, seventh, current}
}

// since returns the releases from oldest on.
func since(oldest version) []version {
	all := history()
	return all[slices.Index(all, oldest) : len(all)-1]
}

func (v version) before(other version) bool {
	return slices.Index(history(), v) < slices.Index(history(), other)
}

// next returns the version that follows a release.
func (v version) next() version { return history()[slices.Index(history(), v)+1] }

// format returns the format version of a database that the release has created.
func (v version) format() int {
	return map[version]int{first: message.Format1, second: message.Format2, third: message.Format3, fourth: message.Format4, fifth: message.Format5, sixth: message.Format6, seventh: message.Format7}[v]
}

func (v version) path(name string) string { return filepath.Join(string(v), name) }
func (v version) bin(name string) string  { return v.path("bin/" + name) }

func (v version) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(v.path(name))
	must(t, err)
	return string(text)
}

// glob returns the names of the matching files, and fails if there is none.
func (v version) glob(t *testing.T, pattern string) []string {
	t.Helper()
	names, err := fs.Glob(os.DirFS(string(v)), pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("no file matches %s: %v", v.path(pattern), err)
	}
	return names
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

// outputs maps a source tree and a command line to the function that returns the command's output.
var outputs sync.Map

// runOnce is run for a command whose output does not change. Tests that repeat the command share one execution.
func (v version) runOnce(t *testing.T, name string, args ...string) string {
	t.Helper()
	return once(fmt.Sprintf("%s %s %q", v, name, args), func() string { return v.run(t, name, args...) })
}

func once(key string, f func() string) string {
	var output string
	var done sync.Once
	shared, _ := outputs.LoadOrStore(key, func() string {
		done.Do(func() { output = f() })
		return output
	})
	return shared.(func() string)()
}

// build runs a go command that links binaries, once for each name, and returns their directory. They stay in the
// source tree, where go links them again only after a change. So a release's binaries are linked only on the first run.
func (v version) build(t *testing.T, name, command string, args ...string) string {
	t.Helper()
	dir := v.bin("compat/" + name)
	once(dir, func() string {
		return v.run(t, "go", slices.Concat(strings.Fields(command), []string{"-buildvcs=false", "-o", dir + "/"}, args)...)
	})
	return dir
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
	for commit, v := range map[string]*version{released.First: &first, released.Second: &second, released.Third: &third, released.Fourth: &fourth, released.Fifth: &fifth, released.Sixth: &sixth, released.Seventh: &seventh} {
		dir, err := released.Build(context.Background(), commit)
		if err != nil {
			return err
		}
		*v = version(dir)
	}
	root, err := filepath.Abs("../..")
	current = version(root)
	return err
}

// eachRelease runs test as one subtest per release.
func eachRelease(t *testing.T, test func(t *testing.T, release version)) {
	t.Helper()
	eachOf(t, since(first), test)
}

func eachOf(t *testing.T, releases []version, test func(t *testing.T, release version)) {
	t.Helper()
	parallel(t)
	for _, release := range releases {
		t.Run(filepath.Base(string(release)), func(t *testing.T) {
			begin(t)
			test(t, release)
		})
	}
}

func parallel(t *testing.T) {
	t.Helper()
	if !*enabled {
		t.Skip("needs builds of the releases: make compat")
	}
	t.Parallel()
}

// begin marks the test as parallel, and counts its result for the summary line.
func begin(t *testing.T) {
	t.Helper()
	parallel(t)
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
