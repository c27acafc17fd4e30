package internal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// checkout is a git repository with .ci/affected and a small module. The tests of test/model import core, which embeds
// a directory and imports leaf. Its first commit is its last release.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	script, err := os.ReadFile("../.ci/affected")
	if err != nil {
		t.Fatal(err)
	}
	c := checkout{t, t.TempDir()}
	for name, text := range map[string]string{
		".ci/affected":             string(script),
		"go.mod":                   "module sample\n\ngo 1.22\n",
		"test/long.txt":            "model ./test/model TestSearch\n",
		"test/model/model_test.go": "package model\n\nimport _ \"sample/internal/core\"\n",
		"internal/core/core.go":    "package core\n\nimport (\n\t\"embed\"\n\n\t_ \"sample/internal/leaf\"\n)\n\n//go:embed static\nvar static embed.FS\n",
		"internal/core/static/a":   "",
		"internal/leaf/leaf.go":    "package leaf\n",
		"internal/leaf/more.go":    "package leaf\n",
		"internal/other/other.go":  "package other\n",
	} {
		c.write(name, text)
	}
	c.sh(`git init -q -b main && git add . && git commit -qm release
		echo "| 0.8.0 | $(git rev-parse --short HEAD) | 7 |" >CHANGELOG.md && git add . && git commit -qm changelog`)
	return c
}

func (c checkout) write(name, text string) {
	path := filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// try runs a script in the repository. There, "change FILE" commits a change to a file, which it creates if necessary.
func (c checkout) try(script string) (string, error) {
	const change = `change() { mkdir -p "$(dirname "$1")"; echo >>"$1"; git add .; git commit -qm change; }; `
	cmd := exec.CommandContext(c.t.Context(), "bash", "-ec", change+script)
	cmd.Dir = c.dir
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "GIT_") { // such as GIT_DIR in a hook
			cmd.Env = append(cmd.Env, variable)
		}
	}
	cmd.Env = append(cmd.Env, "SINCE=", "GOFLAGS=-buildvcs=false", "GOWORK=off", "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c checkout) sh(script string) string {
	c.t.Helper()
	out, err := c.try(script)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func TestAffected_SelectsStepsByTheChange(t *testing.T) {
	const (
		leaf     = "change internal/leaf/leaf.go; "
		other    = "change internal/other/other.go; "
		upstream = "git branch up; git branch -q --set-upstream-to=up; "
		since    = "export SINCE=$(git rev-parse HEAD); "
	)
	for name, test := range map[string]struct{ script, step, want string }{
		"an indirect import":           {leaf, "model", "yes"},
		"a package that is not used":   {other, "model", "no"},
		"an embedded file":             {"change internal/core/static/b; ", "model", "yes"},
		"the test's data":              {"change test/model/testdata/a; ", "model", "yes"},
		"a dependency's version":       {"change go.mod; ", "model", "yes"},
		"a file that has moved away":   {"git mv internal/leaf/more.go more.txt; " + other, "model", "yes"},
		"an untracked file":            {"echo package leaf >internal/leaf/new.go; ", "model", "yes"},
		"an early commit of a push":    {leaf + other + upstream, "model", "yes"},
		"an early commit of a branch":  {upstream + leaf + other, "model", "yes"},
		"a commit of the upstream":     {leaf + upstream + other, "model", "no"},
		"a commit before SINCE":        {leaf + since + other, "model", "no"},
		"a commit after SINCE":         {since + leaf + upstream + other, "model", "yes"},
		"an unknown SINCE":             {"export SINCE=" + strings.Repeat("0", 40) + "; ", "model", "yes"},
		"a changelog without releases": {"echo >CHANGELOG.md; ", "model", "yes"},
		"no repository":                {"mv .git .old; ", "model", "yes"},
		"any product code":             {since + other, "browser", "yes"},
		"a page":                       {since + "change docs/README.md; ", "infra", "yes"},
		"a test of the browser":        {since + "change test/e2e/a_test.go; ", "browser", "yes"},
		"a test that a project copies": {since + "change examples/a/a_test.go; ", "infra", "yes"},
		"only other tests":             {since + "change a_test.go; change internal/a/b/c_test.go; change test/sim/a_test.go; ", "infra", "no"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := newCheckout(t).sh(test.script + "bash .ci/affected " + test.step); !strings.HasPrefix(got, test.want+":") {
				t.Errorf("%s: got %q, want %s", test.step, got, test.want)
			}
		})
	}
}

// A step must not be skipped because its package has been renamed.
func TestAffected_FailsWithoutItsPackages(t *testing.T) {
	for script, cause := range map[string]string{
		"git mv test/model test/renamed; bash .ci/affected model":        "test/model",
		"git mv internal/leaf internal/renamed; bash .ci/affected model": "internal/leaf",
		"bash .ci/affected misspelt":                                     "misspelt",
	} {
		if out, err := newCheckout(t).try(script); err == nil || !strings.Contains(out, cause) {
			t.Errorf("%s: got %q and %v, want an error that names %s", script, out, err, cause)
		}
	}
}
