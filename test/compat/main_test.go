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

	"oneeffect/test/support/released"
)

var (
	enabled  = flag.Bool("compat", false, "build the releases and test against them; needs the current binaries in bin/")
	selector = flag.String("releases", "all", "with -compat, the releases to test: last, older or all")
)

// version is a source tree with its binaries in bin/. A release that this run does not build is only its commit.
type version string

var (
	first, second, third, fourth, fifth, sixth, seventh, last, current version

	selected       []version // the releases that -releases names
	passed, failed atomic.Int64
)

// releases has the releases in order. Only the last may run beside the current version.
var releases = []struct {
	version *version
	commit  string
	format  int // of a database that the release has created
}{
	{&first, released.First, 1},
	{&second, released.Second, 2},
	{&third, released.Third, 3},
	{&fourth, released.Fourth, 4},
	{&fifth, released.Fifth, 5},
	{&sixth, released.Sixth, 6},
	{&seventh, released.Seventh, 7},
	{&last, released.Eighth, 7},
}

// currentFormat is the only database format that the current version runs on.
const currentFormat = 7

// since returns the releases from oldest on.
func since(oldest version) (all []version) {
	for _, r := range releases {
		if *r.version == oldest || len(all) > 0 {
			all = append(all, *r.version)
		}
	}
	return all
}

// format returns the format version of a database that the release has created.
func (v version) format() int { return releases[slices.Index(since(first), v)].format }

func (v version) name() string { return filepath.Base(string(v)) }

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

// builds maps a directory of binaries to the sync.Once that builds them.
var builds sync.Map

// build runs a go command that links binaries, once for each name, and returns their directory. They stay in the
// source tree, where go links them again only after a change. So a release's binaries are linked only on the first run.
func (v version) build(t *testing.T, name, command string, args ...string) string {
	t.Helper()
	dir := v.bin("compat/" + name)
	once, _ := builds.LoadOrStore(dir, new(sync.Once))
	once.(*sync.Once).Do(func() {
		v.run(t, "go", slices.Concat(strings.Fields(command), []string{"-buildvcs=false", "-o", dir + "/"}, args)...)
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

// locate builds the selected releases. It always builds the last, whose examples stand for a user's programs.
func locate() error {
	if !slices.Contains([]string{"last", "older", "all"}, *selector) {
		return fmt.Errorf("the releases to test are %q: want last, older or all", *selector)
	}
	for _, r := range releases {
		*r.version = version(r.commit)
		isLast := r.version == &last
		if !isLast && *selector == "last" {
			continue
		}
		dir, err := released.Build(context.Background(), r.commit)
		if err != nil {
			return err
		}
		*r.version = version(dir)
		if !isLast || *selector != "older" {
			selected = append(selected, *r.version)
		}
	}
	root, err := filepath.Abs("../..")
	current = version(root)
	return err
}

// eachOf runs a test of stored data as one subtest for each of the releases that is selected.
func eachOf(t *testing.T, releases []version, test func(t *testing.T, release version)) {
	t.Helper()
	parallel(t)
	for _, release := range releases {
		t.Run(release.name(), func(t *testing.T) {
			begin(t, release)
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

// begin skips a test unless its release is selected. It marks the test as parallel, and counts its result for the
// summary line.
func begin(t *testing.T, release version) {
	t.Helper()
	parallel(t)
	if !slices.Contains(selected, release) {
		t.Skip("-releases leaves out " + release.name())
	}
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
